#include <algorithm>
#include <iostream>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/system/progress_lines.h"
#include "tools/fulmarctl/balance_output.h"
#include "services/index/definitions.h"
#include "tools/fulmarctl/backlogs.h"
#include "tools/fulmarctl/classic_readers.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/insight_commands.h"
#include "tools/fulmarctl/output.h"
#include "tools/fulmarctl/readers.h"

namespace fulmar::ctl {
namespace {

using admin::v1::AdminService;
using nlohmann::ordered_json;

std::string OrderText(admin::v1::DeliveryOrder order) {
  switch (order) {
    case admin::v1::DELIVERY_ORDER_FIFO: return "fifo";
    case admin::v1::DELIVERY_ORDER_CONCURRENT: return "concurrent";
    case admin::v1::DELIVERY_ORDER_FAIR: return "fair";
    default: return "by topic";
  }
}
std::string FromText(admin::v1::StartFrom from) { return from == admin::v1::START_FROM_LATEST ? "latest" : "earliest"; }
std::string ModeText(admin::v1::ConsumeMode mode) { return mode == admin::v1::CONSUME_MODE_BROADCAST ? "broadcast" : "clustering"; }
std::string ChannelsText(admin::v1::ChannelMode mode) { return mode == admin::v1::CHANNEL_MODE_ALL ? "all" : mode == admin::v1::CHANNEL_MODE_EXCLUSIVE ? "exclusive" : "shared"; }
bool HasChosenChannels(const admin::v1::Group& group) { return group.channels() > admin::v1::CHANNEL_MODE_SHARED; }

ordered_json ToJson(const admin::v1::Group& group) {
  ordered_json delays = ordered_json::array();
  for (const google::protobuf::Duration& delay : group.retry_delays()) delays.push_back(delay.seconds() + delay.nanos() / 1e9);
  return {{"name", group.name()},
          {"version", group.version()},
          {"order", OrderText(group.order())},
          {"from", FromText(group.from())},
          {"mode", ModeText(group.mode())},
          {"channels", ChannelsText(group.channels())},
          {"suspended", group.suspended()},
          {"maxPerKey", group.max_per_key()},
          {"maxPerMember", group.max_per_member()},
          {"maxAttempts", group.max_attempts()},
          {"retryDelaysSeconds", delays},
          {"quota", {{"messages", group.quota().messages()}, {"bytes", group.quota().bytes()}}},
          {"created", TimeText(TimeOf(group.created()))}};
}

struct GroupArguments {
  std::string name, order, from, mode, channels, suspended;
  int max_attempts = 0;
  std::optional<uint32_t> max_per_key, max_per_member;
  bool replace = false;
  QuotaArguments quota;
  std::vector<std::string> retry_delays, retry_exponential;
};

void AddSettings(CLI::App& command, const std::shared_ptr<GroupArguments>& arguments) {
  command.add_option("NAME", arguments->name, "The consumer group's name")->required();
  command.add_option("--order", arguments->order, "fifo: deliver each message group in order, and other messages in the order of their queue; concurrent: deliver everything at once; fair: take turns between the keys that the topic's --fair-key names, in no order. Without it, the message groups of fifo and mixed topics are delivered in order. Channels always are")
      ->check(CLI::IsMember({"concurrent", "fair", "fifo"}, CLI::ignore_case));
  command.add_option("--max-per-key", arguments->max_per_key, "With --order fair: at most this many messages of one key are at work, on each shard. 0: any number")
      ->check(CLI::Range(uint32_t{0}, index::kMaxHeldLimit));
  command.add_option("--max-per-member", arguments->max_per_member, "A push or POP consumer holds at most this many messages of a topic, from each shard. 0: as many as it will finish soon")
      ->check(CLI::Range(uint32_t{0}, index::kMaxHeldLimit));
  command.add_option("--mode", arguments->mode, "clustering: the clients share the messages; broadcast: each client gets all of them")
      ->check(CLI::IsMember({"clustering", "broadcast"}, CLI::ignore_case));
  command.add_option("--channels", arguments->channels, "Which channels of lite topics a member gets. shared (the default): those that it has subscribed to; exclusive: those that it was the last to subscribe to; all: any, without subscribing")
      ->check(CLI::IsMember({"shared", "exclusive", "all"}, CLI::ignore_case));
  command.add_option("--max-attempts", arguments->max_attempts, "Deliveries before a message becomes a dead letter")
      ->check(CLI::Range(1, 1000));
  command.add_option("--from", arguments->from, "Where a new group starts: earliest or latest")
      ->check(CLI::IsMember({"earliest", "latest"}, CLI::ignore_case));
  command.add_option("--retry-delays", arguments->retry_delays, "Delays before the next deliveries, such as 1s,5s,1m; the last one repeats")
      ->delimiter(',')
      ->check(DurationText());
  command.add_option("--retry-exponential", arguments->retry_exponential, "FIRST,LAST: delays that double from the first to the last, which repeats")
      ->delimiter(',')
      ->expected(2)
      ->check(DurationText())
      ->excludes("--retry-delays");
  command.add_option("--suspended", arguments->suspended, "on: the group receives nothing, as after `group suspend`")
      ->check(CLI::IsMember({"on", "off", "true", "false"}));
  AddQuotaOptions(command, arguments->quota, "delivered");
}

// Errors: InvalidArgument.
absl::StatusOr<std::vector<std::string>> RetryDelays(const GroupArguments& arguments) {
  if (arguments.retry_exponential.empty()) return arguments.retry_delays;
  absl::Duration next = DurationOfText(arguments.retry_exponential.front());
  const absl::Duration last = DurationOfText(arguments.retry_exponential.back());
  if (next <= absl::ZeroDuration() || next > last) {
    return absl::InvalidArgumentError(absl::StrCat("--retry-exponential ", absl::StrJoin(arguments.retry_exponential, ","),
                                                   ": expected a first delay above 0 and a last one that is not shorter"));
  }
  std::vector<std::string> delays;
  for (; next < last; next *= 2) delays.push_back(absl::FormatDuration(next));
  delays.push_back(absl::FormatDuration(last));
  return delays;
}

absl::StatusOr<admin::v1::Group> ToProto(const GroupArguments& arguments) {
  admin::v1::Group group;
  group.set_name(arguments.name);
  if (admin::v1::DeliveryOrder order; admin::v1::DeliveryOrder_Parse(absl::StrCat("DELIVERY_ORDER_", absl::AsciiStrToUpper(arguments.order)), &order)) group.set_order(order);
  if (arguments.max_per_key) group.set_max_per_key(*arguments.max_per_key);
  if (arguments.max_per_member) group.set_max_per_member(*arguments.max_per_member);
  if (!arguments.from.empty()) {
    group.set_from(absl::EqualsIgnoreCase(arguments.from, "latest") ? admin::v1::START_FROM_LATEST : admin::v1::START_FROM_EARLIEST);
  }
  if (!arguments.mode.empty()) {
    group.set_mode(absl::EqualsIgnoreCase(arguments.mode, "broadcast") ? admin::v1::CONSUME_MODE_BROADCAST : admin::v1::CONSUME_MODE_CLUSTERING);
  }
  if (admin::v1::ChannelMode channels; admin::v1::ChannelMode_Parse(absl::StrCat("CHANNEL_MODE_", absl::AsciiStrToUpper(arguments.channels)), &channels)) group.set_channels(channels);
  if (!arguments.suspended.empty()) group.set_suspended(arguments.suspended == "on" || arguments.suspended == "true");
  FillQuota(arguments.quota, *group.mutable_quota());
  group.set_max_attempts(arguments.max_attempts);
  const auto delays = RetryDelays(arguments);
  if (!delays.ok()) return delays.status();
  for (const std::string& text : *delays) *group.add_retry_delays() = DurationProto(text);
  return group;
}

void PrintGroup(const admin::v1::Group& group, bool json, const std::string& did) {
  if (json) {
    ordered_json out = ToJson(group);
    out["result"] = did;
    std::cout << out.dump() << "\n";
    return;
  }
  std::cout << "group " << group.name() << " " << did << ": " << ModeText(group.mode()) << ", " << OrderText(group.order()) << ", at most " << group.max_attempts()
            << " attempts, from " << FromText(group.from()) << (HasChosenChannels(group) ? absl::StrCat(", ", ChannelsText(group.channels()), " channels") : "") << "\n";
  if (group.from() != admin::v1::START_FROM_LATEST || group.mode() == admin::v1::CONSUME_MODE_BROADCAST) return;
  std::cerr << "note: the group starts at " << TimeText(TimeOf(group.created())) << ", also in topics that it begins to read later; for a later start, use `fulmarctl subscription create "
            << group.name() << " TOPIC --from latest`\n";
}

// What a group, or a client of a broadcast group, has before it.
struct Backlog {
  int64_t lag = 0, in_flight = 0, waiting = 0;
  std::optional<absl::Time> oldest;

  void Add(const admin::v1::GroupQueueState& queue) {
    lag += queue.lag();
    in_flight += queue.in_flight();
    waiting += queue.waiting_retry();
    if (queue.has_oldest_unconsumed()) oldest = std::min(oldest.value_or(absl::InfiniteFuture()), TimeOf(queue.oldest_unconsumed()));
  }
  std::string Age(absl::Time now) const { return oldest ? AgeText(now - *oldest) + " ago" : "-"; }
};

// A client of a broadcast group, on all shards.
struct Listener {
  bool connected = false;
  absl::Time last_seen = absl::InfinitePast();
  Backlog backlog;
};

std::map<std::string, Listener> ListenersOf(const admin::v1::DescribeGroupResponse& answer) {
  std::map<std::string, Listener> listeners;
  for (const admin::v1::BroadcastClient& client : answer.broadcast_clients()) {
    Listener& listener = listeners[client.client_id()];
    listener.connected = listener.connected || client.connected();
    listener.last_seen = std::max(listener.last_seen, TimeOf(client.last_seen()));
  }
  for (const admin::v1::GroupQueueState& queue : answer.queues()) listeners[queue.client_id()].backlog.Add(queue);
  return listeners;
}

// Where the group stands as a whole: a broadcast group where the one that is furthest behind does, of those that are connected.
Backlog BacklogOf(const admin::v1::DescribeGroupResponse& answer, const std::map<std::string, Listener>& listeners) {
  Backlog all;
  if (answer.group().mode() != admin::v1::CONSUME_MODE_BROADCAST) {
    for (const admin::v1::GroupQueueState& queue : answer.queues()) all.Add(queue);
    return all;
  }
  for (const auto& [client, listener] : listeners) {
    if (listener.connected && listener.backlog.lag >= all.lag) all = listener.backlog;
  }
  return all;
}

ordered_json ToJson(const std::map<std::string, Listener>& listeners) {
  ordered_json rows = ordered_json::array();
  for (const auto& [client, listener] : listeners) {
    rows.push_back({{"clientId", client},
                    {"connected", listener.connected},
                    {"lastSeen", TimeText(listener.last_seen)},
                    {"lag", listener.backlog.lag},
                    {"inFlight", listener.backlog.in_flight},
                    {"waitingRetry", listener.backlog.waiting}});
  }
  return rows;
}

std::string TableOf(const std::map<std::string, Listener>& listeners) {
  const absl::Time now = absl::Now();
  std::vector<std::vector<std::string>> rows;
  for (const auto& [client, listener] : listeners) {
    rows.push_back({client, listener.connected ? "yes" : absl::StrCat("gone for ", AgeText(now - listener.last_seen)), absl::StrCat(listener.backlog.lag),
                    absl::StrCat(listener.backlog.in_flight), absl::StrCat(listener.backlog.waiting), listener.backlog.Age(now)});
  }
  return Table({"CLIENT", "CONNECTED", "LAG", "IN FLIGHT", "RETRY", "OLDEST UNCONSUMED"}, rows);
}

std::string StartOfGroupText(const admin::v1::Group& group) {
  const std::string created = absl::StrCat("its creation, ", TimeText(TimeOf(group.created())));
  if (group.from() == admin::v1::START_FROM_LATEST) return absl::StrCat(FromText(group.from()), " (", created, ")");
  return group.mode() == admin::v1::CONSUME_MODE_BROADCAST && !group.earliest_was_chosen() ? created : std::string(FromText(group.from()));
}

absl::Status Describe(Session& session, const std::string& name, bool json) {
  admin::v1::DescribeGroupRequest request;
  request.set_name(name);
  const auto answer = CallAdmin(session, &AdminService::Stub::DescribeGroup, request);
  if (!answer.ok()) return answer.status();
  if (!answer->missing_shards().empty()) {
    return absl::UnavailableError(absl::StrCat("shard '", answer->missing_shards(0), "' is not there now, so the figures would be incomplete; ",
                                               "`fulmarctl group why` shows those of the other shards"));
  }
  const bool broadcast = answer->group().mode() == admin::v1::CONSUME_MODE_BROADCAST;
  const std::map<std::string, Listener> listeners = broadcast ? ListenersOf(*answer) : std::map<std::string, Listener>();
  const Backlog backlog = BacklogOf(*answer, listeners);
  if (json) {
    ordered_json out = ToJson(answer->group());
    out["lag"] = backlog.lag;
    out["inFlight"] = backlog.in_flight;
    out["waitingRetry"] = backlog.waiting;
    out["clients"] = std::vector<std::string>(answer->client_ids().begin(), answer->client_ids().end());
    if (broadcast) out["broadcastClients"] = ToJson(listeners);
    out["balances"] = BalancesJson(*answer);
    out["queueStates"] = ordered_json::array();
    for (const admin::v1::GroupQueueState& queue : answer->queues()) {
      ordered_json row = {{"shard", queue.shard()},          {"topic", queue.topic()},           {"queue", queue.queue()},
                          {"minOffset", queue.min_offset()}, {"nextOffset", queue.next_offset()}, {"cursor", queue.cursor()},
                          {"lag", queue.lag()},              {"inFlight", queue.in_flight()},     {"waitingRetry", queue.waiting_retry()}};
      if (broadcast) row["clientId"] = queue.client_id();
      row["oldestUnconsumed"] = nullptr;
      if (queue.has_oldest_unconsumed()) row["oldestUnconsumed"] = TimeText(TimeOf(queue.oldest_unconsumed()));
      out["queueStates"].push_back(std::move(row));
    }
    std::cout << out.dump() << "\n";
    return absl::OkStatus();
  }
  const admin::v1::Group& group = answer->group();
  std::vector<std::string> delays;
  for (const google::protobuf::Duration& delay : group.retry_delays()) {
    delays.push_back(absl::FormatDuration(absl::Seconds(delay.seconds()) + absl::Nanoseconds(delay.nanos())));
  }
  std::cout << "Group         " << group.name() << " (version " << group.version() << ")\n"
            << "Order         " << OrderText(group.order()) << "\n"
            << (group.max_per_key() > 0 ? absl::StrCat("Per key       at most ", group.max_per_key(), " at work, on each shard\n") : "")
            << (group.max_per_member() > 0 ? absl::StrCat("Per member    at most ", group.max_per_member(), " of a topic, from each shard\n") : "")
            << "Mode          " << ModeText(group.mode()) << "\n"
            << (HasChosenChannels(group) ? absl::StrCat("Channels      ", ChannelsText(group.channels()), "\n") : "")
            << "Delivers      " << (group.suspended() ? "no: suspended, go on with `group resume`" : "yes") << "\n"
            << "Quota         " << QuotaText(group.quota()) << "\n"
            << "Starts from   " << StartOfGroupText(group) << "\n"
            << "Max attempts  " << group.max_attempts() << "\n"
            << "Retry delays  " << absl::StrJoin(delays, " ") << "\n"
            << "Created       " << TimeText(TimeOf(group.created())) << "\n"
            << "Clients       " << (answer->client_ids().empty() ? "none" : absl::StrJoin(answer->client_ids(), ", ")) << "\n"
            << "Lag           " << backlog.lag << " (in flight " << backlog.in_flight << ", waiting for retry " << backlog.waiting << ")"
            << (broadcast ? " of the client that is furthest behind" : "") << "\n\n"
            << BalancesTable(*answer);
  if (broadcast) {
    std::cout << TableOf(listeners);
    return absl::OkStatus();
  }
  std::vector<std::vector<std::string>> rows;
  const absl::Time now = absl::Now();
  for (const admin::v1::GroupQueueState& queue : answer->queues()) {
    rows.push_back({queue.shard(), queue.topic(), absl::StrCat(queue.queue()), absl::StrCat(queue.cursor()),
                    absl::StrCat(queue.next_offset()), absl::StrCat(queue.lag()), absl::StrCat(queue.in_flight()),
                    absl::StrCat(queue.waiting_retry()),
                    queue.has_oldest_unconsumed() ? AgeText(now - TimeOf(queue.oldest_unconsumed())) + " ago" : "-"});
  }
  std::cout << Table({"SHARD", "TOPIC", "QUEUE", "CURSOR", "NEXT OFFSET", "LAG", "IN FLIGHT", "RETRY", "OLDEST UNCONSUMED"}, rows);
  return absl::OkStatus();
}

absl::Status SetSuspended(Session& session, const std::string& name, bool suspended, bool json) {
  admin::v1::UpdateGroupRequest request;
  request.mutable_group()->set_name(name);
  request.mutable_group()->set_suspended(suspended);
  const auto answer = CallAdmin(session, &AdminService::Stub::UpdateGroup, request);
  if (!answer.ok()) return answer.status();
  PrintGroup(answer->group(), json, suspended ? "suspended" : "resumed");
  return absl::OkStatus();
}

struct ResetArguments {
  std::string group, topic, to, time;
  int64_t offset = -1;
  bool dry_run = false, force = false;
};

// A time lies behind the queues that are ahead, and before the others. Whoever wants a replay does not mean to skip in those.
absl::Status CheckReplaySkipsNothing(Session& session, const admin::v1::ResetGroupOffsetRequest& request) {
  const auto preview = CallInsight(session, &InsightStub::PreviewReset, request);
  if (!preview.ok()) return preview.status();
  // Nor does one who skips a lag know of the messages that are in none.
  const bool skips_unread = std::ranges::any_of(preview->queues(), [](const auto& move) { return move.skipped_unread() > 0; });
  if (!skips_unread && (preview->again() == 0 || preview->skipped() == 0)) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat("this reset would repeat ", preview->again(), " messages, but also skip ", preview->approximate() ? "about " : "",
                                                    preview->skipped(), " that group '", request.group(), "' has not processed yet; nothing was changed. ",
                                                    "To skip none, use --time ", TimeText(TimeOf(preview->way_back())), ", or let the group catch up first. ",
                                                    "To skip them, add --force"));
}

absl::Status Reset(Session& session, const ResetArguments& arguments, bool json) {
  admin::v1::ResetGroupOffsetRequest request;
  request.set_group(arguments.group);
  request.set_topic(arguments.topic);
  std::string to = arguments.to;
  if (arguments.offset >= 0) {
    request.set_offset(arguments.offset);
    to = absl::StrCat("offset ", arguments.offset);
  } else if (!arguments.time.empty()) {
    const auto time = MomentProto(arguments.time);
    if (!time.ok()) return time.status();
    *request.mutable_time() = *time;
    to = TimeText(TimeOf(*time));
  } else if (to == "latest") {
    request.set_latest(true);
  } else if (to == "earliest") {
    request.set_earliest(true);
  } else {
    return absl::InvalidArgumentError("name the new position with --to earliest|latest, --time TIME or --offset N");
  }
  const std::string risk = RisksOfReset(session, request);
  if (arguments.dry_run) {
    std::cerr << risk;
    return PrintResetPreview(session, request, json);
  }
  if (request.has_time() && !arguments.force) {
    if (absl::Status harmless = CheckReplaySkipsNothing(session, request); !harmless.ok()) return harmless;
  }
  const auto reset = [&] { return CallAdmin(session, &AdminService::Stub::ResetGroupOffset, request); };
  const auto answer = common::ProgressLines("group reset-offset").Await("the shards are still writing the new positions", reset);
  if (!answer.ok()) return answer.status();
  std::cerr << risk;
  if (json) {
    std::cout << ordered_json({{"group", arguments.group}, {"topic", arguments.topic}, {"to", to}, {"result", "reset"}, {"skipped", answer->skipped()}}).dump() << "\n";
  } else {
    std::cout << "group " << arguments.group << " reset to " << to << " in topic " << arguments.topic << "\n";
    if (answer->skipped() > 0) std::cout << answer->skipped() << " messages were skipped\n";
  }
  return absl::OkStatus();
}

}  // namespace

void AddGroupCommands(CLI::App& app, Invocation& invocation) {
  CLI::App* group = app.add_subcommand("group", "Create, change, list, describe, suspend, reset and delete consumer groups")->require_subcommand(1);

  auto create_arguments = std::make_shared<GroupArguments>();
  CLI::App* create = group->add_subcommand("create", "Create a consumer group. If it already exists with the same settings, nothing happens");
  AddSettings(*create, create_arguments);
  create->callback([&invocation, create_arguments] {
    invocation.run = [&invocation, create_arguments](Session& session) -> absl::Status {
      const auto group = ToProto(*create_arguments);
      if (!group.ok()) return group.status();
      admin::v1::CreateGroupRequest request;
      *request.mutable_group() = *group;
      const auto answer = CallAdmin(session, &AdminService::Stub::CreateGroup, request);
      if (!answer.ok()) return answer.status();
      PrintGroup(answer->group(), invocation.json, answer->created() ? "created" : "exists");
      return absl::OkStatus();
    };
  });

  auto update_arguments = std::make_shared<GroupArguments>();
  CLI::App* update = group->add_subcommand("update", "Change settings of a consumer group");
  AddSettings(*update, update_arguments);
  AddReplaceFlag(*update, update_arguments->replace, "");
  update->callback([&invocation, update_arguments] {
    invocation.run = [&invocation, update_arguments](Session& session) -> absl::Status {
      const auto group = ToProto(*update_arguments);
      if (!group.ok()) return group.status();
      admin::v1::UpdateGroupRequest request;
      *request.mutable_group() = *group;
      request.set_replace(update_arguments->replace);
      const bool names_ways = request.replace() || group->mode() != admin::v1::CONSUME_MODE_UNSPECIFIED ||
                              group->channels() != admin::v1::CHANNEL_MODE_UNSPECIFIED || group->order() != admin::v1::DELIVERY_ORDER_UNSPECIFIED;
      const auto backlogs = names_ways ? std::optional(Backlogs::OfGroup(session, group->name())) : std::nullopt;
      const auto answer = CallAdmin(session, &AdminService::Stub::UpdateGroup, request);
      if (!answer.ok()) return answer.status();
      if (backlogs) backlogs->WarnOfChange(answer->group());
      PrintGroup(answer->group(), invocation.json, "updated");
      return absl::OkStatus();
    };
  });

  CLI::App* list = group->add_subcommand("list", "List the consumer groups");
  list->callback([&invocation] {
    invocation.run = [&invocation](Session& session) -> absl::Status {
      const auto answer = CallAdmin(session, &AdminService::Stub::ListGroups, admin::v1::ListGroupsRequest());
      if (!answer.ok()) return answer.status();
      if (invocation.json) {
        ordered_json out = ordered_json::array();
        for (const admin::v1::Group& one : answer->groups()) out.push_back(ToJson(one));
        std::cout << out.dump() << "\n";
        return absl::OkStatus();
      }
      std::vector<std::vector<std::string>> rows;
      for (const admin::v1::Group& one : answer->groups()) {
        rows.push_back({one.name(), ModeText(one.mode()), OrderText(one.order()), absl::StrCat(one.max_attempts()), FromText(one.from()),
                        TimeText(TimeOf(one.created()))});
      }
      std::cout << Table({"GROUP", "MODE", "ORDER", "MAX ATTEMPTS", "FROM", "CREATED"}, rows);
      return absl::OkStatus();
    };
  });

  auto describe_name = std::make_shared<std::string>();
  CLI::App* describe = group->add_subcommand("describe", "Show the balance of each topic, and the lag, the messages in flight and the oldest unconsumed message of each queue");
  describe->add_option("NAME", *describe_name, "The consumer group's name")->required();
  describe->callback([&invocation, describe_name] {
    invocation.run = [&invocation, describe_name](Session& session) { return Describe(session, *describe_name, invocation.json); };
  });

  for (const bool suspended : {true, false}) {
    auto name = std::make_shared<std::string>();
    CLI::App* command = suspended ? group->add_subcommand("suspend", "Stop deliveries to a group. Its consumers can still acknowledge what they have")
                                  : group->add_subcommand("resume", "Continue deliveries to a suspended group");
    command->add_option("NAME", *name, "The consumer group's name")->required();
    command->callback([&invocation, name, suspended] {
      invocation.run = [&invocation, name, suspended](Session& session) { return SetSuspended(session, *name, suspended, invocation.json); };
    });
  }

  auto reset_arguments = std::make_shared<ResetArguments>();
  CLI::App* reset = group->add_subcommand("reset-offset", "Let a group continue from another position in a topic, forward or back");
  reset->add_option("NAME", reset_arguments->group, "The consumer group's name")->required();
  reset->add_option("--topic", reset_arguments->topic, "The topic")->required();
  CLI::Option* to = reset->add_option("--to", reset_arguments->to, "earliest or latest")
                        ->transform(CLI::CheckedTransformer(std::map<std::string, std::string>{{"earliest", "earliest"}, {"latest", "latest"}},
                                                            CLI::ignore_case));
  CLI::Option* time = reset->add_option("--time", reset_arguments->time, "To the first message stored at this time (RFC 3339) or this long ago (2h)");
  CLI::Option* offset = reset->add_option("--offset", reset_arguments->offset, "To this offset in every queue")->check(CLI::NonNegativeNumber);
  reset->add_flag("--dry-run", reset_arguments->dry_run, "Only say how many messages would come again, and how many would be skipped");
  reset->add_flag("--force", reset_arguments->force, "With --time: go ahead even if the reset both repeats and skips messages, or skips some in channels without a subscriber");
  to->excludes(time)->excludes(offset);
  time->excludes(offset);
  reset->callback([&invocation, reset_arguments] {
    invocation.run = [&invocation, reset_arguments](Session& session) { return Reset(session, *reset_arguments, invocation.json); };
  });
}

}  // namespace fulmar::ctl
