#include "services/mirror/checkpoint.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/encoding/crc32c.h"
#include "services/mirror/loose_json.h"

namespace fulmar::mirror {
namespace {

constexpr int64_t kCheckpointFormat = 1;

nlohmann::json JsonOf(const GroupNote& note) {
  nlohmann::json passed = nlohmann::json::array();
  for (const auto& [queue, offset] : note.passed)
    passed.push_back({{"topic", queue.topic}, {"broker", queue.broker}, {"queue", queue.id}, {"offset", offset}});
  return {{"consumed", note.consumed}, {"to", note.to}, {"acknowledged", note.acknowledged}, {"passed", passed}};
}

SourceQueue SourceQueueIn(const nlohmann::json& object) {
  return {TextIn(object, "topic"), TextIn(object, "broker"), static_cast<int32_t>(NumberIn(object, "queue"))};
}

GroupNote GroupNoteIn(const nlohmann::json& object) {
  GroupNote note{NumberIn(object, "consumed"), NumbersIn(object, "to"), NumbersIn(object, "acknowledged")};
  for (const nlohmann::json& queue : ListIn(object, "passed"))
    note.passed[SourceQueueIn(queue)] = NumberIn(queue, "offset");
  return note;
}

}  // namespace

std::string FileNameOf(std::string_view name) {
  std::string plain(name.substr(0, 200));
  std::ranges::replace_if(
      plain, [](unsigned char c) { return !absl::ascii_isalnum(c) && c != '-'; }, '_');
  return absl::StrCat(plain, ".", absl::Hex(common::Crc32c(name), absl::kZeroPad8));
}

std::string Checkpoint::ToText() const {
  nlohmann::json queues = nlohmann::json::array();
  for (const auto& [queue, place] : places) {
    nlohmann::json samples = nlohmann::json::array();
    for (const auto& [offset, ms] : place.samples) samples.push_back({{"offset", offset}, {"ms", ms}});
    std::map<std::string, int64_t> stale, cuts;
    for (const auto& [group, its] : place.stale) {
      stale[group] = its.position;
      cuts[group] = its.cut;
    }
    queues.push_back({{"topic", queue.topic},
                      {"broker", queue.broker},
                      {"queue", queue.id},
                      {"number", place.number},
                      {"begin", place.begin},
                      {"next", place.next},
                      {"lastOffset", place.last_offset},
                      {"lastMs", place.last_ms},
                      {"missed", place.missed},
                      {"samples", samples},
                      {"cuts", cuts},
                      {"stale", stale}});
  }
  nlohmann::json all = {{"format", kCheckpointFormat}, {"queues", queues}, {"ends", ends}};
  for (const auto& [queue, last] : lasts)
    all["lastCopies"][queue] = {
        {"topicKey", last.topic_key}, {"offset", last.offset}, {"origin", last.origin}, {"storeMs", last.store_ms}};
  for (const auto& [group, note] : groups) all["moved"][group] = JsonOf(note);
  if (has_requests) all["requests"] = true;
  return all.dump();
}

absl::StatusOr<Checkpoint> Checkpoint::Parse(std::string_view text) {
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json json, ParseLooseJson(text, "it"));
  if (NumberIn(json, "format") != kCheckpointFormat) return absl::InvalidArgumentError("its format is not 1");
  Checkpoint checkpoint;
  for (const nlohmann::json& queue : ListIn(json, "queues")) {
    Place& place = checkpoint.places[SourceQueueIn(queue)];
    place = {.number = NumberIn(queue, "number"),
             .begin = NumberIn(queue, "begin"),
             .next = NumberIn(queue, "next"),
             .last_offset = NumberIn(queue, "lastOffset"),
             .last_ms = NumberIn(queue, "lastMs"),
             .missed = NumberIn(queue, "missed")};
    for (const auto& [group, position] : NumbersIn(queue, "stale"))
      place.stale[group] = {position, NumberIn(queue, "cut")};
    for (const auto& [group, cut] : NumbersIn(queue, "cuts")) place.stale[group].cut = cut;
    for (const nlohmann::json& sample : ListIn(queue, "samples"))
      place.samples[NumberIn(sample, "offset")] = NumberIn(sample, "ms");
  }
  checkpoint.ends = NumbersIn(json, "ends");
  for (const auto& [queue, last] : ObjectIn(json, "lastCopies").items())
    checkpoint.lasts[queue] = {TextIn(last, "topicKey"), NumberIn(last, "offset"), TextIn(last, "origin"),
                               NumberIn(last, "storeMs")};
  for (const auto& [group, note] : ObjectIn(json, "moved").items()) checkpoint.groups[group] = GroupNoteIn(note);
  checkpoint.has_requests = FlagIn(json, "requests");
  return checkpoint;
}

}  // namespace fulmar::mirror
