#ifndef FULMAR_BROKER_DELIVERY_RETRY_OWNERS_H_
#define FULMAR_BROKER_DELIVERY_RETRY_OWNERS_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "absl/container/btree_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/time/time.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/held/held_ends.h"

namespace fulmar::broker {

// The open retries that one queue of a retry topic holds for the queue in which their messages have failed.
struct RetryShare {
  int32_t retry_queue = 0;
  index::QueueId owner;
  int64_t lag = 0, in_flight = 0, waiting_retry = 0;
  std::optional<absl::Time> oldest = std::nullopt;  // of those that are due

  // Moves its figures from a report's row of the retry topic to the row of their own topic. A share can be a moment
  // old, so it takes no more than `from` has, and the sum of all rows stays exact.
  template <class Row>
  void Move(Row& from, Row& to) const {
    const int64_t moved = std::min(lag, from.lag);
    const auto move = [&](int64_t Row::*figure, int64_t messages) {
      messages = std::min({messages, moved, from.*figure});
      from.*figure -= messages;
      to.*figure += messages;
    };
    move(&Row::lag, lag);
    move(&Row::in_flight, in_flight);
    move(&Row::waiting_retry, waiting_retry);
  }
};

// A retry belongs to the subscription in which its message has failed, but only its record says which one that is. This
// class reads each open retry once, due or not. It ends those whose subscription has ended (HasLostSubscription()), and
// counts the others for the reports. It works only when a report asks, which the metrics do about once a second.
//
// Nothing is stored, and no delivery depends on it. Borrows: everything given. Threads: the shard's. Leader only.
class RetryOwners {
 public:
  // Of one group, at some 50 bytes each. Further retries count for the retry topic until some of these are done.
  static constexpr size_t kMaxKnown = 100'000;

  RetryOwners(ShardContext& context, Consumers& consumers, QueueChanges& changes, HeldEnds& held_ends)
      : context_(context), consumers_(consumers), changes_(changes), held_ends_(held_ends) {}

  // Begins to count the group's retries again, if they have changed. They count even before anybody reads them.
  void Update(Group& group);
  // The same, and runs `done` when they are counted, or after a second. It does so even if the term ends meanwhile.
  void WhenCounted(Group& group, absl::AnyInvocable<void() &&> done);
  // The result of the last count, which is good until the end of the step.
  std::span<const RetryShare> SharesOf(std::string_view group) const;

  void OnChanges(const Changes& changes);

 private:
  struct Book;
  struct Where;
  using BookPtr = std::shared_ptr<Book>;

  const BookPtr& BookOf(const Topic& retry_topic);
  void FindDelayed();
  void NoteTimer(HeldDue due);
  bool IsOutdated(const Book& book, const Subscription& retries);
  bool HasUnread(const Book& book, const Subscription& retries) const;
  void Run(const BookPtr& book);
  // Returns true when the count is over, or has to wait for reads.
  bool Step(const BookPtr& book);
  // Returns whether it has come to the last retry.
  bool ReadSome(const BookPtr& book, const Subscription& retries);
  void Note(const BookPtr& book, Where where, int64_t entered_ms, std::string_view record);
  void EndDelayed(const BookPtr& book, int64_t id, uint32_t topic_id);
  void EndRead(const BookPtr& book);
  bool CountSome(Book& book, const Subscription& retries);
  void Finish(const BookPtr& book);

  ShardContext& context_;
  Consumers& consumers_;
  QueueChanges& changes_;
  HeldEnds& held_ends_;
  absl::btree_map<std::string, BookPtr> books_;  // of the groups that have open retries
  bool follows_timers_ = false;                  // since the first delayed retry of this term
  Lifetime life_{context_.env.shard};
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_DELIVERY_RETRY_OWNERS_H_
