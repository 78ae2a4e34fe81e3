#include "services/insight/front_watch.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "services/insight/stuck_causes.h"

namespace fulmar::insight {
namespace {

// A consumer that receives works on all queues at once, and a classic member on each by itself.
std::string WorkerOf(const std::string& group, const std::string& topic, const Inspector::Front& front) {
  const int32_t queue = front.kind == Inspector::Front::Kind::kHeld ? -1 : front.message.queue;
  return absl::StrCat(group, "\n", topic, "\n", queue, "\n", front.message.client_id);
}

// A short invisible time ends between two snapshots anyway, also if the consumer has finished the message.
std::optional<absl::Time> LateExpiryOf(const Inspector::Front& front) {
  const absl::Time received = front.message.out_since.value_or(absl::InfinitePast());
  return front.expires && *front.expires - received > kUsualWait ? front.expires : std::nullopt;
}

}  // namespace

void FrontWatch::Take(const Snapshot& snapshot, absl::Time now) {
  absl::flat_hash_map<std::string, Seen> seen;
  for (const Inspector::GroupRow& group : snapshot.groups) {
    for (const Inspector::Reading& reading : group.readings) {
      for (const Inspector::Front& front : reading.fronts) {
        seen[WorkerOf(group.name, reading.topic, front)] = {front.message.queue, front.message.offset,
                                                            LateExpiryOf(front),
                                                            StandOf(group.name, reading.topic, front, now)};
      }
    }
  }
  seen_ = std::move(seen);
  taken_ = now;
}

FrontWatch::Stand FrontWatch::StandOf(const std::string& group, const std::string& topic, const Inspector::Front& front,
                                      absl::Time now) const {
  if (const auto found = seen_.find(WorkerOf(group, topic, front)); found != seen_.end()) {
    const Seen& last = found->second;
    const bool is_same = last.queue == front.message.queue && last.offset == front.message.offset;
    // A consumer that loses its messages when their time ends has not moved either.
    if (is_same || (last.expires && *last.expires <= now)) return last.stand;
  }
  return {.since = taken_.value_or(now), .was_seen_to_come = taken_.has_value()};
}

}  // namespace fulmar::insight
