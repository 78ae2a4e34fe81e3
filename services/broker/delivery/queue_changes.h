#ifndef FULMAR_BROKER_QUEUE_CHANGES_H_
#define FULMAR_BROKER_QUEUE_CHANGES_H_

#include "services/broker/groups/consumers.h"

namespace fulmar::broker {

class Delivery;
class ProgressFlusher;
class RetryTimes;

// What has to follow when a group's progress in a queue has changed, whatever the change was: the progress is written,
// the time of the next retry is watched, and receives are woken that can get something now. Nobody else calls these
// three for a single queue. Borrows them; they call it, too, so they may be made after it.
class QueueChanges {
 public:
  QueueChanges(ProgressFlusher& progress, RetryTimes& retry, Delivery& delivery)
      : progress_(progress), retry_(retry), delivery_(delivery) {}

  // To be called after every change of `queue.progress`; once is enough for several.
  void Changed(SubscribedQueue& queue);
  // The same for a change that no client has caused, and that may come to all groups at once. Acknowledgements do not
  // wait until it is written, so it must be one that the next leader makes again (ProgressFlusher::MarkInBackground).
  void ChangedInBackground(SubscribedQueue& queue);

  // For the messages of one call: calls Changed() once for all that follow each other in the same queue, at the latest
  // in its destructor.
  class Batch {
   public:
    explicit Batch(QueueChanges& changes) : changes_(changes) {}
    Batch(const Batch&) = delete;
    Batch& operator=(const Batch&) = delete;
    ~Batch() {
      if (last_ != nullptr) changes_.Changed(*last_);
    }
    void Add(SubscribedQueue& queue) {
      if (last_ != nullptr && last_ != &queue) changes_.Changed(*last_);
      last_ = &queue;
    }

   private:
    QueueChanges& changes_;
    SubscribedQueue* last_ = nullptr;
  };

 private:
  ProgressFlusher& progress_;
  RetryTimes& retry_;
  Delivery& delivery_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_CHANGES_H_
