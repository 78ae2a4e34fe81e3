#include "services/index/drains.h"

#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"
#include "services/index/definitions.h"

namespace fulmar::index {
namespace {

constexpr uint32_t kDrainsMark = 1;
enum DrainMarkField : uint32_t { kMarkShard = 1, kMarkDrained, kMarkVersion };

bool AddMark(std::string_view bytes, Drains& drains) {
  std::string shard;
  DrainMark mark;
  wire::Reader in(bytes);
  while (in.Next()) {
    if (in.field() == kMarkShard && in.Is(wire::WireType::kBytes)) shard = in.bytes();
    if (in.field() == kMarkDrained && in.Is(wire::WireType::kVarint)) mark.drained = in.varint() != 0;
    if (in.field() == kMarkVersion && in.Is(wire::WireType::kVarint)) mark.version = in.varint();
  }
  drains[shard] = mark;
  return in.ok();
}

}  // namespace

void TakeNewer(const Drains& given, Drains& own) {
  for (const auto& [shard, mark] : given) {
    if (!CheckShardName(shard).ok() || mark.version == 0 || mark.version >= INT64_MAX / 2) continue;
    if (DrainMark& known = own[shard]; known.version < mark.version) known = mark;
  }
}

std::string Encode(const Drains& drains) {
  std::string bytes;
  wire::Writer out(bytes);
  for (const auto& one : drains) {
    out.Message(kDrainsMark, [&] {
      out.Bytes(kMarkShard, one.first);
      out.NumberIfSet(kMarkDrained, one.second.drained ? 1 : 0);
      out.Number(kMarkVersion, static_cast<int64_t>(one.second.version));
    });
  }
  return bytes;
}

absl::StatusOr<Drains> DecodeDrains(std::string_view bytes) {
  Drains drains;
  wire::Reader in(bytes);
  bool is_whole = true;
  while (is_whole && in.Next()) {
    if (in.field() == kDrainsMark && in.Is(wire::WireType::kBytes)) is_whole = AddMark(in.bytes(), drains);
  }
  if (!is_whole || !in.ok()) return absl::DataLossError("drains of the shards: their fields are damaged");
  return drains;
}

}  // namespace fulmar::index
