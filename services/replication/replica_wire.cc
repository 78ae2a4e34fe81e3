#include "services/replication/replica_wire.h"

#include <string>
#include <utility>

#include "services/common/encoding/history_bytes.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"

namespace fulmar::replication {
namespace {

using common::OutBytes;
using common::SharedBytes;
using wire::WireType;

// Version 0.4.0 converts a copy of its index to the first format, unless the taker names a newer one.
constexpr int64_t kStoreFormatForRelease040 = 3;

// Of EntryPayload, but for the bytes themselves.
std::string PayloadHead(const log::ReplicaPayload& payload) {
  std::string head;
  wire::Writer write(head);
  write.NumberIfSet(1, payload.index.value);
  write.NumberIfSet(2, payload.term.value);
  write.NumberIfSet(3, payload.position.value);
  if (payload.checksum.has_value()) write.Number(5, *payload.checksum);
  if (!payload.bytes.empty()) write.Head(4, payload.bytes.size());
  return head;
}

// Of StoreChunk, but for the rows themselves.
std::string ChunkHead(const log::StoreChunk& chunk) {
  std::string head;
  wire::Writer write(head);
  write.NumberIfSet(1, static_cast<int64_t>(chunk.copy));
  write.NumberIfSet(2, static_cast<int64_t>(chunk.number));
  write.NumberIfSet(3, static_cast<int64_t>(chunk.asked_by));
  write.NumberIfSet(4, chunk.applied.value);
  write.NumberIfSet(5, chunk.last ? 1 : 0);
  write.NumberIfSet(6, chunk.checksum);
  write.NumberIfSet(8, chunk.far_segments ? 1 : 0);
  write.NumberIfSet(9, chunk.frames_from.value);
  write.NumberIfSet(10, chunk.frames_at.value);
  if (!chunk.rows.empty()) write.Head(7, chunk.rows.size());
  return head;
}

std::string Bytes(const log::DiskReport& disk) {
  std::string bytes;
  wire::Writer write(bytes);
  write.NumberIfSet(1, static_cast<int64_t>(disk.replica));
  write.NumberIfSet(2, static_cast<int64_t>(disk.free_bytes));
  write.NumberIfSet(3, disk.full ? 1 : 0);
  return bytes;
}

std::string Bytes(const log::Vitals& vitals) {
  std::string bytes;
  wire::Writer write(bytes);
  write.NumberIfSet(1, static_cast<int64_t>(vitals.replica));
  write.NumberIfSet(2, absl::ToInt64Microseconds(vitals.write_time));
  write.NumberIfSet(3, vitals.writes_slowly ? 1 : 0);
  write.NumberIfSet(4, absl::ToInt64Microseconds(vitals.unreached));
  write.NumberIfSet(5, vitals.damaged ? 1 : 0);
  write.NumberIfSet(6, vitals.wrong_clock ? 1 : 0);
  write.NumberIfSet(7, vitals.is_short ? 1 : 0);
  return bytes;
}

template <class Id>
void Number(const wire::Reader& in, Id& out) {
  if (in.Is(WireType::kVarint)) out.value = static_cast<int64_t>(in.varint());
}
void Number(const wire::Reader& in, uint64_t& out) {
  if (in.Is(WireType::kVarint)) out = in.varint();
}
void Bytes(const wire::Reader& in, const SharedBytes& all, SharedBytes& out) {
  if (in.Is(WireType::kBytes)) out = all.Sub(static_cast<size_t>(in.bytes().data() - all.view().data()), in.bytes().size());
}

bool DecodePayload(std::string_view bytes, const SharedBytes& all, log::ReplicaPayload& out) {
  wire::Reader in(bytes);
  while (in.Next()) {
    switch (in.field()) {
      case 1: Number(in, out.index); break;
      case 2: Number(in, out.term); break;
      case 3: Number(in, out.position); break;
      case 4: Bytes(in, all, out.bytes); break;
      case 5:
        if (in.Is(WireType::kVarint)) out.checksum = static_cast<uint32_t>(in.varint());
        break;
      default: break;
    }
  }
  return in.ok();
}

bool DecodeDisk(std::string_view bytes, log::DiskReport& out) {
  wire::Reader in(bytes);
  while (in.Next()) {
    switch (in.field()) {
      case 1: Number(in, out.replica); break;
      case 2: Number(in, out.free_bytes); break;
      case 3:
        if (in.Is(WireType::kVarint)) out.full = in.varint() != 0;
        break;
      default: break;
    }
  }
  return in.ok();
}

bool DecodeVitals(std::string_view bytes, log::Vitals& out) {
  wire::Reader in(bytes);
  while (in.Next()) {
    if (!in.Is(WireType::kVarint)) continue;
    switch (in.field()) {
      case 1: out.replica = in.varint(); break;
      case 2: out.write_time = absl::Microseconds(static_cast<int64_t>(in.varint())); break;
      case 3: out.writes_slowly = in.varint() != 0; break;
      case 4: out.unreached = absl::Microseconds(static_cast<int64_t>(in.varint())); break;
      case 5: out.damaged = in.varint() != 0; break;
      case 6: out.wrong_clock = in.varint() != 0; break;
      case 7: out.is_short = in.varint() != 0; break;
      default: break;
    }
  }
  return in.ok();
}

bool DecodeChunk(std::string_view bytes, const SharedBytes& all, log::StoreChunk& out) {
  wire::Reader in(bytes);
  while (in.Next()) {
    switch (in.field()) {
      case 1: Number(in, out.copy); break;
      case 2: Number(in, out.number); break;
      case 3: Number(in, out.asked_by); break;
      case 4: Number(in, out.applied); break;
      case 5:
        if (in.Is(WireType::kVarint)) out.last = in.varint() != 0;
        break;
      case 6:
        if (in.Is(WireType::kVarint)) out.checksum = static_cast<uint32_t>(in.varint());
        break;
      case 7: Bytes(in, all, out.rows); break;
      case 8:
        if (in.Is(WireType::kVarint)) out.far_segments = in.varint() != 0;
        break;
      case 9: Number(in, out.frames_from); break;
      case 10: Number(in, out.frames_at); break;
      default: break;
    }
  }
  return in.ok();
}

// What comes before a part's own bytes closes the piece that has the ones before.
void AddPart(std::vector<OutBytes>& parts, uint32_t field, const std::string& head, SharedBytes bytes) {
  OutBytes& part = parts.back().body.empty() ? parts.back() : parts.emplace_back();
  wire::Writer(part.head).Head(field, head.size() + bytes.size());
  part.head += head;
  part.body = std::move(bytes);
}

}  // namespace

std::vector<OutBytes> EncodeReplicaMessage(const Sender& from, log::ReplicaMessage message) {
  std::vector<OutBytes> parts(1);
  parts.reserve(1 + message.payloads.size());
  constexpr size_t kUsualHeadBytes = 192;
  parts[0].head.reserve(kUsualHeadBytes + message.raft.size());
  wire::Writer write(parts[0].head);
  write.BytesIfSet(1, from.shard);
  write.NumberIfSet(2, static_cast<int64_t>(from.id));
  write.NumberIfSet(3, static_cast<int64_t>(message.to));
  write.BytesIfSet(4, message.raft);
  write.NumberIfSet(5, message.log_begin.value);
  write.NumberIfSet(6, message.log_begin_since.value);
  write.NumberIfSet(9, static_cast<int64_t>(from.log));
  if (message.disk.replica != 0) write.BytesIfSet(10, Bytes(message.disk));
  write.Number(11, kStoreFormatForRelease040);
  write.NumberIfSet(13, message.offered_with_far.value);
  WriteHistory(14, message.standing.history, write);
  write.NumberIfSet(15, static_cast<int64_t>(message.standing.folder));
  write.NumberIfSet(16, message.standing.members_index.value);
  write.NumberIfSet(17, static_cast<int64_t>(message.standing.folder_of_receiver));
  write.NumberIfSet(20, from.newest_format_version);
  if (message.vitals.replica != 0) write.BytesIfSet(21, Bytes(message.vitals));
  for (log::ReplicaPayload& payload : message.payloads) {
    const std::string head = PayloadHead(payload);
    AddPart(parts, 7, head, std::move(payload.bytes));
  }
  if (const std::string head = ChunkHead(message.store_chunk); !head.empty()) AddPart(parts, 8, head, std::move(message.store_chunk.rows));
  return parts;
}

bool DecodeReplicaMessage(const SharedBytes& bytes, Sender& from, log::ReplicaMessage& message) {
  wire::Reader in(bytes.view());
  while (in.Next()) {
    switch (in.field()) {
      case 1:
        if (!in.Is(WireType::kBytes)) break;
        if (!wire::IsUtf8(in.bytes())) return false;
        from.shard = in.bytes();
        break;
      case 2: Number(in, from.id); break;
      case 3: Number(in, message.to); break;
      case 4:
        if (in.Is(WireType::kBytes)) message.raft = in.bytes();
        break;
      case 5: Number(in, message.log_begin); break;
      case 6: Number(in, message.log_begin_since); break;
      case 7:
        if (in.Is(WireType::kBytes) && !DecodePayload(in.bytes(), bytes, message.payloads.emplace_back())) return false;
        break;
      case 8:
        if (in.Is(WireType::kBytes) && !DecodeChunk(in.bytes(), bytes, message.store_chunk)) return false;
        break;
      case 9: Number(in, from.log); break;
      case 10:
        if (in.Is(WireType::kBytes) && !DecodeDisk(in.bytes(), message.disk)) return false;
        break;
      case 13: Number(in, message.offered_with_far); break;
      case 14:
        if (in.Is(WireType::kBytes) && !ParseHistory(in.bytes(), message.standing.history)) return false;
        break;
      case 15: Number(in, message.standing.folder); break;
      case 16: Number(in, message.standing.members_index); break;
      case 17: Number(in, message.standing.folder_of_receiver); break;
      case 20:
        if (in.Is(WireType::kVarint)) from.newest_format_version = static_cast<uint32_t>(in.varint());
        break;
      case 21:
        if (in.Is(WireType::kBytes) && !DecodeVitals(in.bytes(), message.vitals)) return false;
        break;
      default: break;
    }
  }
  return in.ok();
}

}  // namespace fulmar::replication
