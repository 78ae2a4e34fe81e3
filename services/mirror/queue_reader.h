#ifndef FULMAR_MIRROR_QUEUE_READER_H_
#define FULMAR_MIRROR_QUEUE_READER_H_

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "services/mirror/checkpoint.h"
#include "services/mirror/sides.h"

namespace fulmar::mirror {

// A message on its way.
struct Copy {
  Origin origin;
  int64_t order_ms = 0;  // its time, but never before that of the message before it
  std::string bytes;     // a classic::StoredMessage that names its origin
  bool is_request = false;
};

// Reads one queue of the source from its place on, and notices when that has lost messages or was made anew.
// Borrows: the source and the place.
class QueueReader {
 public:
  // `from_ms`: where a place that has not begun does so.
  QueueReader(Source& source, SourceQueue queue, Place& place, int64_t from_ms)
      : source_(source), queue_(std::move(queue)), place_(place), from_ms_(from_ms) {}

  // The next messages; none at the end. The same ones come until they are Done().
  absl::StatusOr<std::deque<Copy>> Read();
  void Done(const Origin& origin);
  // After somebody else has changed the place.
  void Recheck() { checked_on_ = 0; }
  // The lowest offset at which the queue was found cut since the last call.
  std::optional<int64_t> TakeCut() { return std::exchange(cut_, std::nullopt); }

  const Place& place() const { return place_; }
  int64_t end() const { return end_; }  // at the last Read()

 private:
  // Goes to the first message that was stored at this time or later.
  absl::Status Seek(int64_t time_ms);
  // Whether the last message that was copied is still where it was.
  absl::StatusOr<bool> IsUnchanged();
  absl::Status GoBack();
  // Whether what lies below the place is what was copied up to `was`.
  absl::Status CheckShared(const Place& was);

  Source& source_;
  const SourceQueue queue_;
  Place& place_;
  const int64_t from_ms_;
  int64_t end_ = 0;
  std::optional<int64_t> cut_;
  uint64_t checked_on_ = 0;  // the connection
};

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_QUEUE_READER_H_
