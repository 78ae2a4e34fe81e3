#ifndef FULMAR_BROKER_QUEUE_LATE_LISTENERS_H_
#define FULMAR_BROKER_QUEUE_LATE_LISTENERS_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "absl/container/btree_map.h"
#include "absl/container/inlined_vector.h"

namespace fulmar::broker {

// The messages of an ordered queue that were taken from a listener which may still be at work.
//
// An acknowledgement that no longer counts is either late, or the repeat of one that has been seen. This class tells
// the two apart. A listener that has died never reports, so the lowest offsets are forgotten when there are too many.
// Every acknowledgement up to those counts as late, which repeats messages at worst.
//
// Pure data, about the deliveries of the present leader.
class LateListeners {
 public:
  static constexpr size_t kMostMessages = 1024;

  // The message goes on without an outcome from its last listener.
  void NoteOvertaken(int64_t offset) {
    seen_.try_emplace(offset);
    if (seen_.size() <= kMostMessages) return;
    forgotten_below_ = std::max(forgotten_below_, seen_.begin()->first + 1);
    seen_.erase(seen_.begin());
  }

  // Returns whether the message was overtaken, and this is the first acknowledgement with this serial since then.
  bool NoteAcknowledgement(int64_t offset, uint32_t serial) {
    const auto found = seen_.find(offset);
    if (found == seen_.end()) return offset < forgotten_below_;
    if (std::ranges::find(found->second, serial) != found->second.end()) return false;
    if (found->second.size() < kMostSerials) found->second.push_back(serial);
    return true;
  }

 private:
  static constexpr size_t kMostSerials = 32;

  absl::btree_map<int64_t, absl::InlinedVector<uint32_t, 2>> seen_;
  int64_t forgotten_below_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_LATE_LISTENERS_H_
