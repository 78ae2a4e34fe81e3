#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <iostream>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/admin/definitions_file.h"
#include "services/common/base/status.h"
#include "services/common/encoding/shell_word.h"
#include "services/common/options/yaml_text.h"
#include "services/common/system/progress_lines.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/output.h"
#include "tools/fulmarctl/readers.h"
#include "tools/fulmarctl/yaml_file.h"

namespace fulmar::ctl {
namespace {

// Runs another command of this tool in the same session.
absl::Status RunWords(Session& session, bool json, std::vector<std::string> words) {
  CLI::App app;
  Invocation inner;
  inner.json = json;
  // Making the parser costs more than the command's call, so it gets only what this command needs.
  const bool is_about_deletion = words[0] != "subscription" && words[1].ends_with("delete");
  if (words[0] == "topic" || is_about_deletion) AddTopicCommands(app, inner);
  if (words[0] == "group" || is_about_deletion) AddGroupCommands(app, inner);
  if (is_about_deletion) AddDeleteCommands(app, inner);
  if (words[0] == "subscription") AddSubscriptionCommands(app, inner);
  std::reverse(words.begin(), words.end());  // so the parser wants them
  try {
    app.parse(std::move(words));
  } catch (const CLI::ParseError& error) {
    for (const std::string& word : app.remaining(/*recurse=*/true)) {
      if (word.starts_with("--")) return absl::InvalidArgumentError(absl::StrCat("there is no setting '", word.substr(2, word.find('=') - 2), "'"));
    }
    return absl::InvalidArgumentError(error.what());
  }
  return inner.run(session);
}

// A topic, group or subscription of the file, as the words of the command that creates it.
struct Definition {
  YAML::Node name;
  std::vector<std::string> id;     // "topic", NAME; or "subscription", GROUP, TOPIC
  std::vector<std::string> words;  // "topic", "create", NAME, options
};

struct DefinitionList {
  std::vector<Definition> all;  // topics, then groups, then subscriptions
  bool is_exact = false;        // what a definition leaves out has its default
};

// "a", or "a,b" of a list.
absl::StatusOr<std::string> ValueText(const std::string& path, const YAML::Node& key, const YAML::Node& value) {
  if (value.IsScalar() && !value.Scalar().empty()) return value.Scalar();
  const auto is_text = [](const YAML::Node& item) { return item.IsScalar(); };
  if (value.IsSequence() && std::all_of(value.begin(), value.end(), is_text)) return absl::StrJoin(value.as<std::vector<std::string>>(), ",");
  return common::YamlError(path, key, absl::StrCat("'", key.Scalar(), "' needs a value or a list of values, after a colon and a blank"));
}

// `kind` is "topic" or "group", the command.
absl::Status ReadSection(const std::string& path, const std::string& kind, const YAML::Node& section, std::vector<Definition>& all) {
  if (!section.IsDefined()) return absl::OkStatus();
  const std::string example = kind == "topic" ? "{type: fifo}" : "{max-attempts: 5}";
  FULMAR_RETURN_IF_ERROR(common::CheckYamlMap(path, section, absl::StrCat("{NAME: ", example, "}")));
  for (const auto& entry : section) {
    FULMAR_RETURN_IF_ERROR(common::CheckYamlMap(path, entry.second, example));
    const std::string& name = entry.first.Scalar();
    std::vector<std::string> words = {kind, "create"};
    if (!name.starts_with('-')) words.push_back(name);  // so that the value of an unknown option is not taken for it
    for (const auto& setting : entry.second) {
      FULMAR_ASSIGN_OR_RETURN(const std::string value, ValueText(path, setting.first, setting.second));
      words.insert(words.end(), {"--" + setting.first.Scalar(), value});
    }
    if (name.starts_with('-')) words.insert(words.end(), {"--", name});
    all.push_back({entry.first, {kind, name}, std::move(words)});
  }
  return absl::OkStatus();
}

absl::Status ReadSubscriptions(const std::string& path, const YAML::Node& section, std::vector<Definition>& all) {
  if (!section.IsDefined()) return absl::OkStatus();
  FULMAR_RETURN_IF_ERROR(common::CheckYamlMap(path, section, "{GROUP: {TOPIC: {from: earliest}}}"));
  for (const auto& group : section) {
    FULMAR_RETURN_IF_ERROR(common::CheckYamlMap(path, group.second, "{TOPIC: {from: earliest}}"));
    for (const auto& topic : group.second) {
      FULMAR_RETURN_IF_ERROR(common::CheckYamlMap(path, topic.second, "{from: earliest}"));
      std::vector<std::string> words = {"subscription", "create"};
      for (const auto& setting : topic.second) {
        const std::string& key = setting.first.Scalar();
        if (key != "from" && key != "tag" && key != "sql") return common::YamlError(path, setting.first, absl::StrCat("a subscription has from, tag and sql, but no ", key));
        if (setting.second.IsSequence()) return common::YamlError(path, setting.first, absl::StrCat("'", key, "' needs one value; several tags are written as \"a || b\""));
        FULMAR_ASSIGN_OR_RETURN(const std::string value, ValueText(path, setting.first, setting.second));
        words.insert(words.end(), {"--" + key, value});
      }
      words.insert(words.end(), {"--", group.first.Scalar(), topic.first.Scalar()});
      all.push_back({topic.first, {"subscription", group.first.Scalar(), topic.first.Scalar()}, std::move(words)});
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<DefinitionList> ReadDefinitions(const std::string& path, const YAML::Node& root) {
  FULMAR_RETURN_IF_ERROR(common::CheckYamlMap(path, root, "{topics: {orders: {type: fifo}}}"));
  DefinitionList list;
  for (const auto& section : root) {
    const std::string& name = section.first.Scalar();
    if (name == "exact") {
      if (!YAML::convert<bool>::decode(section.second, list.is_exact)) return common::YamlError(path, section.first, "'exact' must be true or false");
    } else if (name != "topics" && name != "groups" && name != "subscriptions") {
      return common::YamlError(path, section.first, absl::StrCat("there are exact, subscriptions, topics and groups, but no ", name));
    }
  }
  // An export that failed leaves such a file.
  if (std::all_of(root.begin(), root.end(), [](const auto& section) { return section.second.IsNull() || section.first.Scalar() == "exact"; }))
    return absl::InvalidArgumentError(absl::StrCat(path, ":1: the file is empty; to apply nothing, write topics: {}"));
  FULMAR_RETURN_IF_ERROR(ReadSection(path, "topic", root["topics"], list.all));
  FULMAR_RETURN_IF_ERROR(ReadSection(path, "group", root["groups"], list.all));
  FULMAR_RETURN_IF_ERROR(ReadSubscriptions(path, root["subscriptions"], list.all));
  return list;
}

absl::StatusOr<std::string> ExportedText(Session& session, bool without_shards) {
  using Stub = admin::v1::AdminService::Stub;
  FULMAR_ASSIGN_OR_RETURN(auto topics, CallAdmin(session, &Stub::ListTopics, admin::v1::ListTopicsRequest()));
  FULMAR_ASSIGN_OR_RETURN(const auto groups, CallAdmin(session, &Stub::ListGroups, admin::v1::ListGroupsRequest()));
  const auto subscriptions = SubscriptionsOf(session, "", "");
  if (!absl::IsFailedPrecondition(subscriptions.status())) FULMAR_RETURN_IF_ERROR(subscriptions.status());
  return admin::DefinitionsFile(std::move(topics), groups, without_shards) + (subscriptions.ok() ? admin::SubscriptionsSection(*subscriptions) : "");
}

// The words of definitions, by their ids.
using WordsById = std::map<std::vector<std::string>, std::vector<std::string>>;

// What the cluster has now, in the form of `file`.
absl::StatusOr<WordsById> DefinitionsNow(Session& session, const DefinitionList& file) {
  const bool names_shards = std::ranges::any_of(file.all, [](const Definition& one) { return std::ranges::count(one.words, "--shards") > 0; });
  FULMAR_ASSIGN_OR_RETURN(const std::string text, ExportedText(session, !names_shards));
  FULMAR_ASSIGN_OR_RETURN(const YAML::Node root, common::ParseYaml(text, "the export"));
  FULMAR_ASSIGN_OR_RETURN(const DefinitionList now, ReadDefinitions("the export", root));
  WordsById words;
  for (const Definition& one : now.all) words[one.id] = one.words;
  return words;
}

// Empty: the words lack the option.
std::string ValueOf(const std::vector<std::string>& words, std::string_view option) {
  for (size_t at = 2; at + 1 < words.size() && words[at] != "--"; at += 2) {
    if (words[at] == option) return words[at + 1];
  }
  return "";
}

// A file's `from: latest` or `from: 2h` counted from when the file was first applied. A new subscription would skip what a deleted one has awaited.
absl::Status UndeleteIfKept(Session& session, bool json, const std::string& group, const std::string& topic) {
  const absl::Status back = RunWords(session, json, {"subscription", "undelete", "--", group, topic});
  const bool is_none_kept = absl::IsNotFound(back) || absl::IsAlreadyExists(back) || absl::IsFailedPrecondition(back);
  return is_none_kept ? absl::OkStatus() : back;
}

// Makes one; one that exists with other settings gets those of the file.
absl::Status ApplyOne(Session& session, bool json, bool prune, std::vector<std::string> words) {
  const std::string from = ValueOf(words, "--from");
  if (words[0] == "subscription" && (prune || (!from.empty() && from != "earliest")))
    FULMAR_RETURN_IF_ERROR(UndeleteIfKept(session, json, words[words.size() - 2], words.back()));
  const absl::Status created = RunWords(session, json, words);
  if (!absl::IsAlreadyExists(created)) return created;
  words[1] = "update";
  return RunWords(session, json, words);
}

absl::Status RestoreSubscription(Session& session, bool json, const std::vector<std::string>& words, const std::vector<std::string>& now) {
  const std::string &group = words[words.size() - 2], &topic = words.back();
  if (ValueOf(words, "--from") != ValueOf(now, "--from"))
    std::cerr << "warning: the subscription of " << group << " to " << topic << " keeps its start and its progress\n";
  const auto declares_filters = [](const auto& some) { return !ValueOf(some, "--tag").empty() || !ValueOf(some, "--sql").empty(); };
  if (declares_filters(words) || !declares_filters(now)) return RunWords(session, json, words);
  return RunWords(session, json, {"subscription", "update", "--from-members", "--", group, topic});
}

// For one that exists with the words `now`, and whose settings an exact file gives differently.
absl::Status Restore(Session& session, bool json, std::vector<std::string> words, const std::vector<std::string>& now) {
  if (words[0] == "subscription") return RestoreSubscription(session, json, words, now);
  words[1] = "update";
  words.insert(words.begin() + 2, "--replace");
  return RunWords(session, json, words);
}

// Retries, dead letters and the marks of those that were handled are data, which the servers define by themselves.
bool IsFulmarsOwn(const std::vector<std::string>& id) {
  return id[1].starts_with('%') || id[1].ends_with("FULMAR_REDRIVE");
}

// What became of the definitions of a file. One that fails does not keep the others from being applied.
struct Applied {
  int all = 0, failed = 0;
  absl::Status first;  // failure

  absl::Status End(const std::string& path) const {
    const std::string summary = absl::StrCat(path, ": ", all - failed, " of ", all, " definitions applied");
    if (failed > 0) return absl::Status(first.code(), absl::StrCat(summary, ", ", failed, " failed"));
    std::cerr << summary << "\n";  // the output has one line for each
    return absl::OkStatus();
  }
};

struct ApplyArguments {
  std::string path;
  bool prune = false;
};

// Takes the subscriptions out of `extras` that are not deleted by themselves. One whose group or topic goes ends with
// that, and comes back with it. One that a client has made is missing from most files, although its group needs the progress.
absl::Status SpareSubscriptions(Session& session, bool prune, WordsById& extras) {
  if (std::ranges::none_of(extras, [](const auto& extra) { return extra.first[0] == "subscription"; })) return absl::OkStatus();
  FULMAR_ASSIGN_OR_RETURN(const auto all, SubscriptionsOf(session, "", ""));
  const auto goes = [&extras](const std::vector<std::string>& id) { return extras.contains(id) && !IsFulmarsOwn(id); };
  for (const admin::v1::Subscription& one : all.subscriptions()) {
    const std::vector<std::string> id = {"subscription", one.group(), one.topic()};
    if (goes({"group", one.group()}) || goes({"topic", one.topic()})) {
      extras.erase(id);
    } else if (one.origin() != admin::v1::Subscription::OPERATOR && extras.erase(id) > 0 && prune) {
      std::cerr << absl::StrJoin(id, " ") << " stays, because a client has made it; `fulmarctl subscription delete` ends it\n";
    }
  }
  return absl::OkStatus();
}

// Names or deletes what the cluster has beyond an exact file.
absl::Status HandleExtras(Session& session, bool json, bool prune, WordsById extras) {
  FULMAR_RETURN_IF_ERROR(SpareSubscriptions(session, prune, extras));
  absl::Status first;
  common::ProgressLines progress("apply --prune");
  int64_t tried = 0;
  const auto all = std::ranges::count_if(extras, [](const auto& extra) { return !IsFulmarsOwn(extra.first); });
  for (const char* const kind : {"subscription", "group", "topic"}) {
    for (const auto& [id, unused] : extras) {
      if (id[0] != kind || IsFulmarsOwn(id)) continue;
      if (!prune) {
        std::cerr << "warning: " << absl::StrJoin(id, " ") << " is not in the file; --prune deletes it\n";
        continue;
      }
      progress.Count(tried++, all, "deletions");
      std::vector<std::string> words = id;
      words.insert(words.begin() + 1, {"delete", "--"});
      const absl::Status deleted = RunWords(session, json, words);
      if (!deleted.ok()) std::cerr << absl::StrJoin(id, " ") << ": " << deleted.message() << "\n";
      first.Update(deleted);
    }
  }
  return first.ok() ? first : absl::Status(first.code(), "not everything that the file lacks was deleted");
}

// Going back to an earlier file undoes its pruning, because a new topic or group would lack the waiting messages.
// Without --prune, somebody may have deleted it in order to begin anew, and so may whoever has created the name again.
// Returns whether anything has come back.
absl::StatusOr<bool> HandleDeleted(Session& session, bool json, bool prune, const DefinitionList& file, const WordsById& now) {
  if (!file.is_exact) return false;
  std::set<std::vector<std::string>> named;
  for (const Definition& one : file.all) named.insert(one.id);
  FULMAR_ASSIGN_OR_RETURN(const auto kept, CallAdmin(session, &admin::v1::AdminService::Stub::ListDeleted, admin::v1::ListDeletedRequest()));
  bool has_undeleted = false;
  for (const admin::v1::Deleted& one : kept.deleted()) {  // the latest first
    const std::string kind = one.is_group() ? "group" : "topic", id = absl::StrCat(one.id());
    if (!one.has_kept_until() || named.erase({kind, one.name()}) == 0) continue;
    if (prune && !now.contains({kind, one.name()})) {
      FULMAR_RETURN_IF_ERROR(RunWords(session, json, {kind, "undelete", "--id", id, "--", one.name()}));
      has_undeleted = true;
    } else {
      std::cerr << "warning: " << kind << " " << one.name() << " lacks the waiting messages of a deleted one with that name. To get them before "
                << TimeText(TimeOf(one.kept_until())) << ", run `fulmarctl " << kind << " undelete " << common::ShellWord(one.name()) << " --id " << id << " --replace`\n";
    }
  }
  return has_undeleted;
}

// The whole file is read before anything is changed.
absl::Status Apply(Session& session, const ApplyArguments& arguments, bool json) {
  FULMAR_ASSIGN_OR_RETURN(const YAML::Node root, ReadYamlFile(arguments.path));
  FULMAR_ASSIGN_OR_RETURN(const DefinitionList file, ReadDefinitions(arguments.path, root));
  if (arguments.prune && (!file.is_exact || !root["topics"] || !root["groups"]))
    return absl::InvalidArgumentError(absl::StrCat("--prune needs a whole export, with 'exact: true', topics and groups; ", arguments.path, " is none"));
  FULMAR_ASSIGN_OR_RETURN(WordsById extras, file.is_exact ? DefinitionsNow(session, file) : WordsById());
  FULMAR_ASSIGN_OR_RETURN(const bool has_undeleted, HandleDeleted(session, json, arguments.prune, file, extras));
  if (has_undeleted) {
    FULMAR_ASSIGN_OR_RETURN(extras, DefinitionsNow(session, file));
  }
  Applied applied;
  common::ProgressLines progress("apply");
  for (const auto& [name, id, words] : file.all) {
    progress.Count(applied.all++, std::ssize(file.all), "definitions");
    const auto now = extras.extract(id);
    const absl::Status done = now && now.mapped() != words ? Restore(session, json, words, now.mapped()) : ApplyOne(session, json, arguments.prune, words);
    if (done.ok()) continue;
    if (applied.failed++ == 0) applied.first = done;
    std::cerr << words[0] << " " << name.Scalar() << ": " << done.message() << " (line " << name.Mark().line + 1 << ")\n";
  }
  FULMAR_RETURN_IF_ERROR(applied.End(arguments.path));
  return HandleExtras(session, json, arguments.prune, std::move(extras));
}

absl::Status Export(Session& session, const bool& without_shards, bool /*json*/) {
  FULMAR_ASSIGN_OR_RETURN(const std::string text, ExportedText(session, without_shards));
  std::cout << text;
  return absl::OkStatus();
}

}  // namespace

void AddApplyCommand(CLI::App& app, Invocation& invocation) {
  CLI::App* apply = app.add_subcommand("apply", "Create or change topics, groups and subscriptions, as listed in a file. With `exact: true`, as in an export, their other settings get the defaults");
  ApplyArguments& arguments = Runs(*apply, invocation, Apply);
  apply->add_option("FILE", arguments.path, "YAML: {topics: {orders: {type: normal, queues: 8}}, groups: {billing: {max-attempts: 5}}, subscriptions: {billing: {orders: {}}}}; the keys are the options of create")
      ->required()
      ->check(CLI::ExistingFile);
  apply->add_flag("--prune", arguments.prune, "With an export: also delete the topics, groups and subscriptions that it lacks, with their messages and progress. Subscriptions that clients have made stay, unless their group or topic goes. Deleted ones that it names come back");

  CLI::App* write = app.add_subcommand("export", "Print all topics, groups and subscriptions as a file for apply");
  write->add_flag("--without-shards", Runs(*write, invocation, Export), "Leave out the shards of the topics, for a cluster whose shards have other names");
}

}  // namespace fulmar::ctl
