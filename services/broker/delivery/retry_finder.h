#ifndef FULMAR_BROKER_DELIVERY_RETRY_FINDER_H_
#define FULMAR_BROKER_DELIVERY_RETRY_FINDER_H_

#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/functional/any_invocable.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/consumers.h"

namespace fulmar::broker {

// The group's progress in its retry topic, which is made as soon as that topic has anything. Null before, and for
// broadcast groups.
Subscription* RetriesOfGroup(ShardContext& context, Consumers& consumers, Group& group);
// Whether retries of the group are open on this shard, due or not.
bool HasOpenRetries(ShardContext& context, Consumers& consumers, Group& group);

// A retry topic mixes messages of all topics of its group, and only their records say which is which. For each
// subscription that is received from (the reader), this finds those of its topic. Each reader goes through the retry
// topic by itself, so the retries of a topic that nobody receives from delay no others. Nothing is stored. Leader only.
class RetryFinder {
 public:
  using Place = std::pair<int32_t, int64_t>;  // queue and offset in the retry topic
  struct Found {
    uint64_t group_or_key = 0;
    std::vector<uint64_t> takers;  // of the reader: those whose filter takes it. Empty while all ask for the same
  };
  struct Search {
    uint64_t reader = 0, retries = 0;    // ids of the two subscriptions
    absl::btree_map<Place, Found> open;  // the caller erases what is done
    bool has_news = true;                // since the caller last looked through `open`
    int32_t pending_reads = 0;           // `open` has holes until they have ended
    std::vector<int64_t> next;           // of each queue: the first offset that was not read
    uint64_t resets = 0;                 // of the progress, when the search began
    uint64_t takers = 0;                 // the reader's Takers::version() then
    int64_t anew_ms = INT64_MAX;         // when it begins again, because something could not be read
  };
  // Of one search. Further retries wait until some of these are done.
  static constexpr size_t kMaxOpen = 4096;

  // `wake`: there may be retries for this reader.
  RetryFinder(ShardContext& context, Consumers& consumers, absl::AnyInvocable<void(Subscription&)> wake)
      : context_(context), consumers_(consumers), wake_(std::move(wake)) {}

  // Good until the next call of this or of Forget().
  Search& SearchOf(const Subscription& reader, const Subscription& retries);
  // Reads some more messages. False: there are no more, or `open` is full.
  bool ReadOn(Search& search, int32_t& budget);
  // Something has happened in this subscription, which may be one of a retry topic.
  void OnChange(uint64_t subscription);
  void Forget(uint64_t subscription);
  // Adds those that it searches in, or for.
  void AddSubscriptions(std::vector<uint64_t>& ids) const;
  void Clear() { searches_.clear(); }

 private:
  // Returns how many bytes it reads from the disk.
  uint64_t Read(Search& search, SubscribedQueue& queue, int64_t offset);
  void Note(Search& search, Place place, const absl::StatusOr<common::SharedBytes>& record);

  ShardContext& context_;
  Consumers& consumers_;
  absl::AnyInvocable<void(Subscription&)> wake_;
  // By retries and reader. Reads that are under way hold weak pointers.
  absl::btree_map<std::pair<uint64_t, uint64_t>, std::shared_ptr<Search>> searches_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_DELIVERY_RETRY_FINDER_H_
