#include "services/index/sighting.h"

#include <algorithm>

#include "services/common/encoding/history_bytes.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"

namespace fulmar::index {
namespace {

enum SightingField : uint32_t {
  kSeenShard = 1,
  kSeenLog,
  kSeenLeadership,
  kSeenTerm,
  kSeenPosition,
  kSeenIn,
  kSeenHistory,
  kSeenReplaced
};

constexpr size_t kMostReplaced = 16;

}  // namespace

// A log that has started empty replaces nothing, so the real one may come back.
void Sighting::See(const Epoch& now) {
  if (history.id != 0 && history.id != now.history.id && (IsRestored(now) || HasReplaced(now.history))) {
    if (replaced.size() >= kMostReplaced) replaced.erase(replaced.begin());
    replaced.push_back(history.id);
  }
  std::erase(replaced, now.history.id);
  history = now.history;
  term = now.term;
}

bool Sighting::HasReplaced(const History& other) const {
  return IsParentOf(other, history) || std::ranges::count(replaced, other.id) > 0;
}

std::string Encode(const Sighting& sighting) {
  std::string bytes;
  wire::Writer out(bytes);
  out.BytesIfSet(kSeenShard, sighting.shard);
  out.NumberIfSet(kSeenLog, static_cast<int64_t>(sighting.log));
  out.NumberIfSet(kSeenLeadership, static_cast<int64_t>(sighting.leadership));
  out.NumberIfSet(kSeenTerm, sighting.term.value);
  out.NumberIfSet(kSeenPosition, sighting.position.value);
  out.NumberIfSet(kSeenIn, sighting.noted_in.value);
  WriteHistory(kSeenHistory, sighting.history, out);
  for (const uint64_t id : sighting.replaced) out.Number(kSeenReplaced, static_cast<int64_t>(id));
  return bytes;
}

absl::StatusOr<Sighting> DecodeSighting(std::string_view bytes) {
  Sighting sighting;
  wire::Reader in(bytes);
  bool is_whole = true;
  while (in.Next()) {
    if (in.field() == kSeenHistory && in.Is(wire::WireType::kBytes))
      is_whole &= ParseHistory(in.bytes(), sighting.history);
    if (in.field() == kSeenShard && in.Is(wire::WireType::kBytes)) sighting.shard = in.bytes();
    if (!in.Is(wire::WireType::kVarint)) continue;
    if (in.field() == kSeenReplaced && in.varint() != 0) sighting.replaced.push_back(in.varint());
    if (in.field() == kSeenLog) sighting.log = in.varint();
    if (in.field() == kSeenLeadership) sighting.leadership = in.varint();
    if (in.field() == kSeenTerm) sighting.term = {static_cast<int64_t>(in.varint())};
    if (in.field() == kSeenPosition) sighting.position = {static_cast<int64_t>(in.varint())};
    if (in.field() == kSeenIn) sighting.noted_in = {static_cast<int64_t>(in.varint())};
  }
  if (!in.ok() || !is_whole || sighting.term.value < 0 || sighting.noted_in.value < 0)
    return absl::DataLossError("sighting of a log: its fields are damaged");
  return sighting;
}

}  // namespace fulmar::index
