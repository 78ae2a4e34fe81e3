#include "services/broker/retention/carrier.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "services/broker/base/slices.h"
#include "services/broker/state/cleaning_records.h"
#include "services/common/base/status.h"
#include "services/common/threads/steps.h"

namespace fulmar::broker {

void Carrier::Carry(const Task& task, DoneStatus done) {
  task_ = task;
  done_ = std::move(done);
  walk_ = {};
  queues_.clear();
  // A walk by names would miss a topic that is deleted or comes back meanwhile.
  const auto list = [this](index::QueueId id, const std::unique_ptr<Queue>& queue) {
    if (queue->counters.min < queue->counters.next) queues_.push_back(id);
  };
  Slices::Walk(context_, life_.watch(), common::Work::kRetention, context_.state.all_queues(), list,
               [this] { ThenStep()(absl::OkStatus()); });
}

DoneStatus Carrier::ThenStep() {
  return life_.OnShard<absl::Status>([this](const absl::Status& status) { Step(status); });
}

void Carrier::Step(const absl::Status& last) {
  common::NameStep(common::Work::kRetention);
  if (!last.ok() || (walk_.done() && queues_.empty())) return std::exchange(done_, nullptr)(last);
  if (walk_.done()) {
    const index::QueueId id = queues_.back();
    queues_.pop_back();
    const auto begin = [this, id](const absl::StatusOr<int64_t>& kept) {
      const Queue* const queue = context_.state.FindQueue(id);
      if (queue == nullptr || !kept.ok()) return ThenStep()(kept.status());
      if (const absl::Status begun = BeginQueue(*queue, *kept); !begun.ok()) ThenStep()(begun);
    };
    if (context_.state.FindQueue(id) == nullptr || task_.doomed.value == 0) return begin(0);
    return topics_.FindKept(id, life_.Bind(begin));
  }
  // A step that does not fit into the open segment leaves the rest of that unused, which a full disk cannot afford.
  const int64_t bytes = context_.log->Stats().space.ok() ? INT64_MAX : context_.options.log.segment_bytes / 64;
  const absl::StatusOr<QueueWalk::Step> step = walk_.NextToRead(context_.state, task_.end, bytes);
  if (!step.ok()) return ThenStep()(step.status());
  ReadMessages(context_, *step, life_.Bind([this, queue = step->queue](std::vector<WalkedMessage> messages) {
    Append(queue, std::move(messages));
  }));
}

absl::StatusOr<int64_t> Carrier::FirstToStay(const Queue& queue, int64_t kept) {
  if (task_.doomed.value == 0) return queue.counters.min;
  const QueueEntries& index = context_.state.index();
  FULMAR_ASSIGN_OR_RETURN(const int64_t doomed,
                          index.FindByPosition(queue.id, queue.counters, std::min(task_.doomed, task_.end)));
  FULMAR_ASSIGN_OR_RETURN(const int64_t longer, topics_.KeptLongerFrom(queue.id));
  FULMAR_ASSIGN_OR_RETURN(const int64_t spared, index.FindByPosition(queue.id, queue.counters, task_.spared));
  return std::min({doomed, kept, std::max(longer, spared)});
}

absl::Status Carrier::BeginQueue(const Queue& queue, int64_t kept) {
  FULMAR_ASSIGN_OR_RETURN(const int64_t end,
                          context_.state.index().FindByPosition(queue.id, queue.counters, task_.end));
  FULMAR_ASSIGN_OR_RETURN(const int64_t first, FirstToStay(queue, kept));
  FULMAR_ASSIGN_OR_RETURN(const int64_t young, topics_.YoungFrom(queue.id));
  const int64_t early = first - young;
  walk_ = QueueWalk({{queue.id, first, end}});
  // Without copies, the log's begin says as much. With them, a new index would bring the messages back.
  // Where groups hold messages back, none may go back to these between now and the removal of their segment.
  const bool waits_for_groups =
      context_.state.FindStoredTopic(queue.id.topic_id)->definition.retention.unconsumed > absl::ZeroDuration();
  Removals::Cuts cuts;
  if (first > queue.counters.min && (queue.has_copies() || first < end || early > 0 || waits_for_groups))
    cuts[queue.id] = first;
  removals_.Remove(cuts, Removals::Why::kRetention,
                   life_.Bind([this, id = queue.id, early, next = ThenStep()](const absl::Status& removed) mutable {
                     if (removed.ok() && early > 0) topics_.OnRemovedEarly(id.topic_id, early);
                     std::move(next)(removed);
                   }));
  return absl::OkStatus();
}

void Carrier::Append(index::QueueId id, std::vector<WalkedMessage> messages) {
  const Queue* const queue = context_.state.FindQueue(id);
  if (queue == nullptr || messages.empty()) return ThenStep()(absl::OkStatus());
  if (removals_.UnderWay(id)) {  // a copy behind its removal would bring a message back
    life_.After(absl::Milliseconds(1),
                [this, id, messages = std::move(messages)]() mutable { Append(id, std::move(messages)); });
    return;
  }
  struct Appends {
    size_t open = 1;
    absl::Status status;
    DoneStatus done;
    void OneIsDone(const absl::Status& result) {
      status.Update(result);
      if (--open == 0) std::move(done)(status);
    }
  };
  const auto appends = std::make_shared<Appends>();
  appends->done = ThenStep();
  const int64_t from = std::max(messages.front().entry.offset, queue->counters.min);
  const auto still = context_.state.index().Read(id, from, messages.back().entry.offset + 1, SIZE_MAX);
  if (!still.ok()) return appends->OneIsDone(still.status());
  for (const auto& [entry, record] : messages) {
    if (!std::ranges::binary_search(*still, entry.offset, {}, &index::QueueEntry::offset))
      continue;  // removed while it was read
    if (!record.ok()) return appends->OneIsDone(record.status());
    ++appends->open;
    context_.log->Append(log::RecordType::kCarriedMessage,
                         EncodeCarriedMessage({entry.position, entry.held, record->view()}), log::Durability::kSync,
                         task_.append_class,
                         [&context = context_, appends](const absl::StatusOr<log::RecordPlace>& place) {
                           if (place.ok()) context.observer().OnCarried(place->length);
                           appends->OneIsDone(place.status());
                         });
  }
  appends->OneIsDone(absl::OkStatus());
}

}  // namespace fulmar::broker
