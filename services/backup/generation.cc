#include "services/backup/generation.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "services/backup/json_members.h"
#include "services/common/base/status.h"
#include "services/common/encoding/crc32c.h"

namespace fulmar::backup {
namespace {

constexpr int64_t kManifestFormat = 1;

// The first member of a manifest. It has a fixed length and covers all bytes after it.
std::string ChecksumMember(std::string_view rest) {
  return absl::StrCat(R"({"crc32c":")", absl::Hex(common::Crc32c(rest), absl::kZeroPad8), R"(",)");
}

std::string ManifestName(int64_t generation) { return absl::StrCat(absl::Dec(generation, absl::kZeroPad10), ".json"); }

nlohmann::json CursorToJson(const log::LogCursor& cursor) {
  return {{"position", cursor.position.value},
          {"entry", cursor.next_index.value - 1},
          {"term", cursor.term.value},
          {"time_ms", cursor.time_ms}};
}

log::LogCursor CursorFromJson(const nlohmann::json& in) {
  return {.position = {NumberOf(in, "position")},
          .next_index = {std::min(NumberOf(in, "entry"), INT64_MAX - 1) + 1},
          .term = {NumberOf(in, "term")},
          .time_ms = NumberOf(in, "time_ms")};
}

// The ids are texts, because most readers of JSON would round such numbers.
nlohmann::json HistoryToJson(const History& history) {
  const auto text = [](uint64_t id) { return absl::StrCat(absl::Hex(id, absl::kZeroPad16)); };
  return {{"cluster", text(history.cluster)},
          {"id", text(history.id)},
          {"parent", text(history.parent)},
          {"first_term", history.first_term.value}};
}

History HistoryFromJson(const nlohmann::json& in) {
  const auto id_of = [&in](const char* key) {
    uint64_t id = 0;
    return absl::SimpleHexAtoi(TextOf(in, key), &id) ? id : 0;
  };
  return {.cluster = id_of("cluster"),
          .id = id_of("id"),
          .parent = id_of("parent"),
          .first_term = {std::max<int64_t>(NumberOf(in, "first_term"), 0)}};
}

nlohmann::json CopyToJson(const LogCopy& copy) {
  nlohmann::json pieces = nlohmann::json::array();
  for (const Piece& piece : copy.pieces) {
    pieces.push_back(CursorToJson(piece.end));
    pieces.back()["file"] = piece.name.Text();
  }
  nlohmann::json out = {{"shard", copy.shard},
                        {"time_ms", absl::ToUnixMillis(copy.time)},
                        {"first", CursorToJson(copy.first)},
                        {"missing", copy.missing},
                        {"unchecked", copy.unchecked},
                        {"pieces", std::move(pieces)}};
  if (copy.committed) out["committed"] = CursorToJson(*copy.committed);
  if (!copy.drained_shards.empty()) out["drained_shards"] = copy.drained_shards;
  if (copy.history != History()) out["history"] = HistoryToJson(copy.history);
  if (!copy.members.empty()) out["members"] = copy.members;
  if (!copy.forgotten.empty()) out["forgotten"] = copy.forgotten;
  if (!copy.addresses.empty()) out["addresses"] = copy.addresses;
  for (const auto& [replica, marks] : copy.places) out["places"][absl::StrCat(replica)] = marks;
  return out;
}

absl::StatusOr<LogCopy> CopyFromJson(const nlohmann::json& in) {
  LogCopy copy{.shard = TextOf(in, "shard"),
               .time = absl::FromUnixMillis(NumberOf(in, "time_ms")),
               .first = CursorFromJson(MemberOf(in, "first")),
               .missing = TextOf(in, "missing"),
               .unchecked = MemberOf(in, "unchecked") == true,
               .drained_shards = TextOf(in, "drained_shards")};
  if (MemberOf(in, "committed").is_object()) copy.committed = CursorFromJson(MemberOf(in, "committed"));
  for (const nlohmann::json& id : MemberOf(in, "members")) {
    if (id.is_number_unsigned()) copy.members.insert(id.get<uint64_t>());
  }
  copy.forgotten = TextsIn(MemberOf(in, "forgotten"));
  copy.addresses = TextsIn(MemberOf(in, "addresses"));
  copy.history = HistoryFromJson(MemberOf(in, "history"));
  for (const auto& place : MemberOf(in, "places").items()) {
    if (uint64_t replica = 0; absl::SimpleAtoi(place.key(), &replica)) copy.places[replica] = TextsIn(place.value());
  }
  for (const nlohmann::json& piece : MemberOf(in, "pieces")) {
    const std::optional<PieceName> name = PieceName::Parse(TextOf(piece, "file"));
    const log::LogCursor end = CursorFromJson(piece);
    if (!name || name->end != end.position.value ||
        (!copy.pieces.empty() && copy.pieces.back().name.end != name->begin))
      return absl::DataLossError(absl::StrCat("piece ", copy.pieces.size() + 1, " of a log does not fit"));
    copy.pieces.push_back({*name, end});
  }
  if (copy.pieces.empty()) return absl::DataLossError("a log has no piece");
  return copy;
}

}  // namespace

std::string PieceName::Text() const {
  return absl::StrCat(log, "-", absl::Dec(generation, absl::kZeroPad10), "-", absl::Dec(begin, absl::kZeroPad20), "-",
                      absl::Dec(end, absl::kZeroPad20), "-", absl::Hex(crc, absl::kZeroPad8), ".seg");
}

std::string PieceName::Path() const { return absl::StrCat(kPiecesFolder, "/", Text()); }

std::optional<PieceName> PieceName::Parse(std::string_view text) {
  const std::vector<std::string> words = absl::StrSplit(absl::StripSuffix(text, ".seg"), '-');
  PieceName name{.log = words.front()};
  const bool valid = words.size() == 5 && std::all_of(name.log.begin(), name.log.end(), absl::ascii_islower) &&
                     absl::SimpleAtoi(words[1], &name.generation) && absl::SimpleAtoi(words[2], &name.begin) &&
                     absl::SimpleAtoi(words[3], &name.end) && absl::SimpleHexAtoi(words[4], &name.crc) &&
                     name.begin <= name.end && name.Text() == text;
  return valid ? std::optional(name) : std::nullopt;
}

uint64_t LogCopy::Bytes() const {
  uint64_t bytes = 0;
  for (const Piece& piece : pieces) bytes += piece.name.FileBytes();
  return bytes;
}

bool Generation::IsWhole() const {
  return std::all_of(logs.begin(), logs.end(), [](const auto& each) { return each.second.missing.empty(); });
}

bool AfterSameEntry(const log::LogCursor& a, const log::LogCursor& b) {
  return a.position == b.position && a.next_index == b.next_index && a.term == b.term && a.time_ms == b.time_ms;
}

std::string ManifestPath(int64_t generation) { return absl::StrCat(kGenerationsFolder, "/", ManifestName(generation)); }

std::optional<int64_t> ParseManifestName(std::string_view name) {
  int32_t number = 0;
  if (!absl::SimpleAtoi(absl::StripSuffix(name, ".json"), &number) || number < 1 || ManifestName(number) != name)
    return std::nullopt;
  return number;
}

std::string EncodeManifest(const Generation& generation) {
  nlohmann::json manifest = {{"format", kManifestFormat}, {"generation", generation.number}};
  for (const auto& [name, copy] : generation.logs) manifest["logs"][name] = CopyToJson(copy);
  const std::string rest = JsonText(manifest).substr(1) + "\n";
  return ChecksumMember(rest) + rest;
}

absl::StatusOr<Generation> ParseManifest(std::string_view text) {
  const size_t first = std::min(ChecksumMember("").size(), text.size());
  if (text.substr(0, first) != ChecksumMember(text.substr(first))) return absl::DataLossError("its checksum is wrong");
  const nlohmann::json manifest = ParseJson(text);
  if (const int64_t format = NumberOf(manifest, "format"); format != kManifestFormat) {
    return absl::FailedPreconditionError(absl::StrCat("it has format ", format, ", and this version of Fulmar knows ",
                                                      kManifestFormat, ": use the version that wrote it"));
  }
  Generation generation{.number = NumberOf(manifest, "generation")};
  const nlohmann::json& logs = MemberOf(manifest, "logs");
  if (!logs.is_object() || logs.empty()) return absl::DataLossError("it names no log");
  for (const auto& each : logs.items()) {
    FULMAR_ASSIGN_OR_RETURN(generation.logs[each.key()], CopyFromJson(each.value()));
  }
  return generation;
}

}  // namespace fulmar::backup
