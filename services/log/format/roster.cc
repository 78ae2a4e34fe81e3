#include "services/log/format/roster.h"

#include "services/common/encoding/history_bytes.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"

namespace fulmar::log {
namespace {

constexpr uint32_t kRosterHistory = 1, kRosterMember = 2, kRosterRetired = 3;
constexpr uint32_t kMemberId = 1, kMemberFolder = 2;

bool ParseMember(std::string_view bytes, Roster& roster) {
  uint64_t id = 0, folder = 0;
  wire::Reader in(bytes);
  while (in.Next()) {
    if (in.field() == kMemberId && in.Is(wire::WireType::kVarint)) id = in.varint();
    if (in.field() == kMemberFolder && in.Is(wire::WireType::kVarint)) folder = in.varint();
  }
  roster.folders[id] = folder;
  return in.ok() && id != 0 && folder != 0;
}

}  // namespace

std::string EncodeRoster(const Roster& roster) {
  std::string bytes;
  wire::Writer out(bytes);
  WriteHistory(kRosterHistory, roster.history, out);
  for (const auto& member : roster.folders) {
    out.Message(kRosterMember, [&] {
      out.Number(kMemberId, static_cast<int64_t>(member.first));
      out.Number(kMemberFolder, static_cast<int64_t>(member.second));
    });
  }
  for (const uint64_t id : roster.retired) out.Number(kRosterRetired, static_cast<int64_t>(id));
  return bytes;
}

std::optional<Roster> ParseRoster(std::string_view bytes) {
  if (bytes.size() > kMaxRosterBytes) return std::nullopt;
  Roster roster;
  wire::Reader in(bytes);
  while (in.Next()) {
    if (in.field() == kRosterHistory && in.Is(wire::WireType::kBytes) && !ParseHistory(in.bytes(), roster.history))
      return std::nullopt;
    if (in.field() == kRosterRetired && in.Is(wire::WireType::kVarint)) roster.retired.insert(in.varint());
    if (in.field() == kRosterMember && in.Is(wire::WireType::kBytes) && !ParseMember(in.bytes(), roster))
      return std::nullopt;
  }
  return in.ok() ? std::optional(roster) : std::nullopt;
}

}  // namespace fulmar::log
