#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "services/index/definitions.h"
#include "tools/fulmarctl/backlogs.h"
#include "tools/fulmarctl/classic_readers.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/dedup_warning.h"
#include "tools/fulmarctl/output.h"
#include "tools/fulmarctl/readers.h"

namespace fulmar::ctl {
namespace {

using admin::v1::AdminService;
using nlohmann::ordered_json;

std::string TypeText(admin::v1::TopicType type) {
  return absl::AsciiStrToLower(admin::v1::TopicType_Name(type).substr(sizeof("TOPIC_TYPE_") - 1));
}
std::string DurabilityText(admin::v1::Durability durability) { return durability == admin::v1::DURABILITY_ASYNC ? "async" : "sync"; }
std::string ReplicationText(admin::v1::Replication replication) { return replication == admin::v1::REPLICATION_LEADER ? "leader" : "quorum"; }

// Seconds would be hard to read for a day.
std::string DurationOrNone(const google::protobuf::Duration& duration) {
  const absl::Duration value = absl::Seconds(duration.seconds()) + absl::Nanoseconds(duration.nanos());
  return value == absl::ZeroDuration() ? "none" : absl::FormatDuration(value);
}

std::string OverflowText(admin::v1::Overflow overflow) {
  const std::string name = absl::AsciiStrToLower(admin::v1::Overflow_Name(overflow).substr(sizeof("OVERFLOW_") - 1));
  return absl::StrReplaceAll(name, {{"_", "-"}});
}
std::string AmountText(uint64_t messages, uint64_t bytes) {
  std::vector<std::string> parts;
  if (messages > 0) parts.push_back(absl::StrCat(messages, " messages"));
  if (bytes > 0) parts.push_back(BytesText(bytes));
  return absl::StrJoin(parts, ", ");
}
std::string RetentionText(const admin::v1::Topic& topic) {
  const admin::v1::Retention& retention = topic.retention();
  std::vector<std::string> parts;
  if (SecondsOf(retention.time()) > 0) parts.push_back(DurationOrNone(retention.time()));
  if (const std::string amount = AmountText(retention.messages(), retention.bytes()); !amount.empty()) parts.push_back(amount);
  if (SecondsOf(retention.unconsumed()) > 0) parts.push_back(absl::StrCat("unconsumed messages for ", DurationOrNone(retention.unconsumed())));
  if (retention.latest_of_key()) parts.emplace_back("the latest message of each key");
  if (!parts.empty()) return absl::StrJoin(parts, ", ");
  const bool inherits = topic.name().starts_with("%DLQ%") || topic.name().starts_with("%RETRY%");
  return inherits ? "as long as the group's topics on each shard keep messages, and at least as the server" : "as the server";
}
std::string CapacityText(const admin::v1::Capacity& capacity) {
  const std::string amount = AmountText(capacity.messages(), capacity.bytes());
  return amount.empty() ? "any number of messages" : absl::StrCat(amount, " on each shard, then ", OverflowText(capacity.overflow()));
}

std::string FairKeyText(const admin::v1::Topic& topic) { return topic.fair_key().empty() ? std::string(index::kByMessageGroup) : topic.fair_key(); }

std::string ScopeOfOffsets(const admin::v1::Topic& topic) { return topic.numbers_channels() ? "channel" : "queue"; }

ordered_json ToJson(const admin::v1::Topic& topic) {
  ordered_json out = {{"name", topic.name()},
          {"id", topic.topic_id()},
          {"version", topic.version()},
          {"type", TypeText(topic.type())},
          {"queues", topic.queues()},
          {"durability", DurabilityText(topic.durability())},
          {"replication", ReplicationText(topic.replication())},
          {"messageTtlSeconds", SecondsOf(topic.message_ttl())},
          {"dedupWindowSeconds", SecondsOf(topic.dedup_window())},
          {"fairKey", FairKeyText(topic)},
          {"quota", {{"messages", topic.quota().messages()}, {"bytes", topic.quota().bytes()}}},
          {"retention",
           {{"seconds", SecondsOf(topic.retention().time())},
            {"messages", topic.retention().messages()},
            {"bytes", topic.retention().bytes()},
            {"compact", topic.retention().latest_of_key()},
            {"unconsumedSeconds", SecondsOf(topic.retention().unconsumed())}}},
          {"capacity",
           {{"messages", topic.capacity().messages()}, {"bytes", topic.capacity().bytes()}, {"overflow", OverflowText(topic.capacity().overflow())}}},
          {"shards", std::vector<std::string>(topic.shards().begin(), topic.shards().end())},
          {"closedShards", std::vector<std::string>(topic.closed_shards().begin(), topic.closed_shards().end())},
          {"created", TimeText(TimeOf(topic.created()))}};
  if (topic.awaits_readers()) out["awaitsReaders"] = true;
  if (topic.type() == admin::v1::TOPIC_TYPE_LITE) out["offsetsCountIn"] = ScopeOfOffsets(topic);
  return out;
}

// Values of `topic create` and `topic update`.
struct TopicArguments {
  std::string name, type, durability, replication, message_ttl, dedup_window, fair_key;
  int queues = 0;
  std::vector<std::string> shards;
  QuotaArguments quota;
  std::string retention_time, keep_unconsumed, compact, overflow;
  std::optional<uint64_t> retention_messages, retention_bytes, max_messages, max_bytes;
  bool force = false, replace = false;
};

void AddLimits(CLI::App& command, TopicArguments& arguments) {
  command.add_option("--retention-time", arguments.retention_time, "Messages older than this, such as 12h, are removed, also unconsumed ones. It may be longer than the server's retention. 0: only the server's retention applies")->check(DurationText());
  command.add_option("--retention-messages", arguments.retention_messages, "Only this many of the newest messages are kept on each shard, consumed or not; 0: any number");
  command.add_option("--retention-bytes", arguments.retention_bytes, "Only this many bytes of the newest messages are kept on each shard, consumed or not; 0: any number")->transform(SizeText());
  command.add_option("--keep-unconsumed", arguments.keep_unconsumed, "Messages that a consumer group has not consumed are kept until they are this old, whatever the retention says, and no longer. 0: they outlast the server's retention, but not the topic's own limits")
      ->check(DurationText());
  command.add_option("--compact", arguments.compact, "on: of messages with the same key, only the latest is kept, also beyond the server's retention. Every message needs a key")
      ->check(CLI::IsMember({"on", "off", "true", "false"}));
  command.add_option("--max-messages", arguments.max_messages, "The topic is full when its groups have not consumed this many messages of a shard; 0: any number");
  command.add_option("--max-bytes", arguments.max_bytes, "The same in bytes")->transform(SizeText());
  command.add_option("--overflow", arguments.overflow,
                     "When the topic is full: reject new messages, slow-down their producers, drop-oldest or drop-newest messages, or drop-idle, the oldest of the queue that was consumed least recently; archive drops the oldest once `fulmar archive` has stored them")
      ->check(CLI::IsMember({"reject", "slow-down", "drop-oldest", "drop-newest", "drop-idle", "archive"}, CLI::ignore_case));
}

void FillLimits(const TopicArguments& arguments, admin::v1::Topic& topic) {
  admin::v1::Retention& retention = *topic.mutable_retention();
  if (!arguments.retention_time.empty()) *retention.mutable_time() = DurationProto(arguments.retention_time);
  if (arguments.retention_messages) retention.set_messages(*arguments.retention_messages);
  if (arguments.retention_bytes) retention.set_bytes(*arguments.retention_bytes);
  if (!arguments.keep_unconsumed.empty()) *retention.mutable_unconsumed() = DurationProto(arguments.keep_unconsumed);
  if (!arguments.compact.empty()) retention.set_latest_of_key(arguments.compact == "on" || arguments.compact == "true");
  admin::v1::Capacity& capacity = *topic.mutable_capacity();
  if (arguments.max_messages) capacity.set_messages(*arguments.max_messages);
  if (arguments.max_bytes) capacity.set_bytes(*arguments.max_bytes);
  if (admin::v1::Overflow overflow;
      admin::v1::Overflow_Parse(absl::StrCat("OVERFLOW_", absl::AsciiStrToUpper(absl::StrReplaceAll(arguments.overflow, {{"-", "_"}}))), &overflow)) {
    capacity.set_overflow(overflow);
  }
}

void AddSettings(CLI::App& command, const std::shared_ptr<TopicArguments>& arguments) {
  command.add_option("NAME", arguments->name, "The topic's name")->required();
  command.add_option("--type", arguments->type, "normal, fifo, delay, transaction, priority, mixed, or lite, which has channels")
      ->check(CLI::IsMember({"normal", "fifo", "delay", "transaction", "priority", "mixed", "lite"}, CLI::ignore_case));
  command.add_option("--queues", arguments->queues, "Queues per shard")->check(CLI::Range(1, 1024));
  command.add_option("--shards", arguments->shards, "Shards that store its messages, such as a,b. Without it, all shards. Compacted topics, those with a dedup window, and those of type fifo, mixed and lite get one")->delimiter(',');
  command.add_option("--durability", arguments->durability, "sync: a send is answered when the message is on the disk; async: before that")
      ->check(CLI::IsMember({"sync", "async"}, CLI::ignore_case));
  command.add_option("--replication", arguments->replication, "With several replicas, a send is answered when this many have the message. quorum: a majority; leader: only the leader, so a failover can lose it")
      ->check(CLI::IsMember({"quorum", "leader"}, CLI::ignore_case));
  command.add_option("--message-ttl", arguments->message_ttl, "Messages older than this, such as 1h, are not delivered. 0: they do not expire")
      ->check(DurationText());
  command.add_option("--dedup-window", arguments->dedup_window, "If a producer repeats a message within this time, such as 10m, it is stored only once. 0: off")
      ->check(DurationText());
  command.add_option("--fair-key", arguments->fair_key, "The property by which groups with --order fair take turns, such as tenant. It applies to later sends. The default is message-group");
  AddQuotaOptions(command, arguments->quota, "stored");
  AddLimits(command, *arguments);
}

admin::v1::Topic ToProto(const TopicArguments& arguments) {
  admin::v1::Topic topic;
  topic.set_name(arguments.name);
  if (!arguments.type.empty()) {
    admin::v1::TopicType type;
    if (admin::v1::TopicType_Parse(absl::StrCat("TOPIC_TYPE_", absl::AsciiStrToUpper(arguments.type)), &type)) topic.set_type(type);
  }
  if (!arguments.durability.empty()) {
    topic.set_durability(absl::EqualsIgnoreCase(arguments.durability, "async") ? admin::v1::DURABILITY_ASYNC
                                                                               : admin::v1::DURABILITY_SYNC);
  }
  if (!arguments.replication.empty()) {
    topic.set_replication(absl::EqualsIgnoreCase(arguments.replication, "leader") ? admin::v1::REPLICATION_LEADER
                                                                                  : admin::v1::REPLICATION_QUORUM);
  }
  topic.set_queues(arguments.queues);
  for (const std::string& shard : arguments.shards) topic.add_shards(shard);
  if (!arguments.message_ttl.empty()) *topic.mutable_message_ttl() = DurationProto(arguments.message_ttl);
  if (!arguments.dedup_window.empty()) *topic.mutable_dedup_window() = DurationProto(arguments.dedup_window);
  if (!arguments.fair_key.empty()) topic.set_fair_key(arguments.fair_key);
  FillQuota(arguments.quota, *topic.mutable_quota());
  FillLimits(arguments, topic);
  return topic;
}

// Settings that do less than they seem to.
void WarnAboutLimits(const admin::v1::Topic& topic) {
  const admin::v1::Capacity& capacity = topic.capacity();
  const bool limited = capacity.messages() > 0 || capacity.bytes() > 0;
  const bool drops = capacity.overflow() != admin::v1::OVERFLOW_REJECT && capacity.overflow() != admin::v1::OVERFLOW_SLOW_DOWN;
  if (limited && drops && SecondsOf(topic.retention().unconsumed()) > 0) {
    std::cerr << "warning: when topic " << topic.name() << " is full, --overflow " << OverflowText(capacity.overflow())
              << " drops unconsumed messages in spite of --keep-unconsumed; reject and slow-down keep them\n";
  }
  if (topic.retention().latest_of_key() && topic.shards_size() + topic.closed_shards_size() > 1) {
    std::cerr << "warning: topic " << topic.name() << " is on several shards, and each keeps its own latest message of a key; a new compacted topic gets one shard\n";
  }
  if (topic.awaits_readers()) {
    std::cerr << "note: the new queues of topic " << topic.name() << " take no sends yet, because its BROADCASTING consumers must find them first; "
              << "that takes twice broker.route_lifetime, by default 70 s\n";
  }
  if (const std::optional<DedupWarning> dedup = DedupWarningOf(topic)) std::cerr << "warning: " << dedup->what << "; " << dedup->advice << "\n";
}

// `asked` is what the command has set, and `topic` the result.
void SayWhatLimitsRemove(const admin::v1::Retention& asked, const admin::v1::Topic& topic) {
  if (!HasHardLimits(asked) && SecondsOf(asked.unconsumed()) == 0) return;
  std::cerr << "note: the retention of topic " << topic.name() << " now also removes messages that a group has not consumed";
  if (SecondsOf(topic.retention().unconsumed()) > 0) std::cerr << ", once they are " << DurationOrNone(topic.retention().unconsumed()) << " old";
  std::cerr << "\n";
}

// Without compaction and without a time of its own, a topic loses the keys that are older than the server's retention.
absl::Status CheckEndOfCompaction(Session& session, const admin::v1::UpdateTopicRequest& update) {
  const admin::v1::Topic& wanted = update.topic();
  const admin::v1::Retention& change = wanted.retention();
  if (!(change.has_latest_of_key() || update.replace()) || change.latest_of_key()) return absl::OkStatus();
  const TopicDescription now = DescriptionOf(session, wanted.name());
  if (!now.ok()) return now.status();
  const admin::v1::Retention& retention = now->topic().retention();
  if (!retention.latest_of_key() || SecondsOf(change.has_time() || update.replace() ? change.time() : retention.time()) > 0) return absl::OkStatus();
  for (const admin::v1::ShardRetention& shard : now->shard_retentions()) {
    if (!shard.has_old_keys()) continue;
    return absl::FailedPreconditionError(absl::StrCat("topic '", wanted.name(), "' has keys that are older than the server's retention (", DurationOrNone(shard.server_time()),
                                                      "), and would lose them at once without compaction. Add a --retention-time that covers them, or --force"));
  }
  std::cerr << "warning: without compaction, the server's retention also removes the latest message of each key of " << wanted.name() << "\n";
  return absl::OkStatus();
}

void PrintShardRetention(const admin::v1::Retention& own, const admin::v1::ShardRetention& shard) {
  if (own.latest_of_key()) return;  // the server's limits don't apply
  const std::string on = absl::StrCat("            on ", shard.shard(), ": ");
  if (SecondsOf(own.time()) == 0) std::cout << on << DurationOrNone(shard.server_time()) << " (broker.retention.time), and longer while a group waits\n";
  if (shard.server_bytes() > 0) std::cout << on << "may be less when the log reaches " << BytesText(shard.server_bytes()) << " (broker.retention.bytes)\n";
  if (shard.removed_early() > 0) std::cout << on << "this limit has removed " << shard.removed_early() << " messages before their time since the broker started\n";
}

void PrintTopic(const admin::v1::Topic& topic, bool json, const std::string& did) {
  WarnAboutLimits(topic);
  if (json) {
    ordered_json out = ToJson(topic);
    out["result"] = did;
    std::cout << out.dump() << "\n";
    return;
  }
  std::cout << "topic " << topic.name() << " " << did << ": " << TypeText(topic.type()) << ", " << topic.queues() << " queues, "
            << DurabilityText(topic.durability()) << "\n";
}

absl::Status UpdateTopic(Session& session, const TopicArguments& arguments, bool json) {
  admin::v1::UpdateTopicRequest request;
  *request.mutable_topic() = ToProto(arguments);
  request.set_replace(arguments.replace);
  request.set_force(arguments.force);
  if (absl::Status safe = arguments.force ? absl::OkStatus() : CheckEndOfCompaction(session, request); !safe.ok()) return safe;
  const admin::v1::Topic& wanted = request.topic();
  const bool names_places = wanted.queues() > 0 || !wanted.shards().empty();
  const bool names_limits = request.replace() || wanted.type() != admin::v1::TOPIC_TYPE_UNSPECIFIED || wanted.has_message_ttl() ||
                            wanted.retention().ByteSizeLong() > 0 || wanted.capacity().ByteSizeLong() > 0;
  const auto before = names_places ? std::optional(DescriptionOf(session, wanted.name())) : std::nullopt;
  const auto backlogs = names_limits ? std::optional(Backlogs::OfTopic(session, wanted.name())) : std::nullopt;
  const auto answer = CallAdmin(session, &AdminService::Stub::UpdateTopic, request);
  if (!answer.ok()) return answer.status();
  if (before) WarnOfNewOrder(*before, answer->topic());
  if (backlogs) backlogs->WarnOfChange(answer->topic());
  SayWhatLimitsRemove(wanted.retention(), answer->topic());
  PrintTopic(answer->topic(), json, "updated");
  return absl::OkStatus();
}

absl::Status DescribeTopic(Session& session, const std::string& name, bool json) {
  const TopicDescription answer = DescriptionOf(session, name);
  if (!answer.ok()) return answer.status();
  WarnAboutLimits(answer->topic());
  if (json) {
    ordered_json out = ToJson(answer->topic());
    out["messagesIn"] = answer->messages_in();
    out["bytesIn"] = answer->bytes_in();
    out["dropped"] = answer->dropped();
    out["droppedOfGroups"] = ordered_json::object();
    for (const auto& of : answer->dropped_of_groups()) out["droppedOfGroups"][of.group()] = of.messages();
    out["shardRetentions"] = ordered_json::array();
    for (const admin::v1::ShardRetention& shard : answer->shard_retentions()) {
      out["shardRetentions"].push_back(
          {{"shard", shard.shard()}, {"serverSeconds", SecondsOf(shard.server_time())}, {"serverBytes", shard.server_bytes()}, {"removedEarly", shard.removed_early()}});
    }
    out["queueStates"] = ordered_json::array();
    for (const admin::v1::QueueState& queue : answer->queues()) {
      out["queueStates"].push_back({{"shard", queue.shard()},
                                    {"queue", queue.queue()},
                                    {"minOffset", queue.min_offset()},
                                    {"nextOffset", queue.next_offset()},
                                    {"messages", queue.next_offset() - queue.min_offset()}});
    }
    std::cout << out.dump() << "\n";
    return absl::OkStatus();
  }
  const admin::v1::Topic& topic = answer->topic();
  std::cout << "Topic       " << topic.name() << " (id " << topic.topic_id() << ", version " << topic.version() << ")\n"
            << "Type        " << TypeText(topic.type()) << "\n";
  if (topic.type() == admin::v1::TOPIC_TYPE_LITE) std::cout << "Offsets     count within each " << ScopeOfOffsets(topic) << " for producers and subscribers\n";
  std::cout << "Durability  " << DurabilityText(topic.durability()) << "\n"
            << "Replication " << ReplicationText(topic.replication()) << "\n"
            << "Message TTL " << DurationOrNone(topic.message_ttl()) << "\n"
            << "Dedup       " << DurationOrNone(topic.dedup_window()) << "\n"
            << (topic.fair_key().empty() ? "" : absl::StrCat("Fair key    the property ", topic.fair_key(), "\n"))
            << "Quota       " << QuotaText(topic.quota()) << "\n"
            << "Retention   " << RetentionText(topic) << "\n";
  for (const admin::v1::ShardRetention& shard : answer->shard_retentions()) PrintShardRetention(topic.retention(), shard);
  std::cout << "Capacity    " << CapacityText(topic.capacity()) << "\n"
            << "Shards      " << absl::StrJoin(topic.shards(), ", ") << "\n";
  for (const admin::v1::MovingFrom& moving : answer->moving_from()) std::cout << "Leaves      " << moving.shard() << ": " << moving.waits_for() << "\n";
  std::cout << "Created     " << TimeText(TimeOf(topic.created())) << "\n"
            << "Taken in    " << answer->messages_in() << " messages, " << BytesText(answer->bytes_in()) << " since the broker started\n";
  if (answer->dropped() > 0) {
    std::cout << "Dropped     " << answer->dropped() << " messages since the broker started, because the topic was full\n";
    for (const auto& of : answer->dropped_of_groups()) std::cout << "            " << of.messages() << " of them not consumed by " << of.group() << "\n";
  }
  std::cout << "\n";
  std::vector<std::vector<std::string>> rows;
  for (const admin::v1::QueueState& queue : answer->queues()) {
    rows.push_back({queue.shard(), absl::StrCat(queue.queue()), absl::StrCat(queue.min_offset()), absl::StrCat(queue.next_offset()),
                    absl::StrCat(queue.next_offset() - queue.min_offset())});
  }
  std::cout << Table({"SHARD", "QUEUE", "MIN OFFSET", "NEXT OFFSET", "MESSAGES"}, rows);
  return absl::OkStatus();
}

}  // namespace

void AddTopicCommands(CLI::App& app, Invocation& invocation) {
  CLI::App* topic = app.add_subcommand("topic", "Create, change, list, describe and delete topics")->require_subcommand(1);

  auto create_arguments = std::make_shared<TopicArguments>();
  CLI::App* create = topic->add_subcommand("create", "Create a topic. If it already exists with the same settings, nothing happens");
  AddSettings(*create, create_arguments);
  create->callback([&invocation, create_arguments] {
    invocation.run = [&invocation, create_arguments](Session& session) -> absl::Status {
      admin::v1::CreateTopicRequest request;
      *request.mutable_topic() = ToProto(*create_arguments);
      const auto answer = CallAdmin(session, &AdminService::Stub::CreateTopic, request);
      if (!answer.ok()) return answer.status();
      SayWhatLimitsRemove(request.topic().retention(), answer->topic());
      PrintTopic(answer->topic(), invocation.json, answer->created() ? "created" : "exists");
      return absl::OkStatus();
    };
  });

  auto update_arguments = std::make_shared<TopicArguments>();
  CLI::App* update = topic->add_subcommand("update", "Change settings of a topic. The number of queues can only grow. The type can change while it is mixed, or before the first message");
  AddSettings(*update, update_arguments);
  AddReplaceFlag(*update, update_arguments->replace, ", except for the type, the queues and the shards");
  update->add_flag("--force", update_arguments->force,
                   "Change the queues or shards even if an ordered group has a backlog. With --compact off: go ahead even if the server's retention then removes keys at once");
  update->callback([&invocation, update_arguments] {
    invocation.run = [&invocation, update_arguments](Session& session) { return UpdateTopic(session, *update_arguments, invocation.json); };
  });

  CLI::App* list = topic->add_subcommand("list", "List the topics");
  list->callback([&invocation] {
    invocation.run = [&invocation](Session& session) -> absl::Status {
      const auto answer = CallAdmin(session, &AdminService::Stub::ListTopics, admin::v1::ListTopicsRequest());
      if (!answer.ok()) return answer.status();
      if (invocation.json) {
        ordered_json out = ordered_json::array();
        for (const admin::v1::Topic& one : answer->topics()) out.push_back(ToJson(one));
        std::cout << out.dump() << "\n";
        return absl::OkStatus();
      }
      std::vector<std::vector<std::string>> rows;
      for (const admin::v1::Topic& one : answer->topics()) {
        rows.push_back({one.name(), TypeText(one.type()), absl::StrCat(one.queues()), DurabilityText(one.durability()),
                        absl::StrJoin(one.shards(), ","), TimeText(TimeOf(one.created()))});
      }
      std::cout << Table({"TOPIC", "TYPE", "QUEUES", "DURABILITY", "SHARDS", "CREATED"}, rows);
      return absl::OkStatus();
    };
  });

  auto describe_name = std::make_shared<std::string>();
  CLI::App* describe = topic->add_subcommand("describe", "Show a topic's settings and the offsets of its queues");
  describe->add_option("NAME", *describe_name, "The topic's name")->required();
  describe->callback([&invocation, describe_name] {
    invocation.run = [&invocation, describe_name](Session& session) { return DescribeTopic(session, *describe_name, invocation.json); };
  });
}

}  // namespace fulmar::ctl
