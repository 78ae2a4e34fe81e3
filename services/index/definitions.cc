#include "services/index/definitions.h"

#include <algorithm>
#include <array>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/format_version.h"
#include "services/index/store/codec.h"

// Both definitions begin with a version byte; a newer version only adds fields at the end and is refused by older readers.
namespace fulmar::index {
namespace {

constexpr uint8_t kTopicFormat = 7;  // 2 to 6 where nothing needs more, so that earlier versions can read it
constexpr uint8_t kGroupFormat = 5;

constexpr size_t kMaxTopicName = 127;
constexpr size_t kMaxDerivedTopicName = 255;  // %RETRY%<group>, %DLQ%<group>
constexpr size_t kMaxGroupName = 120;

constexpr std::array<std::string_view, 9> kSystemTopics = {
    "TBW102",
    "SCHEDULE_TOPIC_XXXX",
    "BenchmarkTest",
    "RMQ_SYS_TRANS_HALF_TOPIC",
    "RMQ_SYS_TRANS_OP_HALF_TOPIC",
    "TRANS_CHECK_MAX_TIME_TOPIC",
    "SELF_TEST_TOPIC",
    "OFFSET_MOVED_EVENT",
    "CHECKPOINT_TOPIC",
};
constexpr std::string_view kSystemTopicPrefix = "rmq_sys_";
constexpr std::string_view kSystemGroupPrefix = "CID_RMQ_SYS_";

bool IsNameCharacter(char c) { return absl::ascii_isalnum(c) || c == '%' || c == '|' || c == '_' || c == '-'; }

// What is wrong with the form of `name`; empty: nothing.
std::string NameProblem(std::string_view name, size_t max) {
  if (name.empty()) return "is empty";
  if (name.size() > max) return absl::StrCat("has ", name.size(), " bytes, at most ", max, " are allowed");
  if (!std::all_of(name.begin(), name.end(), [](char c) { return IsNameCharacter(c); })) return "may only hold characters of %|a-zA-Z0-9_-";
  return "";
}

// Names come from clients: an error repeats only what is fit to be shown.
std::string Shown(std::string_view name) {
  constexpr size_t kMaxShown = 64;
  std::string shown;
  for (char c : name.substr(0, kMaxShown)) shown.push_back(absl::ascii_isprint(c) ? c : '?');
  if (name.size() > kMaxShown) absl::StrAppend(&shown, "...");
  return shown;
}

template <class E>
E ReadEnum(ByteReader& reader, std::initializer_list<E> allowed) {
  const E value = static_cast<E>(reader.U8());
  if (std::find(allowed.begin(), allowed.end(), value) == allowed.end()) reader.Fail();
  return value;
}

void Write(const RateQuota& quota, ByteWriter& writer) {
  writer.Varint(quota.messages);
  writer.Varint(quota.bytes);
}

RateQuota ReadQuota(ByteReader& reader) {
  RateQuota quota;
  quota.messages = reader.Varint();
  quota.bytes = reader.Varint();
  return quota;
}

void Write(const Retention& retention, ByteWriter& writer) {
  writer.Duration(retention.time);
  writer.Varint(retention.messages);
  writer.Varint(retention.bytes);
  writer.Duration(retention.unconsumed);
  writer.U8(retention.latest_of_key ? 1 : 0);
}

Retention ReadRetention(ByteReader& reader) {
  Retention retention;
  retention.time = reader.Duration();
  retention.messages = reader.Varint();
  retention.bytes = reader.Varint();
  retention.unconsumed = reader.Duration();
  const uint8_t latest_of_key = reader.U8();
  if (latest_of_key > 1) reader.Fail();
  retention.latest_of_key = latest_of_key == 1;
  return retention;
}

void Write(const Capacity& capacity, ByteWriter& writer) {
  writer.Varint(capacity.messages);
  writer.Varint(capacity.bytes);
  writer.U8(static_cast<uint8_t>(capacity.overflow));
}

Capacity ReadCapacity(ByteReader& reader) {
  Capacity capacity;
  capacity.messages = reader.Varint();
  capacity.bytes = reader.Varint();
  capacity.overflow =
      ReadEnum(reader, {Overflow::kReject, Overflow::kSlowDown, Overflow::kDropOldest, Overflow::kDropNewest, Overflow::kDropIdle, Overflow::kArchive});
  return capacity;
}

void Write(const Deleted& deleted, ByteWriter& writer) {
  writer.String(deleted.name);
  writer.U64(deleted.version);
  writer.Time(deleted.time);
  writer.Time(deleted.until);
  writer.U8(deleted.is_confirmed ? 1 : 0);
  writer.U64(deleted.group_id);
}

Deleted ReadDeleted(ByteReader& reader) {
  Deleted deleted;
  deleted.name = reader.String();
  deleted.version = reader.U64();
  deleted.time = reader.Time();
  deleted.until = reader.Time();
  deleted.is_confirmed = ReadEnum<uint8_t>(reader, {0, 1}) == 1;
  deleted.group_id = reader.U64();
  return deleted;
}

void Write(const std::optional<EarlierPlaces>& earlier, ByteWriter& writer) {
  writer.Varint(earlier ? static_cast<uint64_t>(earlier->queues) : 0);
  if (!earlier) return;
  writer.Varint(earlier->shards.size());
  for (const std::string& shard : earlier->shards) writer.String(shard);
}

std::optional<EarlierPlaces> ReadEarlierPlaces(ByteReader& reader) {
  const uint64_t queues = reader.Varint();
  if (queues > kMaxQueues) reader.Fail();
  if (queues == 0 || !reader.ok()) return std::nullopt;
  EarlierPlaces earlier{.queues = static_cast<int32_t>(queues), .shards = {}};
  for (size_t left = reader.Count(1); left > 0 && reader.ok(); --left) earlier.shards.emplace_back(reader.String());
  return earlier;
}

bool MayBeReadFairly(const TopicDefinition& topic) {
  return topic.type != TopicType::kPriority && topic.type != TopicType::kLite && !topic.name.starts_with(kRetryPrefix);
}

// The oldest format that can say all of it.
uint8_t FormatOf(const TopicDefinition& topic) {
  if (!topic.fair_key.empty()) return 7;
  if (topic.has_broadcasters || topic.has_ordered_listeners || topic.keys_moved != absl::UnixEpoch() || topic.numbers_channels) return 6;
  if (topic.deleted) return 5;
  if (topic.retention != Retention() || topic.capacity != Capacity()) return 4;
  return topic.closed.empty() ? 2 : 3;
}

uint8_t FormatOf(const GroupDefinition& group) {
  if (group.order == DeliveryOrder::kFair || group.max_per_key != 0 || group.max_per_member != 0) return 5;
  return group.channels != ChannelMode::kShared ? 4 : group.id != 0 ? 3 : 2;
}

absl::Status CheckFairKey(std::string_view of, const TopicDefinition& topic) {
  const std::string& name = topic.fair_key;
  if (name.empty()) return absl::OkStatus();
  const auto allowed = [](char c) { return absl::ascii_isalnum(c) || c == '_' || c == '-' || c == '.'; };
  if (name.size() > kMaxFairKeyName || !std::ranges::all_of(name, allowed) || name.starts_with('-')) {
    return errors::BadRequest(absl::StrCat(of, ": the fair key '", Shown(name), "' must be the name of a property, with at most ", kMaxFairKeyName,
                                           " characters of a-zA-Z0-9_.- and no - at its beginning"));
  }
  if (name == "TAGS" || name == "KEYS") {
    return errors::BadRequest(absl::StrCat(of, ": ", name, " is no user property, so it cannot be the fair key; let producers set one such as tenant"));
  }
  if (!MayBeReadFairly(topic)) {
    return errors::BadRequest(absl::StrCat(of, " cannot have a fair key, because channels, priorities and retry topics are never delivered fairly; "
                                               "set --fair-key ", kByMessageGroup));
  }
  return absl::OkStatus();
}

absl::Status CheckSharingOfWork(std::string_view of, const GroupDefinition& group) {
  if (const uint32_t most = std::max(group.max_per_key, group.max_per_member); most > kMaxHeldLimit) {
    return errors::BadRequest(absl::StrCat(of, ": a limit of ", most, " held messages, 0 (none) .. ", kMaxHeldLimit, " is possible"));
  }
  if (group.order == DeliveryOrder::kFair && group.mode == ConsumeMode::kBroadcast) {
    return errors::BadRequest(absl::StrCat(of, " cannot be fair in the mode broadcast, where its clients share no work; set --mode clustering, or another --order"));
  }
  if (group.max_per_key == 0 || group.order == DeliveryOrder::kFair) return absl::OkStatus();
  return errors::BadRequest(absl::StrCat(of, " is not fair, so it cannot limit the messages of one key; set --order fair, or --max-per-key 0"));
}

absl::Status NeedsFinalUpgrade(std::string_view what, uint32_t format_version) {
  if (format_version >= kFormatWithSafeDefaults) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(what, " needs format version ", kFormatWithSafeDefaults, ", and the cluster has ", format_version,
                                                    ": upgrade all servers, and then run `fulmarctl cluster finalize`"));
}

absl::Status CheckQuota(std::string_view of, const RateQuota& quota) {
  if (quota.messages <= kMaxQuota && quota.bytes <= kMaxQuota) return absl::OkStatus();
  return errors::BadRequest(absl::StrCat(of, ": a quota of ", std::max(quota.messages, quota.bytes), " a second, 0 (none) .. ", kMaxQuota,
                                         " is possible"));
}

// 0 switches the setting off.
absl::Status CheckRange(std::string_view of, std::string_view what, absl::Duration value, absl::Duration min, absl::Duration max) {
  if (value == absl::ZeroDuration() || (value >= min && value <= max)) return absl::OkStatus();
  return errors::BadRequest(absl::StrCat(of, ": ", what, " of ", absl::FormatDuration(value), ", 0 (none) or ", absl::FormatDuration(min),
                                         " .. ", absl::FormatDuration(max), " is possible"));
}

}  // namespace

const std::vector<absl::Duration>& DefaultRetryDelays() {
  static const auto& delays = *new std::vector<absl::Duration>{
      absl::Seconds(1), absl::Seconds(5), absl::Seconds(10), absl::Seconds(30), absl::Minutes(1), absl::Minutes(2),
      absl::Minutes(3), absl::Minutes(4), absl::Minutes(5),  absl::Minutes(6),  absl::Minutes(7), absl::Minutes(8),
      absl::Minutes(9), absl::Minutes(10), absl::Minutes(20), absl::Minutes(30), absl::Hours(1),  absl::Hours(2)};
  return delays;
}

bool InOrder(const GroupDefinition& group, const TopicDefinition& topic) {
  if (topic.type == TopicType::kPriority) return false;
  if (topic.type == TopicType::kLite) return true;
  if (topic.name.starts_with(kRetryPrefix)) return false;  // its messages are of different topics, and are taken in any order
  if (group.order != DeliveryOrder::kByTopic) return group.order == DeliveryOrder::kFifo;
  return HasMessageGroups(topic.type);
}

bool IsFair(const GroupDefinition& group, const TopicDefinition& topic) { return group.order == DeliveryOrder::kFair && MayBeReadFairly(topic); }

bool HasMessageGroups(TopicType type) { return type == TopicType::kFifo || type == TopicType::kMixed || type == TopicType::kLite; }

bool IsHeldBy(const TopicDefinition& topic, std::string_view shard) {
  return topic.shards.empty() || std::find(topic.shards.begin(), topic.shards.end(), shard) != topic.shards.end() || FindClosed(topic, shard) != nullptr;
}

std::vector<std::string> HoldersOf(const TopicDefinition& topic) {
  std::vector<std::string> holders = topic.shards;
  for (const ClosedShard& closed : topic.closed) holders.push_back(closed.shard);
  return holders;
}

const ClosedShard* FindClosed(const TopicDefinition& topic, std::string_view shard) {
  const auto found = std::find_if(topic.closed.begin(), topic.closed.end(), [&](const ClosedShard& closed) { return closed.shard == shard; });
  return found == topic.closed.end() ? nullptr : &*found;
}

bool GetsSends(const TopicDefinition& topic, std::string_view shard) {
  return topic.earlier ? std::ranges::count(topic.earlier->shards, shard) > 0 : FindClosed(topic, shard) == nullptr;
}

bool MovesBack(const TopicDefinition& now, const TopicDefinition& wanted) {
  return std::ranges::any_of(wanted.shards, [&now](const std::string& shard) { return FindClosed(now, shard) != nullptr; });
}

bool SpreadsKeysAnew(const TopicDefinition& now, const TopicDefinition& wanted) {
  if (wanted.queues > now.queues) return true;
  if (std::ranges::is_permutation(now.shards, wanted.shards)) return false;
  // Message groups move back only when all that is there has been consumed.
  return wanted.shards.size() != 1 || (!HasMessageGroups(now.type) && MovesBack(now, wanted));
}

std::string HomeOf(const TopicDefinition& topic, uint64_t shard_hash) {
  for (const ClosedShard& closed : topic.closed) {
    if (closed.ends.empty()) return closed.shard;
  }
  return topic.shards.empty() ? "" : topic.shards[shard_hash % topic.shards.size()];
}

std::string Encode(const TopicDefinition& topic) {
  std::string bytes;
  ByteWriter writer(bytes);
  const uint8_t format = FormatOf(topic);
  writer.U8(format);
  writer.String(topic.name);
  writer.U32(topic.topic_id);
  writer.U64(topic.version);
  writer.U8(static_cast<uint8_t>(topic.type));
  writer.U32(static_cast<uint32_t>(topic.queues));
  writer.U8(static_cast<uint8_t>(topic.durability));
  writer.Varint(topic.shards.size());
  for (const std::string& shard : topic.shards) writer.String(shard);
  writer.Time(topic.created);
  writer.Duration(topic.message_ttl);
  writer.Duration(topic.dedup_window);
  Write(topic.quota, writer);
  if (format < 3) return bytes;
  writer.Varint(topic.closed.size());
  for (const ClosedShard& closed : topic.closed) {
    writer.String(closed.shard);
    writer.Varint(closed.ends.size());
    for (const int64_t end : closed.ends) writer.Varint(static_cast<uint64_t>(end));
  }
  if (format < 4) return bytes;
  Write(topic.retention, writer);
  Write(topic.capacity, writer);
  if (format >= 6) writer.U8(topic.deleted ? 1 : 0);
  if (topic.deleted) Write(*topic.deleted, writer);
  if (format < 6) return bytes;
  writer.U8(topic.has_broadcasters ? 1 : 0);
  writer.U8(topic.has_ordered_listeners ? 1 : 0);
  writer.Time(topic.keys_moved);
  Write(topic.earlier, writer);
  writer.U8(topic.numbers_channels ? 1 : 0);
  if (format >= 7) writer.String(topic.fair_key);
  return bytes;
}

absl::StatusOr<TopicDefinition> DecodeTopic(std::string_view bytes) {
  ByteReader reader(bytes);
  const uint8_t format = reader.U8();
  if (format < 1 || format > kTopicFormat) return absl::DataLossError("topic definition: unknown format");
  TopicDefinition topic;
  topic.name = reader.String();
  topic.topic_id = reader.U32();
  topic.version = reader.U64();
  topic.type = ReadEnum(reader, {TopicType::kNormal, TopicType::kFifo, TopicType::kDelay, TopicType::kTransaction,
                                 TopicType::kLite, TopicType::kPriority, TopicType::kMixed});
  topic.queues = static_cast<int32_t>(reader.U32());
  topic.durability = ReadEnum(reader, {log::Durability::kSync, log::Durability::kAsync, log::Durability::kLeaderSync, log::Durability::kLeaderAsync});
  for (size_t left = reader.Count(1); left > 0 && reader.ok(); --left) topic.shards.emplace_back(reader.String());
  topic.created = reader.Time();
  if (format >= 2) {
    topic.message_ttl = reader.Duration();
    topic.dedup_window = reader.Duration();
    topic.quota = ReadQuota(reader);
  }
  for (size_t left = format >= 3 ? reader.Count(2) : 0; left > 0 && reader.ok(); --left) {
    ClosedShard& closed = topic.closed.emplace_back();
    closed.shard = reader.String();
    for (size_t ends = reader.Count(1); ends > 0 && reader.ok(); --ends) {
      closed.ends.push_back(static_cast<int64_t>(reader.Varint()));
      if (closed.ends.back() < 0) reader.Fail();
    }
  }
  if (format >= 4) {
    topic.retention = ReadRetention(reader);
    topic.capacity = ReadCapacity(reader);
  }
  if (format == 5 || (format >= 6 && reader.U8() != 0)) topic.deleted = ReadDeleted(reader);
  if (format >= 6) {
    topic.has_broadcasters = reader.U8() != 0;
    topic.has_ordered_listeners = reader.U8() != 0;
    topic.keys_moved = reader.Time();
    topic.earlier = ReadEarlierPlaces(reader);
    if (topic.earlier && !topic.has_broadcasters) reader.Fail();
    topic.numbers_channels = reader.U8() != 0;
  }
  if (format >= 7) {
    topic.fair_key = reader.String();
    if (topic.fair_key.empty()) reader.Fail();
  }
  if (topic.queues < 0 || QueuesForSends(topic) > topic.queues) reader.Fail();
  if (absl::Status status = reader.Finish("topic definition"); !status.ok()) return status;
  return topic;
}

std::string Encode(const GroupDefinition& group) {
  std::string bytes;
  ByteWriter writer(bytes);
  const uint8_t format = FormatOf(group);
  writer.U8(format);
  writer.String(group.name);
  writer.U64(group.version);
  writer.U8(static_cast<uint8_t>(group.order));
  writer.U8(static_cast<uint8_t>(group.from));
  writer.U32(static_cast<uint32_t>(group.retry.max_attempts));
  writer.Varint(group.retry.delays.size());
  if (group.earliest_was_chosen) {  // a count that is padded with a zero byte is the same number to older versions
    bytes.back() = static_cast<char>(bytes.back() | 0x80);
    writer.U8(0);
  }
  for (absl::Duration delay : group.retry.delays) writer.Duration(delay);
  writer.Time(group.created);
  writer.U8(group.suspended ? 1 : 0);
  writer.U8(static_cast<uint8_t>(group.mode));
  Write(group.quota, writer);
  if (format < 3) return bytes;
  writer.U64(group.id);
  writer.U8(group.deleted ? 1 : 0);
  if (group.deleted) Write(*group.deleted, writer);
  if (format >= 4) writer.U8(static_cast<uint8_t>(group.channels));
  if (format < 5) return bytes;
  writer.U32(group.max_per_key);
  writer.U32(group.max_per_member);
  return bytes;
}

absl::StatusOr<GroupDefinition> DecodeGroup(std::string_view bytes) {
  ByteReader reader(bytes);
  const uint8_t format = reader.U8();
  if (format < 1 || format > kGroupFormat) return absl::DataLossError("group definition: unknown format");
  GroupDefinition group;
  group.name = reader.String();
  group.version = reader.U64();
  group.order = ReadEnum(reader, {DeliveryOrder::kConcurrent, DeliveryOrder::kFifo, DeliveryOrder::kByTopic, DeliveryOrder::kFair});
  group.from = ReadEnum(reader, {StartFrom::kEarliest, StartFrom::kLatest});
  group.retry.max_attempts = static_cast<int32_t>(reader.U32());
  const std::string_view count = reader.rest();
  group.earliest_was_chosen = count.size() >= 2 && (count[0] & 0x80) != 0 && count[1] == 0;
  for (size_t left = reader.Count(1); left > 0 && reader.ok(); --left) group.retry.delays.push_back(reader.Duration());
  group.created = reader.Time();
  if (format >= 2) {
    const uint8_t suspended = reader.U8();
    if (suspended > 1) reader.Fail();
    group.suspended = suspended == 1;
    group.mode = ReadEnum(reader, {ConsumeMode::kClustering, ConsumeMode::kBroadcast});
    group.quota = ReadQuota(reader);
  }
  if (format >= 3) {
    group.id = reader.U64();
    if (ReadEnum<uint8_t>(reader, {0, 1}) == 1) group.deleted = ReadDeleted(reader);
    if (group.id == 0 && (format == 3 || group.deleted)) reader.Fail();
  }
  if (format >= 4) group.channels = ReadEnum(reader, {ChannelMode::kShared, ChannelMode::kExclusive, ChannelMode::kAll});
  if (format >= 5) {
    group.max_per_key = reader.U32();
    group.max_per_member = reader.U32();
  }
  if (std::max<uint8_t>(format, 2) != FormatOf(group)) reader.Fail();
  if (group.retry.max_attempts < 0) reader.Fail();
  if (absl::Status status = reader.Finish("group definition"); !status.ok()) return status;
  return group;
}

absl::Status CheckTopicName(std::string_view name) {
  const bool derived = absl::StartsWith(name, kDeadLetterPrefix) || absl::StartsWith(name, kRetryPrefix);
  const std::string problem = NameProblem(name, derived ? kMaxDerivedTopicName : kMaxTopicName);
  if (!problem.empty()) return errors::IllegalTopic(absl::StrCat("topic name '", Shown(name), "' ", problem));
  if (absl::StartsWith(name, kSystemTopicPrefix) ||
      std::find(kSystemTopics.begin(), kSystemTopics.end(), name) != kSystemTopics.end()) {
    return errors::IllegalTopic(absl::StrCat("topic name '", name, "' is reserved for the system"));
  }
  return absl::OkStatus();
}

absl::Status CheckGroupName(std::string_view name) {
  const std::string problem = NameProblem(name, kMaxGroupName);
  if (!problem.empty()) return errors::IllegalConsumerGroup(absl::StrCat("group name '", Shown(name), "' ", problem));
  if (absl::StartsWith(name, kSystemGroupPrefix)) {
    return errors::IllegalConsumerGroup(absl::StrCat("group name '", name, "' is reserved for the system"));
  }
  return absl::OkStatus();
}

absl::Status CheckChannelName(std::string_view name) {
  const auto allowed = [](char c) { return absl::ascii_isalnum(c) || c == '_' || c == '-'; };
  if (!name.empty() && name.size() <= kMaxChannelName && std::all_of(name.begin(), name.end(), allowed)) return absl::OkStatus();
  return errors::IllegalLiteTopic(absl::StrCat("channel name '", Shown(name), "' must have 1 to ", kMaxChannelName, " characters of a-zA-Z0-9_-"));
}

absl::Status CheckTopic(const TopicDefinition& topic) {
  if (absl::Status status = CheckTopicName(topic.name); !status.ok()) return status;
  if (topic.queues < 1 || topic.queues > kMaxQueues) {
    return errors::BadRequest(
        absl::StrCat("topic '", topic.name, "': ", topic.queues, " queues, 1..", kMaxQueues, " are possible"));
  }
  for (const std::string& shard : topic.shards) {
    if (absl::Status status = CheckShardName(shard); !status.ok()) return status;
  }
  const std::string of = absl::StrCat("topic '", topic.name, "'");
  if (absl::Status status = CheckRange(of, "message TTL", topic.message_ttl, kMinMessageTtl, kMaxMessageTtl); !status.ok()) return status;
  if (absl::Status status = CheckRange(of, "dedup window", topic.dedup_window, kMinDedupWindow, kMaxDedupWindow); !status.ok()) return status;
  if (absl::Status status = CheckRange(of, "retention time", topic.retention.time, kMinRetention, kMaxRetention); !status.ok()) return status;
  if (absl::Status status = CheckRange(of, "time for unconsumed messages", topic.retention.unconsumed, kMinRetention, kMaxRetention); !status.ok()) {
    return status;
  }
  // These limits count by offsets, among which compaction leaves gaps.
  const bool counts = topic.retention.messages > 0 || topic.retention.bytes > 0 || topic.capacity.messages > 0 || topic.capacity.bytes > 0;
  if (topic.retention.latest_of_key && counts) {
    return errors::BadRequest(absl::StrCat(of, " cannot be compacted and have a limit of messages or bytes; set those limits to 0, or limit it by time"));
  }
  if (topic.type == TopicType::kLite) {
    if (topic.name.starts_with('%')) return errors::BadRequest(absl::StrCat(of, " cannot be of type lite, because the server writes into it"));
    if (topic.retention.latest_of_key) return errors::BadRequest(absl::StrCat(of, " is of type lite and cannot be compacted: a key in one channel would replace messages of another"));
    if (topic.retention.unconsumed > absl::ZeroDuration() || topic.capacity.messages > 0 || topic.capacity.bytes > 0) {
      return errors::BadRequest(absl::StrCat(of, " is of type lite, where many channels may never be read. So it can neither keep nor limit unconsumed messages "
                                                 "(--keep-unconsumed, --max-messages, --max-bytes); limit its retention instead"));
    }
  }
  if (absl::Status status = CheckFairKey(of, topic); !status.ok()) return status;
  return CheckQuota(of, topic.quota);
}

absl::Status CheckGroup(const GroupDefinition& group) {
  if (absl::Status status = CheckGroupName(group.name); !status.ok()) return status;
  if (group.retry.max_attempts < 1 || group.retry.max_attempts > kMaxAttempts) {
    return errors::BadRequest(absl::StrCat("group '", group.name, "': ", group.retry.max_attempts, " attempts, 1..",
                                           kMaxAttempts, " are possible"));
  }
  if (group.retry.delays.size() > kMaxRetryDelays) {
    return errors::BadRequest(absl::StrCat("group '", group.name, "': ", group.retry.delays.size(),
                                           " retry delays, at most ", kMaxRetryDelays, " are possible"));
  }
  for (absl::Duration delay : group.retry.delays) {
    if (delay < absl::ZeroDuration() || delay > kMaxRetryDelay) {
      return errors::BadRequest(absl::StrCat("group '", group.name, "': retry delay ", absl::FormatDuration(delay),
                                             ", 0 .. ", absl::FormatDuration(kMaxRetryDelay), " is possible"));
    }
  }
  const std::string of = absl::StrCat("group '", group.name, "'");
  if (absl::Status status = CheckSharingOfWork(of, group); !status.ok()) return status;
  return CheckQuota(of, group.quota);
}

absl::Status CheckStorable(const TopicDefinition& topic, uint32_t format_version) {
  if (topic.fair_key.empty()) return absl::OkStatus();
  return NeedsFinalUpgrade(absl::StrCat("topic '", topic.name, "': --fair-key"), format_version);
}

absl::Status CheckStorable(const GroupDefinition& group, uint32_t format_version) {
  if (FormatOf(group) < 5) return absl::OkStatus();
  return NeedsFinalUpgrade(absl::StrCat("group '", group.name, "': ", group.order == DeliveryOrder::kFair ? "--order fair" : "--max-per-member"), format_version);
}

absl::Status CheckShardName(std::string_view name) {
  const auto allowed = [](char c) { return absl::ascii_isalnum(c) || c == '_' || c == '-' || c == '.'; };
  if (name.empty() || name.size() > kMaxShardName || !std::all_of(name.begin(), name.end(), allowed)) {
    return absl::InvalidArgumentError(absl::StrCat("shard name '", Shown(name), "': 1..", kMaxShardName,
                                                   " characters of a-zA-Z0-9_.- are possible"));
  }
  return absl::OkStatus();
}

std::string DeadLetterTopicOf(std::string_view group) { return absl::StrCat(kDeadLetterPrefix, group); }

}  // namespace fulmar::index
