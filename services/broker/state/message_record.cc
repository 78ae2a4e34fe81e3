#include "services/broker/state/message_record.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/state/message_parts.h"
#include "sodium/crypto_shorthash.h"

namespace fulmar::broker {
namespace {

static_assert(std::endian::native == std::endian::little, "records are little-endian; add byte swaps for this machine");

using record_layout::Load;

constexpr uint8_t kRecordVersion = 1;

// Where things lie; see the drawing in the header.
using record_layout::kTopicIdAt, record_layout::kQueueAt, record_layout::kOffsetAt, record_layout::kStoreTimeAt;
constexpr size_t kTypeAt = 1, kFlagsAt = 2, kTagHashAt = 12, kBornTimeAt = 32;
constexpr size_t kSizesAt = record_layout::kLengthsAt;
constexpr size_t kParts = 7;
constexpr uint16_t kHasDedupKey = 1, kHasGroup = 2, kHasSender = 4, kHasNumber = 8, kHasUser = 16, kHasKeyHash = 32;
constexpr size_t kMessageHeaderBytes = kSizesAt + kParts * sizeof(uint32_t);

template <class T>
void Store(char* bytes, size_t at, T value) {
  std::memcpy(bytes + at, &value, sizeof value);
}

void AddFlag(std::string& record, uint16_t flag) {
  Store<uint16_t>(record.data(), kFlagsAt, static_cast<uint16_t>(Load<uint16_t>(record, kFlagsAt) | flag));
}

template <class View>
auto PartsOf(View& message) {
  return std::array{&message.message_id, &message.tag, &message.system, &message.user, &message.body, &message.origin_topic, &message.origin_id};
}

// Out of line, so that the texts cost a valid record nothing.
template <class... Words>
[[gnu::cold, gnu::noinline]] absl::StatusOr<MessageView> BadMessageRecord(Words... words) {
  return absl::DataLossError(absl::StrCat("message record ", words...));
}

}  // namespace

absl::StatusOr<MessageView> ParseMessageRecord(std::string_view record) {
  if (record.size() < kMessageHeaderBytes) return BadMessageRecord("of ", record.size(), " bytes is shorter than its header of ", kMessageHeaderBytes);
  if (const auto version = Load<uint8_t>(record, 0); version != kRecordVersion)
    return BadMessageRecord("has version ", version, ", this program knows ", kRecordVersion);

  const auto size_of = [record](size_t part) -> size_t { return Load<uint32_t>(record, kSizesAt + part * sizeof(uint32_t)); };
  size_t at = kMessageHeaderBytes;
#pragma GCC unroll 7
  for (size_t part = 0; part < kParts; ++part) at += size_of(part);
  if (at > record.size()) return BadMessageRecord("of ", record.size(), " bytes has parts of ", at, " bytes");
  const auto flags = Load<uint16_t>(record, kFlagsAt);
  if ((flags & ~(kHasDedupKey | kHasGroup | kHasSender | kHasNumber | kHasUser | kHasKeyHash)) != 0) return BadMessageRecord("has flags ", flags, ", which this program does not know");
  uint64_t group_hash = 0, sender = 0, sending_user = 0, key_hash = 0;
  std::string_view dedup_key;
  if ((flags & kHasGroup) != 0) {
    if (record.size() - at < sizeof group_hash) return BadMessageRecord("of ", record.size(), " bytes lacks its message group");
    group_hash = Load<uint64_t>(record, at);
    if (group_hash == 0) return BadMessageRecord("has a message group without a hash");
    at += sizeof group_hash;
  }
  if ((flags & kHasSender) != 0) {
    if (record.size() - at < sizeof sender) return BadMessageRecord("of ", record.size(), " bytes lacks its sender");
    sender = Load<uint64_t>(record, at);
    if (sender == 0) return BadMessageRecord("has a sender without a hash");
    at += sizeof sender;
  }
  if ((flags & kHasUser) != 0) {
    if (record.size() - at < sizeof sending_user) return BadMessageRecord("of ", record.size(), " bytes lacks its user");
    sending_user = Load<uint64_t>(record, at);
    if (sending_user == 0) return BadMessageRecord("has a user without a hash");
    at += sizeof sending_user;
  }
  if ((flags & kHasDedupKey) != 0) {
    if (record.size() - at < kDedupKeyBytes) return BadMessageRecord("of ", record.size(), " bytes lacks its dedup key");
    dedup_key = record.substr(at, kDedupKeyBytes);
    at += kDedupKeyBytes;
  }
  if ((flags & kHasKeyHash) != 0) {
    if (record.size() - at < kKeyHashBytes) return BadMessageRecord("of ", record.size(), " bytes lacks its fair key");
    key_hash = Load<uint64_t>(record, at);
    if (key_hash == 0) return BadMessageRecord("has a fair key without a hash");
    at += kKeyHashBytes;
  }
  int64_t number = kNoNumber;
  if ((flags & kHasNumber) != 0) {
    if (record.size() - at < kChannelNumberBytes) return BadMessageRecord("of ", record.size(), " bytes lacks its number");
    number = Load<int64_t>(record, at);
    if (number < 0) return BadMessageRecord("has the impossible number ", number);
    at += kChannelNumberBytes;
  }
  if (at != record.size()) return BadMessageRecord("of ", record.size(), " bytes has parts of ", at, " bytes");

  const char* next = record.data() + kMessageHeaderBytes;
  const auto take = [&](size_t part) { return std::string_view(std::exchange(next, next + size_of(part)), size_of(part)); };
  // All fields at once, so that the compiler need not clear the view first.
  return MessageView{.type = Load<uint8_t>(record, kTypeAt),
                     .topic_id = Load<uint32_t>(record, kTopicIdAt),
                     .queue = Load<int32_t>(record, kQueueAt),
                     .tag_hash = Load<uint32_t>(record, kTagHashAt),
                     .offset = Load<int64_t>(record, kOffsetAt),
                     .store_time_ms = Load<int64_t>(record, kStoreTimeAt),
                     .born_time_ms = Load<int64_t>(record, kBornTimeAt),
                     .message_id = take(0),
                     .tag = take(1),
                     .system = take(2),
                     .user = take(3),
                     .body = take(4),
                     .origin_topic = take(5),
                     .origin_id = take(6),
                     .dedup_key = dedup_key,
                     .group_hash = group_hash,
                     .sender = sender,
                     .sending_user = sending_user,
                     .key_hash = key_hash,
                     .number = number};
}

void AppendMessageRecord(const MessageView& message, std::string& out) {
  size_t bytes = kMessageHeaderBytes;
#pragma GCC unroll 7
  for (const std::string_view* part : PartsOf(message)) bytes += part->size();
  if (message.group_hash != 0) bytes += sizeof message.group_hash;
  out.resize(out.size() + bytes);

  char* const record = out.data() + out.size() - bytes;
  Store<uint8_t>(record, 0, kRecordVersion);
  Store<uint8_t>(record, kTypeAt, message.type);
  Store<uint32_t>(record, kTagHashAt, message.tag_hash);
  Store<int64_t>(record, kBornTimeAt, message.born_time_ms);
  PlaceMessage(record, message.topic_id, message.queue, message.offset, message.store_time_ms);
  char* end = record + kMessageHeaderBytes;
  size_t size_at = kSizesAt;
#pragma GCC unroll 7
  for (const std::string_view* part : PartsOf(message)) {
    Store<uint32_t>(record, size_at, static_cast<uint32_t>(part->size()));
    size_at += sizeof(uint32_t);
    end = std::copy(part->begin(), part->end(), end);
  }
  if (message.group_hash != 0) {
    Store<uint16_t>(record, kFlagsAt, kHasGroup);
    Store<uint64_t>(end, 0, message.group_hash);
  }
}

std::string EncodeMessageRecord(const MessageView& message) {
  std::string record;
  AppendMessageRecord(message, record);
  return record;
}

size_t SystemOffsetOf(const MessageView& message) { return kMessageHeaderBytes + message.message_id.size() + message.tag.size(); }

void CopyWithBody(std::string_view record, std::string_view body, char* out) {
  constexpr size_t kBodySizeAt = kSizesAt + 4 * sizeof(uint32_t);
  size_t body_at = kMessageHeaderBytes;
#pragma GCC unroll 4
  for (size_t size_at = kSizesAt; size_at < kBodySizeAt; size_at += sizeof(uint32_t)) body_at += Load<uint32_t>(record, size_at);
  record.copy(out, body_at);
  body.copy(out + body_at, body.size());
  record.copy(out + body_at + body.size(), record.size() - body_at, body_at);
  Store<uint32_t>(out, kBodySizeAt, static_cast<uint32_t>(body.size()));
}

void PlaceMessage(char* record, uint32_t topic_id, int32_t queue, int64_t offset, int64_t store_time_ms) {
  Store<uint32_t>(record, kTopicIdAt, topic_id);
  Store<int32_t>(record, kQueueAt, queue);
  Store<int64_t>(record, kOffsetAt, offset);
  Store<int64_t>(record, kStoreTimeAt, store_time_ms);
}

void PlaceMessage(std::string& record, uint32_t topic_id, int32_t queue, int64_t offset, int64_t store_time_ms) {
  PlaceMessage(record.data(), topic_id, queue, offset, store_time_ms);
}

void AddSender(std::string& record, uint64_t sender) {
  AddFlag(record, kHasSender);
  record.append(reinterpret_cast<const char*>(&sender), sizeof sender);
}

void AddSendingUser(std::string& record, uint64_t user) {
  AddFlag(record, kHasUser);
  record.append(reinterpret_cast<const char*>(&user), sizeof user);
}

void AddDedupKey(std::string& record, std::string_view key) {
  record.resize(record.size() + kDedupKeyBytes);
  AddDedupKey(record.data(), record.size() - kDedupKeyBytes, key);
}

void AddDedupKey(char* record, size_t bytes, std::string_view key) {
  Store<uint16_t>(record, kFlagsAt, static_cast<uint16_t>(Load<uint16_t>({record, bytes}, kFlagsAt) | kHasDedupKey));
  key.copy(record + bytes, kDedupKeyBytes);
}

void AddKeyHash(char* record, size_t bytes, uint64_t hash) {
  Store<uint16_t>(record, kFlagsAt, static_cast<uint16_t>(Load<uint16_t>({record, bytes}, kFlagsAt) | kHasKeyHash));
  Store<uint64_t>(record, bytes, hash);
}

void AddNumber(std::string& record, int64_t number) {
  record.resize(record.size() + kChannelNumberBytes);
  AddNumber(record.data(), record.size() - kChannelNumberBytes, number);
}

void AddNumber(char* record, size_t bytes, int64_t number) {
  Store<uint16_t>(record, kFlagsAt, static_cast<uint16_t>(Load<uint16_t>({record, bytes}, kFlagsAt) | kHasNumber));
  Store<int64_t>(record, bytes, number);
}

int64_t NumberOfRecord(std::string_view record) {
  return (Load<uint16_t>(record, kFlagsAt) & kHasNumber) == 0 ? kNoNumber : Load<int64_t>(record, record.size() - kChannelNumberBytes);
}

// SipHash-2-4 with a fixed key. The value decides in which queue a group lies: it can never change.
uint64_t MessageGroupHash(std::string_view message_group) {
  if (message_group.empty()) return 0;
  static constexpr unsigned char kKey[crypto_shorthash_KEYBYTES] = {'f', 'u', 'l', 'm', 'a', 'r'};
  uint64_t hash = 0;
  static_assert(sizeof hash == crypto_shorthash_BYTES);
  crypto_shorthash(reinterpret_cast<unsigned char*>(&hash), reinterpret_cast<const unsigned char*>(message_group.data()),
                   message_group.size(), kKey);
  return hash == 0 ? 1 : hash;
}

uint64_t ClientHash(std::string_view client_id) { return MessageGroupHash(client_id); }

// FNV-1a. The value is stored in every record and index entry: it can never change.
uint32_t TagHash(std::string_view tag) {
  if (tag.empty()) return 0;
  uint32_t hash = 2166136261u;
  for (const char c : tag) hash = (hash ^ static_cast<uint8_t>(c)) * 16777619u;
  return hash == 0 ? 1 : hash;
}

}  // namespace fulmar::broker
