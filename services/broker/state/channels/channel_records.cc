#include "services/broker/state/channels/channel_records.h"

#include <utility>

#include "services/common/base/status.h"
#include "services/index/store/codec.h"

namespace fulmar::broker {
namespace {

constexpr uint8_t kChannelLayout = 1;
constexpr char kChannelKind = 'z';
constexpr size_t kTopicOfKeyAt = 2, kGroupOfKeyAt = 6, kOwnerOfKeyAt = 14, kNameOfKeyAt = 22;

}  // namespace

std::string EncodeChannelRows(const std::vector<ChannelRow>& rows) {
  std::string body;
  index::ByteWriter writer(body);
  writer.U8(kChannelLayout);
  writer.Varint(rows.size());
  for (const ChannelRow& row : rows) {
    writer.String(row.key);
    writer.String(row.value);
  }
  return body;
}

absl::StatusOr<std::vector<ChannelRow>> DecodeChannelRows(std::string_view body) {
  index::ByteReader reader(body);
  if (reader.U8() != kChannelLayout) reader.Fail();
  std::vector<ChannelRow> rows(reader.Count(kNameOfKeyAt));
  for (ChannelRow& row : rows) {
    row.key = reader.String();
    row.value = reader.String();
    if (!DecodeChannelKey(row.key)) reader.Fail();
  }
  FULMAR_RETURN_IF_ERROR(reader.Finish("rows of channels"));
  return rows;
}

std::string EncodeChannelKey(const ChannelKey& key) {
  std::string bytes{kChannelKind, static_cast<char>(key.kind)};
  bytes.reserve(kNameOfKeyAt + key.channel.size());
  index::AppendBigEndian32(bytes, key.topic_id);
  index::AppendBigEndian64(bytes, key.group_id);
  index::AppendBigEndian64(bytes, key.owner);
  bytes.append(key.channel);
  return bytes;
}

std::optional<ChannelKey> DecodeChannelKey(std::string_view bytes) {
  if (bytes.size() <= kNameOfKeyAt || bytes[0] != kChannelKind) return std::nullopt;
  const auto kind = static_cast<ChannelKey::Kind>(bytes[1]);
  if (kind != ChannelKey::Kind::kCounter && kind != ChannelKey::Kind::kPosition &&
      kind != ChannelKey::Kind::kSubscriber)
    return std::nullopt;
  return ChannelKey{.kind = kind,
                    .topic_id = index::ReadBigEndian32(bytes.substr(kTopicOfKeyAt)),
                    .group_id = index::ReadBigEndian64(bytes.substr(kGroupOfKeyAt)),
                    .owner = index::ReadBigEndian64(bytes.substr(kOwnerOfKeyAt)),
                    .channel = bytes.substr(kNameOfKeyAt)};
}

std::string PrefixOfSubscribers(uint32_t topic_id, uint64_t group_id) {
  return EncodeChannelKey({ChannelKey::Kind::kSubscriber, topic_id, group_id, 0, ""}).substr(0, kOwnerOfKeyAt);
}

std::string KeyOfChannelCounter(index::QueueId queue, std::string_view channel) {
  return EncodeChannelKey({ChannelKey::Kind::kCounter, queue.topic_id, 0, static_cast<uint64_t>(queue.queue), channel});
}

std::string EncodeChannelCounter(ChannelCounter counter) {
  std::string value;
  index::ByteWriter(value).Varints(kChannelLayout, counter.next, counter.copies);
  return value;
}

absl::StatusOr<ChannelCounter> DecodeChannelCounter(std::string_view value) {
  index::ByteReader reader(value);
  if (reader.U8() != kChannelLayout) reader.Fail();
  const auto next = static_cast<int64_t>(reader.Varint());
  const uint64_t copies = reader.Varint();
  if (next < 0 || copies > UINT8_MAX) reader.Fail();
  FULMAR_RETURN_IF_ERROR(reader.Finish("counter of a channel"));
  return ChannelCounter{next, static_cast<uint8_t>(copies)};
}

std::string EncodeSubscribedAt(SubscribedAt at) {
  std::string value;
  index::ByteWriter writer(value);
  writer.U8(kChannelLayout);
  writer.SignedVarint(at.term.value);
  writer.Varint(at.serials);
  return value;
}

SubscribedAt DecodeSubscribedAt(std::string_view value) {
  index::ByteReader reader(value);
  reader.U8();
  if (reader.rest().empty()) return {};
  return {.term = {reader.SignedVarint()}, .serials = reader.Varint()};
}

std::string EncodeStoredPosition(const StoredPosition& stored) {
  constexpr size_t kUsualBytes = 95;
  std::string bytes;
  bytes.reserve(kUsualBytes);
  index::ByteWriter writer(bytes);
  writer.U8(kChannelLayout);
  writer.SignedVarint(stored.position.next);
  writer.SignedVarint(stored.position.move_to.value_or(-1));
  writer.SignedVarint(stored.queue_end);
  writer.U64(stored.life);
  writer.U64(stored.version);
  writer.SignedVarint(stored.term.value);
  writer.Varint(stored.serials);
  if (stored.position.flights.empty()) return bytes;
  index::QueueProgress flights;
  flights.in_flight = stored.position.flights;
  flights.counts.emplace();  // Some flags of flights are stored only beside counts.
  writer.String(index::Encode(flights));
  return bytes;
}

absl::StatusOr<StoredPosition> DecodeStoredPosition(std::string_view bytes) {
  index::ByteReader reader(bytes);
  if (reader.U8() != kChannelLayout) reader.Fail();
  StoredPosition stored;
  stored.position.next = reader.SignedVarint();
  if (const int64_t move_to = reader.SignedVarint(); move_to >= 0) stored.position.move_to = move_to;
  stored.queue_end = reader.SignedVarint();
  stored.life = reader.U64();
  stored.version = reader.U64();
  stored.term.value = reader.SignedVarint();
  stored.serials = reader.Varint();
  if (!reader.rest().empty()) {
    FULMAR_ASSIGN_OR_RETURN(index::QueueProgress flights, index::DecodeProgress(reader.String()));
    stored.position.flights = std::move(flights.in_flight);
  }
  FULMAR_RETURN_IF_ERROR(reader.Finish("position in a channel"));
  return stored;
}

}  // namespace fulmar::broker
