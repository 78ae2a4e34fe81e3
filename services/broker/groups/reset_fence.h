#ifndef FULMAR_BROKER_RESET_FENCE_H_
#define FULMAR_BROKER_RESET_FENCE_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/container/btree_map.h"

namespace fulmar::broker {

// Keeps members that read by offset from undoing a reset of one queue. They do not know of it: they go on pulling and
// saving at their old place, and some save that for as long as no new message comes. Pure data.
//
//   a client knows nothing ── Inform() ─► is informed ── pulls at the new place ─► follows, and may pull anywhere
//
// After a reset from 16 to 0 and a pull of 0 to 9, the offsets 0 to 10 may be saved, and 16 may not.
class ResetFence {
 public:
  explicit ResetFence(int64_t place) : from_(place), to_(place) {}

  // The client has been told that the group is at `place`. What it saves below that is its old offset.
  void Inform(const std::string& client, int64_t place) {
    from_ = place;
    if (follows_.size() == kMaxClients && !follows_.contains(client)) follows_.erase(follows_.begin());
    follows_[client] = false;
  }
  // False: it has to go to the cursor first. That is so even if it is there, for it must drop what it has fetched.
  bool AdmitPull(const std::string& client, int64_t offset, int64_t cursor) {
    const auto known = follows_.find(client);
    if (known == follows_.end() || (!known->second && (offset < from_ || offset > cursor))) return false;
    known->second = is_followed_ = true;
    from_ = std::min(from_, offset);
    return true;
  }
  // A pull has been answered up to here. One that has waited since before the fence says nothing.
  void Served(const std::string& client, int64_t next) {
    if (const auto known = follows_.find(client); known != follows_.end() && known->second) to_ = std::max(to_, next);
  }
  bool AdmitsSave(int64_t offset) const { return from_ <= offset && offset <= to_; }

  bool Knows(const std::string& client) const { return follows_.contains(client); }
  bool is_followed() const { return is_followed_; }

 private:
  static constexpr size_t kMaxClients = 16;  // one that is forgotten is sent to the cursor once more

  int64_t from_, to_;
  absl::btree_map<std::string, bool> follows_;  // of the informed clients
  bool is_followed_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_RESET_FENCE_H_
