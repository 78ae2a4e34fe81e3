#include "services/broker/delivery/queue_changes.h"

#include "services/broker/delivery/delivery.h"
#include "services/broker/delivery/retry.h"
#include "services/broker/progress/progress_flusher.h"

namespace fulmar::broker {

void QueueChanges::Changed(SubscribedQueue& queue) {
  progress_.MarkChanged(queue);
  retry_.Watch(queue);
  delivery_.WakeForRoom(queue.subscription);
}

void QueueChanges::ChangedInBackground(SubscribedQueue& queue) {
  progress_.MarkInBackground(queue);
  retry_.Watch(queue);
  delivery_.WakeForRoom(queue.subscription);
}

}  // namespace fulmar::broker
