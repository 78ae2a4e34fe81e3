#ifndef FULMAR_BROKER_QUEUE_UNREAD_AGES_H_
#define FULMAR_BROKER_QUEUE_UNREAD_AGES_H_

#include <algorithm>
#include <cstdint>

#include "absl/container/btree_map.h"

namespace fulmar::broker {

// Roughly where the unread messages of a ChannelQueue lie, so that the removal of many can be counted without looking
// at them. In doubt, a message counts as newer than it is. It takes one entry for 4,096 offsets, and is not stored.
class UnreadAges {
 public:
  // There are `unread` messages now, and those that are new to this table lie below `end`.
  void Follow(int64_t unread, int64_t end) {
    if (unread > all_) {
      below_[(end + kWidth - 1) / kWidth * kWidth] += unread - all_;
      all_ = unread;
    }
    if (unread < all_) Take(0, all_ - unread);
  }
  void NoteRead(int64_t offset) { Take(offset, 1); }
  // At most so many lie at `offset` or later.
  int64_t From(int64_t offset) const {
    int64_t left = all_;
    for (auto it = below_.begin(); it != below_.end() && it->first <= offset; ++it) left -= it->second;
    return left;
  }

 private:
  static constexpr int64_t kWidth = 4096;

  // Takes out the oldest ones that can lie at `offset` or later.
  void Take(int64_t offset, int64_t messages) {
    for (auto it = below_.upper_bound(offset); it != below_.end() && messages > 0;) {
      const int64_t taken = std::min(messages, it->second);
      messages -= taken;
      all_ -= taken;
      if ((it->second -= taken) == 0) it = below_.erase(it);
    }
  }

  absl::btree_map<int64_t, int64_t> below_;  // numbers of messages, by an offset below which they lie
  int64_t all_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_UNREAD_AGES_H_
