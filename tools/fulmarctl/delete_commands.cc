// The commands that delete topics and groups, and bring them back.
#include <iostream>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/status.h"
#include "tools/fulmarctl/backlogs.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/readers.h"

namespace fulmar::ctl {
namespace {

using admin::v1::AdminService;
using nlohmann::ordered_json;

struct DeleteArguments {
  std::string kind;  // "topic" or "group"
  std::string name, as;
  uint64_t id = 0;
  bool force = false, purge = false, replace = false;

  bool is_group() const { return kind == "group"; }
};

void TellFate(const DeleteArguments& arguments, const std::string& name, const char* result, bool json) {
  if (json) {
    std::cout << ordered_json({{"name", name}, {"result", result}}).dump() << "\n";
  } else {
    std::cout << arguments.kind << " " << name << " " << result << "\n";
  }
}

Backlogs BacklogsOf(Session& session, const DeleteArguments& arguments, const std::string& name) {
  return arguments.is_group() ? Backlogs::OfGroup(session, name) : Backlogs::OfTopic(session, name);
}

template <class Request, class Method>
absl::Status DeleteBy(Method method, Session& session, const DeleteArguments& arguments, bool json) {
  Request request;
  request.set_name(arguments.name);
  request.set_purge(arguments.purge);
  const Backlogs backlogs = BacklogsOf(session, arguments, arguments.name);
  FULMAR_ASSIGN_OR_RETURN(const auto answer, CallAdmin(session, method, request));
  backlogs.WarnOfDeletion();
  std::cerr << DeletionWarning(arguments.name, answer.unconfirmed());
  TellFate(arguments, arguments.name, "deleted", json);
  return absl::OkStatus();
}

absl::Status DeleteNamed(Session& session, const DeleteArguments& arguments, bool json) {
  if (!arguments.force) {
    FULMAR_RETURN_IF_ERROR((arguments.is_group() ? CheckGroupUnused : CheckTopicUnused)(session, arguments.name));
  }
  if (arguments.is_group())
    return DeleteBy<admin::v1::DeleteGroupRequest>(&AdminService::Stub::DeleteGroup, session, arguments, json);
  return DeleteBy<admin::v1::DeleteTopicRequest>(&AdminService::Stub::DeleteTopic, session, arguments, json);
}

absl::StatusOr<std::vector<admin::v1::Deleted>> AllDeleted(Session& session, const DeleteArguments& arguments) {
  const auto answer = CallAdmin(session, &AdminService::Stub::ListDeleted, admin::v1::ListDeletedRequest());
  FULMAR_RETURN_IF_ERROR(answer.status());
  std::vector<admin::v1::Deleted> all(answer->deleted().begin(), answer->deleted().end());
  std::erase_if(all, [&](const admin::v1::Deleted& one) { return one.is_group() != arguments.is_group(); });
  return all;
}

absl::Status ListDeleted(Session& session, const DeleteArguments& arguments, bool json) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<admin::v1::Deleted> all, AllDeleted(session, arguments));
  ordered_json out = ordered_json::array();
  std::vector<std::vector<std::string>> rows;
  for (const admin::v1::Deleted& one : all) {
    const std::string time = TimeText(TimeOf(one.time())), until = TimeText(TimeOf(one.kept_until()));
    const std::vector<std::string> awaited(one.awaited_shards().begin(), one.awaited_shards().end());
    out.push_back({{"name", one.name()},
                   {"id", one.id()},
                   {"deleted", time},
                   {"keptUntil", one.has_kept_until() ? ordered_json(until) : ordered_json()},
                   {"awaitedShards", awaited}});
    rows.push_back({one.name(), absl::StrCat(one.id()), time, one.has_kept_until() ? until : "you decide",
                    CellText(absl::StrJoin(awaited, ","))});
  }
  std::cout << (json ? out.dump() + "\n"
                     : Table({arguments.is_group() ? "GROUP" : "TOPIC", "ID", "DELETED", "KEPT UNTIL", "WAITS FOR"},
                             rows));
  return absl::OkStatus();
}

template <class Request>
Request OfDeleted(const DeleteArguments& arguments) {
  Request request;
  request.set_name(arguments.name);
  request.set_is_group(arguments.is_group());
  request.set_id(arguments.id);
  return request;
}

bool MayHaveChannelOwners(Session& session, const std::string& name, bool is_group) {
  if (is_group) {
    admin::v1::DescribeGroupRequest request;
    request.set_name(name);
    const auto answer = CallAdmin(session, &AdminService::Stub::DescribeGroup, request);
    return !answer.ok() || answer->group().channels() == admin::v1::CHANNEL_MODE_EXCLUSIVE;
  }
  admin::v1::DescribeTopicRequest request;
  request.set_name(name);
  const auto answer = CallAdmin(session, &AdminService::Stub::DescribeTopic, request);
  return !answer.ok() || answer->topic().type() == admin::v1::TOPIC_TYPE_LITE;
}

absl::Status Undelete(Session& session, const DeleteArguments& arguments, bool json) {
  auto request = OfDeleted<admin::v1::UndeleteRequest>(arguments);
  request.set_new_name(arguments.as);
  request.set_take_name(arguments.replace);
  const std::string& name = arguments.as.empty() ? arguments.name : arguments.as;
  const auto replaced = arguments.replace ? std::optional(BacklogsOf(session, arguments, name)) : std::nullopt;
  const absl::Status status = CallAdmin(session, &AdminService::Stub::Undelete, request).status();
  const bool has_not_begun =
      absl::IsNotFound(status) || absl::IsInvalidArgument(status) || absl::IsPermissionDenied(status);
  if (arguments.replace && !has_not_begun) {
    std::cerr << "warning: the " << arguments.kind
              << " that is replaced takes its open retries with it, also those of `dlq retry`. "
              << (status.ok() ? "" : "It may have lost its name already; then repeat this command with --id. ")
              << "See `fulmarctl " << arguments.kind << " deleted`\n";
  }
  FULMAR_RETURN_IF_ERROR(status);
  TellFate(arguments, name, "undeleted", json);
  if (replaced) replaced->WarnOfReplacement();
  if (arguments.replace && !arguments.is_group()) {
    std::cerr << "warning: there is no order between the messages of the two topics, and clients that keep their own "
                 "offsets (BROADCASTING) may skip some\n";
  }
  if (arguments.replace && MayHaveChannelOwners(session, name, arguments.is_group()))
    std::cerr << "warning: exclusive channels go to the first client that lists them. If they are read in C#, Node.js "
                 "or Python, restart their consumers\n";
  for (const admin::v1::Deleted& one : AllDeleted(session, arguments).value_or(std::vector<admin::v1::Deleted>())) {
    if (one.name() != name || one.has_kept_until()) continue;
    std::cerr << "warning: the other " << arguments.kind
              << " of that name is set aside with its data. To get at that, run: fulmarctl " << arguments.kind
              << " undelete " << name << " --id " << one.id() << " --as " << name << "-" << one.id() << "\n";
    if (!arguments.is_group() && !one.has_channels())
      std::cerr << "To give its waiting messages to this topic instead, run: fulmarctl topic merge " << name << "\n";
  }
  return absl::OkStatus();
}

absl::Status Purge(Session& session, const DeleteArguments& arguments, bool json) {
  FULMAR_RETURN_IF_ERROR(
      CallAdmin(session, &AdminService::Stub::Purge, OfDeleted<admin::v1::PurgeRequest>(arguments)).status());
  TellFate(arguments, arguments.name, "purged", json);
  return absl::OkStatus();
}

struct DeleteWords {
  std::string kind, noun, data, force, replaced;
};

void AddDeleteCommandsOf(CLI::App& app, Invocation& invocation, const DeleteWords& words) {
  const auto add = [&](const char* name, const std::string& help, auto run) {
    CLI::App* const command = app.get_subcommand(words.kind)->add_subcommand(name, help);
    DeleteArguments& arguments = Runs(*command, invocation, run);
    arguments.kind = words.kind;
    return std::pair(command, &arguments);
  };
  const auto add_for_deleted = [&](const char* name, const std::string& help, auto run) {
    const auto made = add(name, help, run);
    made.first->add_option("NAME", made.second->name, "The name that it had")->required();
    made.first->add_option("--id", made.second->id, "Which one, if several had that name")->check(CLI::PositiveNumber);
    return made;
  };

  const auto [remove, removed] = add(
      "delete", absl::StrCat("Delete a ", words.noun, " with ", words.data, ". Its dead letters stay"), DeleteNamed);
  remove->add_option("NAME", removed->name, absl::StrCat("The ", words.noun, "'s name"))->required();
  remove->add_flag("--force", removed->force, words.force);
  remove->add_flag("--purge", removed->purge, "Delete it for good, instead of keeping it for `undelete`");

  add("deleted", absl::StrCat("List the deleted ", words.noun, "s that can still be brought back"), ListDeleted);

  const auto [undelete, back] =
      add_for_deleted("undelete", absl::StrCat("Bring a deleted ", words.noun, " back with ", words.data), Undelete);
  undelete->add_option("--as", back->as, "Give it this name instead")->check(NotBlank());
  undelete->add_flag("--replace", back->replace,
                     absl::StrCat("Take the name from the one that has it now, which ", words.replaced));

  add_for_deleted("purge", absl::StrCat("End a deleted ", words.noun, " for good"), Purge);
}

}  // namespace

void AddDeleteCommands(CLI::App& app, Invocation& invocation) {
  AddDeleteCommandsOf(app, invocation,
                      {.kind = "topic",
                       .noun = "topic",
                       .data = "all its messages",
                       .force = "Delete it even if clients that read it are connected. They would create it again",
                       .replaced = "is set aside with its messages"});
  AddDeleteCommandsOf(
      app, invocation,
      {.kind = "group",
       .noun = "consumer group",
       .data = "its progress and retries",
       .force = "Delete it even if its clients are connected. They would create it again and get all messages again",
       .replaced = "is deleted"});
  AddMergeCommand(*app.get_subcommand("topic"), invocation);
}

}  // namespace fulmar::ctl
