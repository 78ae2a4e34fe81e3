#include "services/index/sighting.h"

#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"

namespace fulmar::index {
namespace {

enum SightingField : uint32_t { kSeenShard = 1, kSeenLog, kSeenLeadership, kSeenTerm, kSeenPosition, kSeenIn };

}  // namespace

std::string Encode(const Sighting& sighting) {
  std::string bytes;
  wire::Writer out(bytes);
  out.BytesIfSet(kSeenShard, sighting.shard);
  out.NumberIfSet(kSeenLog, static_cast<int64_t>(sighting.log));
  out.NumberIfSet(kSeenLeadership, static_cast<int64_t>(sighting.leadership));
  out.NumberIfSet(kSeenTerm, sighting.term.value);
  out.NumberIfSet(kSeenPosition, sighting.position.value);
  out.NumberIfSet(kSeenIn, sighting.noted_in.value);
  return bytes;
}

absl::StatusOr<Sighting> DecodeSighting(std::string_view bytes) {
  Sighting sighting;
  wire::Reader in(bytes);
  while (in.Next()) {
    if (in.field() == kSeenShard && in.Is(wire::WireType::kBytes)) sighting.shard = in.bytes();
    if (!in.Is(wire::WireType::kVarint)) continue;
    if (in.field() == kSeenLog) sighting.log = in.varint();
    if (in.field() == kSeenLeadership) sighting.leadership = in.varint();
    if (in.field() == kSeenTerm) sighting.term = {static_cast<int64_t>(in.varint())};
    if (in.field() == kSeenPosition) sighting.position = {static_cast<int64_t>(in.varint())};
    if (in.field() == kSeenIn) sighting.noted_in = {static_cast<int64_t>(in.varint())};
  }
  if (!in.ok() || sighting.term.value < 0 || sighting.noted_in.value < 0)
    return absl::DataLossError("sighting of a log: its fields are damaged");
  return sighting;
}

}  // namespace fulmar::index
