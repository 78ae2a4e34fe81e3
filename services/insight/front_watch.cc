#include "services/insight/front_watch.h"

#include <algorithm>
#include <set>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/insight/history.h"
#include "services/insight/stuck_causes.h"

namespace fulmar::insight {
namespace {

// After a skip, a stuck member may have no front for a while.
constexpr absl::Duration kStuckIsRemembered = absl::Minutes(1);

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
  absl::flat_hash_map<std::string_view, int64_t> ends;
  for (const Inspector::TopicRow& topic : snapshot.topics) ends[topic.name] = topic.end;
  absl::flat_hash_map<std::string, Seen> seen;
  for (const Inspector::GroupRow& group : snapshot.groups) {
    for (const Inspector::Reading& reading : group.readings) {
      const int64_t put_aside = ends[reading.topic] - reading.lag - reading.done;
      for (const Inspector::Front& front : reading.fronts)
        seen[WorkerOf(group.name, reading.topic, front)] = See(group.name, reading.topic, front, put_aside, now);
    }
  }
  for (const auto& [worker, last] : seen_) {
    if (last.may_be_stuck && now - last.time < kStuckIsRemembered) seen.try_emplace(worker, last);
  }
  seen_ = std::move(seen);
  taken_ = now;
}

const FrontWatch::Seen* FrontWatch::LastOf(const std::string& group, const std::string& topic,
                                           const Inspector::Front& front) const {
  const auto found = seen_.find(WorkerOf(group, topic, front));
  return found == seen_.end() || found->second.joined != front.joined ? nullptr : &found->second;
}

FrontWatch::Seen FrontWatch::See(const std::string& group, const std::string& topic, const Inspector::Front& front,
                                 int64_t put_aside, absl::Time now) const {
  Stand stand = StandOf(group, topic, front, now);
  const bool is_fetched = front.kind == Inspector::Front::Kind::kFetched;
  const Seen* const last = LastOf(group, topic, front);
  if (last != nullptr && last->may_be_stuck && front.message.offset > last->offset) {
    stand.follows_skip = front.message.offset - last->offset <= put_aside - last->put_aside;
    stand.has_moved = !stand.follows_skip && last->time == taken_;
  }
  const bool is_same = last != nullptr && last->queue == front.message.queue && last->offset == front.message.offset;
  return {.queue = front.message.queue,
          .offset = front.message.offset,
          .end = front.message.offset + front.messages,
          .end_before = last == nullptr ? 0 : last->end,
          .fewest = is_same ? std::min(last->fewest, front.messages) : front.messages,
          .joined = front.joined,
          .first_receiver = front.first_receiver,
          .expires = LateExpiryOf(front),
          .stand = stand,
          .time = now,
          .put_aside = put_aside,
          .may_be_stuck = is_fetched && (now + kSamplePeriod - stand.since > kUsualWait || stand.follows_skip)};
}

FrontWatch::Stand FrontWatch::StandOf(const std::string& group, const std::string& topic, const Inspector::Front& front,
                                      absl::Time now) const {
  const Stand fresh{.since = std::max(taken_.value_or(now), front.joined)};
  const Seen* const found = LastOf(group, topic, front);
  if (found == nullptr && !front.last_reader.empty()) {
    // A member that falls silent leaves the queue unread where it has already stood.
    Inspector::Front fetched = front;
    fetched.message.client_id = front.last_reader;
    const auto before = seen_.find(WorkerOf(group, topic, fetched));
    if (before != seen_.end() && before->second.time == taken_ && before->second.offset == front.message.offset)
      return {.since = std::max(before->second.stand.since, front.joined)};
  }
  if (found == nullptr) return fresh;
  const Seen& last = *found;
  // Receivers are not to blame for the time before they came.
  if (front.first_receiver > last.first_receiver) return {.since = last.time};
  // A consumer that loses its messages when their time ends has not moved either.
  if (last.expires && *last.expires <= now) return last.stand;
  // A consumer finishes a batch in any order. It moves for as long as it holds fewer and fewer messages.
  const bool works_off_batch = front.kind == Inspector::Front::Kind::kHeld && front.messages < last.fewest &&
                               last.time - last.stand.since <= kUsualWait;
  if (last.queue == front.message.queue && last.offset == front.message.offset && !works_off_batch) return last.stand;
  // Only the counts of the next snapshot tell whether a stuck queue's message was finished or skipped.
  const bool has_moved = last.time == taken_ && !last.may_be_stuck;
  const bool has_waited = front.message.out_since ? *front.message.out_since < last.time - kSamplePeriod
                                                  : front.message.offset < last.end_before;
  return {.since = fresh.since, .has_moved = has_moved, .has_queued = has_waited};
}

bool FrontWatch::HasStandingFront(const std::string& group, const Inspector::Reading& reading, absl::Time now) const {
  std::set<std::string_view> standing, working;
  for (const Inspector::Front& front : reading.fronts) {
    if (front.stands_for_shard) continue;  // only all shards together show whether the receivers work
    const Stand stand = StandOf(group, reading.topic, front, now);
    if (stand.follows_skip) return true;
    if (stand.has_queued && !front.message.client_id.empty()) {
      working.insert(front.message.client_id);
    } else if (now - stand.since > kUsualWait) {
      standing.insert(front.message.client_id);
    }
  }
  return !std::ranges::includes(working, standing);
}

}  // namespace fulmar::insight
