#include "services/broker/groups/busiest_keys.h"

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <ranges>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "services/broker/base/message_bodies.h"
#include "services/broker/base/slices.h"
#include "services/broker/queue/fair_queue.h"
#include "services/broker/state/fair_key.h"

namespace fulmar::broker {
namespace {

std::vector<KeyBacklog> WithNamesOfKeys(std::vector<KeyBacklog> keys, const std::vector<MessageToRead>& messages) {
  std::vector<KeyBacklog> named;
  for (const MessageToRead& read : messages) {
    const absl::StatusOr<MessageView> message =
        read.body.ok() ? ParseMessageRecord(read.body->view()) : read.body.status();
    if (!message.ok()) continue;
    KeyBacklog& key = keys[read.number];
    key.key = FairKeyName(*message);
    // A name has several hashes if the topic's setting has changed within the backlog.
    const auto same = std::ranges::find_if(
        named, [&key](const KeyBacklog& other) { return other.topic == key.topic && other.key == key.key; });
    if (same == named.end()) {
      named.push_back(std::move(key));
    } else {
      same->waiting += key.waiting;
      same->at_work += key.at_work;
    }
  }
  std::ranges::stable_sort(named, {}, [](const KeyBacklog& key) { return -key.waiting - key.at_work; });
  return named;
}

// Sums up the keys of a group's queues. A queue knows those below its front, which moves only while consumers ask for
// messages. The others are counted in the index. It keeps only ids, because anything may go between two slices.
class KeyCensus {
 public:
  explicit KeyCensus(ShardContext& context) : context_(context) {}

  void Add(const Subscription& subscription) {
    constexpr size_t kMostSummed = 16'384;  // They take about a millisecond.
    const size_t most_of_queue = std::max(kMostKeysOfTopic, kMostSummed / subscription.topic->queues.size());
    for (const auto& place : subscription.queues()) {
      const FairQueue* const fair = place->progress.fair();
      if (fair == nullptr) continue;
      const Queue& queue = place->queue;
      for (const KeyLoad& load : fair->LargestKeys(most_of_queue)) Count(queue.id, load);
      if (fair->front() < queue.counters.next) unseen_.push_back({queue.id, fair->front(), queue.counters.next});
    }
  }

  // Counts one slice of the messages beyond the fronts, with the queues in turn. Returns whether that was the last.
  bool CountUnseen() {
    constexpr size_t kEntriesOfSlice = 2048;
    if (unseen_.empty() || entries_left_ <= 0) return true;
    Unseen range = unseen_.front();
    unseen_.pop_front();
    const Queue* const queue = context_.state.FindQueue(range.queue);
    if (queue == nullptr) return false;
    const auto entries =
        context_.state.index().Read(range.queue, std::max(range.from, queue->counters.min), range.end, kEntriesOfSlice);
    if (!entries.ok() || entries->empty()) return false;
    for (const index::QueueEntry& entry : *entries)
      Count(range.queue, {.key = entry.fair_key(), .waiting = 1, .offset = entry.offset});
    entries_left_ -= std::ssize(*entries);
    range.from = entries->back().offset + 1;
    if (range.from < range.end) unseen_.push_back(range);
    return false;
  }

  void Finish(Done<std::vector<KeyBacklog>> done) const {
    constexpr size_t kMostReads = 200;
    std::vector<KeyBacklog> keys;
    std::vector<MessageToRead> messages;
    for (const auto& [topic_id, sums] : topics_) {
      const Topic* const topic = context_.state.FindTopic(topic_id);
      if (topic == nullptr || keys.size() >= kMostReads) continue;
      for (const Sum& sum : LargestOf(sums)) {
        const Queue* const queue = context_.state.FindQueue(sum.queue);
        if (queue == nullptr) continue;
        const absl::StatusOr<index::QueueEntry> entry = context_.state.EntryAt(*queue, sum.load.offset);
        if (!entry.ok()) continue;
        messages.push_back({.queue = sum.queue, .entry = *entry, .number = keys.size()});
        keys.push_back({.topic = topic->definition.name, .waiting = sum.load.waiting, .at_work = sum.load.at_work});
      }
    }
    if (keys.empty()) return std::move(done)(std::move(keys));
    ReadMessages(context_, std::move(messages),
                 [keys = std::move(keys), done = std::move(done)](const std::vector<MessageToRead>& read) mutable {
                   std::move(done)(WithNamesOfKeys(std::move(keys), read));
                 });
  }

 private:
  struct Sum {
    KeyLoad load;
    index::QueueId queue;  // The offset of the load is in this queue.
  };
  using Sums = absl::flat_hash_map<uint64_t, Sum>;
  struct Unseen {
    index::QueueId queue;
    int64_t from = 0, end = 0;
  };

  // A key with a large share of the backlog is among the first ones that are met.
  void Count(index::QueueId queue, const KeyLoad& load) {
    constexpr size_t kMostKeys = 16'384;
    Sums& sums = topics_[queue.topic_id];
    if (const auto sum = sums.find(load.key); sum != sums.end()) {
      sum->second.load.waiting += load.waiting;
      sum->second.load.at_work += load.at_work;
    } else if (sums.size() < kMostKeys) {
      sums.emplace(load.key, Sum{load, queue});
    }
  }

  static std::vector<Sum> LargestOf(const Sums& sums) {
    std::vector<Sum> largest(std::min(sums.size(), kMostKeysOfTopic));
    const auto rank = [](const Sum& sum) { return std::pair(-sum.load.waiting - sum.load.at_work, sum.load.key); };
    std::ranges::partial_sort_copy(sums | std::views::values, largest, {}, rank, rank);
    return largest;
  }

  ShardContext& context_;
  std::map<uint32_t, Sums> topics_;
  std::deque<Unseen> unseen_;
  int64_t entries_left_ = kMostUnseenCounted;
};

}  // namespace

void FindBusiestKeys(ShardContext& context, Consumers& consumers, const std::string& group,
                     Done<std::vector<KeyBacklog>> done) {
  KeyCensus census(context);
  consumers.ForEachOfGroup(group, [&census](const Subscription& subscription) {
    if (subscription.in_use() && !subscription.topic->left) census.Add(subscription);
  });
  Slices::Run(context, common::Work::kReports, [census = std::move(census), done = std::move(done)]() mutable {
    if (!census.CountUnseen()) return false;
    census.Finish(std::move(done));
    return true;
  });
}

}  // namespace fulmar::broker
