#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <iostream>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/admin/definitions_file.h"
#include "services/common/base/status.h"
#include "services/common/options/yaml_text.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/readers.h"
#include "tools/fulmarctl/yaml_file.h"

namespace fulmar::ctl {
namespace {

// Runs another command of this tool in the same session.
absl::Status RunWords(Session& session, bool json, std::vector<std::string> words) {
  CLI::App app;
  Invocation inner;
  inner.json = json;
  AddTopicCommands(app, inner);
  AddGroupCommands(app, inner);
  AddSubscriptionCommands(app, inner);
  std::reverse(words.begin(), words.end());  // so the parser wants them
  try {
    app.parse(std::move(words));
  } catch (const CLI::ParseError& error) {
    return absl::InvalidArgumentError(error.what());
  }
  return inner.run(session);
}

// A topic or group of the file, as the words of the command that creates it.
struct Definition {
  YAML::Node name;
  std::vector<std::string> words;  // "topic", "create", NAME, options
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
    all.push_back({entry.first, std::move(words)});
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
        if (setting.first.Scalar() != "from") return common::YamlError(path, setting.first, absl::StrCat("a subscription has from, but no ", setting.first.Scalar()));
        FULMAR_ASSIGN_OR_RETURN(const std::string value, ValueText(path, setting.first, setting.second));
        words.insert(words.end(), {"--from", value});
      }
      words.insert(words.end(), {"--", group.first.Scalar(), topic.first.Scalar()});
      all.push_back({topic.first, std::move(words)});
    }
  }
  return absl::OkStatus();
}

// The whole file is read before anything is changed.
absl::StatusOr<std::vector<Definition>> ReadDefinitions(const std::string& path) {
  FULMAR_ASSIGN_OR_RETURN(const YAML::Node root, ReadYamlFile(path));
  FULMAR_RETURN_IF_ERROR(common::CheckYamlMap(path, root, "{topics: {orders: {type: fifo}}}"));
  for (const auto& section : root) {
    const std::string& name = section.first.Scalar();
    if (name != "topics" && name != "groups" && name != "subscriptions")
      return common::YamlError(path, section.first, absl::StrCat("there are subscriptions, topics and groups, but no ", name));
  }
  // An export that failed leaves such a file.
  if (std::all_of(root.begin(), root.end(), [](const auto& section) { return section.second.IsNull(); }))
    return absl::InvalidArgumentError(absl::StrCat(path, ":1: the file is empty; to apply nothing, write topics: {}"));
  std::vector<Definition> all;
  FULMAR_RETURN_IF_ERROR(ReadSection(path, "topic", root["topics"], all));
  FULMAR_RETURN_IF_ERROR(ReadSection(path, "group", root["groups"], all));
  FULMAR_RETURN_IF_ERROR(ReadSubscriptions(path, root["subscriptions"], all));
  return all;
}

// Makes one; one that exists with other settings gets those of the file.
absl::Status ApplyOne(Session& session, bool json, std::vector<std::string> words) {
  const absl::Status created = RunWords(session, json, words);
  if (!absl::IsAlreadyExists(created)) return created;
  words[1] = "update";
  return RunWords(session, json, words);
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

absl::Status Apply(Session& session, bool json, const std::string& path) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<Definition> definitions, ReadDefinitions(path));
  Applied applied;
  for (const auto& [name, words] : definitions) {
    ++applied.all;
    const absl::Status done = ApplyOne(session, json, words);
    if (done.ok()) continue;
    if (applied.failed++ == 0) applied.first = done;
    std::cerr << words[0] << " " << name.Scalar() << ": " << done.message() << " (line " << name.Mark().line + 1 << ")\n";
  }
  return applied.End(path);
}

absl::Status Export(Session& session, bool without_shards) {
  using Stub = admin::v1::AdminService::Stub;
  FULMAR_ASSIGN_OR_RETURN(auto topics, CallAdmin(session, &Stub::ListTopics, admin::v1::ListTopicsRequest()));
  FULMAR_ASSIGN_OR_RETURN(const auto groups, CallAdmin(session, &Stub::ListGroups, admin::v1::ListGroupsRequest()));
  if (without_shards) {
    for (admin::v1::Topic& topic : *topics.mutable_topics()) topic.clear_shards();
  }
  const auto subscriptions = SubscriptionsOf(session, "", "");
  if (!absl::IsFailedPrecondition(subscriptions.status())) FULMAR_RETURN_IF_ERROR(subscriptions.status());
  std::cout << admin::DefinitionsFile(topics, groups) << (subscriptions.ok() ? admin::SubscriptionsSection(*subscriptions) : "");
  return absl::OkStatus();
}

}  // namespace

void AddApplyCommand(CLI::App& app, Invocation& invocation) {
  CLI::App* apply = app.add_subcommand("apply", "Create or change topics and groups, and create subscriptions, as listed in a file. Everything else stays as it is");
  auto path = std::make_shared<std::string>();
  apply->add_option("FILE", *path, "YAML: {topics: {orders: {type: normal, queues: 8}}, groups: {billing: {max-attempts: 5}}, subscriptions: {billing: {orders: {}}}}; the keys are the options of create")
      ->required()
      ->check(CLI::ExistingFile);
  apply->callback([&invocation, path] {
    invocation.run = [&invocation, path](Session& session) { return Apply(session, invocation.json, *path); };
  });

  CLI::App* write = app.add_subcommand("export", "Print all topics, groups and subscriptions as a file for apply");
  auto without_shards = std::make_shared<bool>(false);
  write->add_flag("--without-shards", *without_shards, "Leave out the shards of the topics, for a cluster whose shards have other names");
  write->callback([&invocation, without_shards] {
    invocation.run = [without_shards](Session& session) { return Export(session, *without_shards); };
  });
}

}  // namespace fulmar::ctl
