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
//
// A pull consumer fetches far ahead, and keeps its old offset until its application gets there. So after a pull of 0 to
// 15, its 16 can mean all or nothing. It counts once the client has saved an offset that cannot be an old one.
class ResetFence {
 public:
  // The offsets that members may still have from before. None if `highest` is the lower one.
  struct Old {
    int64_t lowest = 0, highest = -1;
  };
  enum class Client { kTakesTheOffset, kMayKeepItsOwn };

  ResetFence(int64_t place, Old old) : from_(place), to_(place), old_(old) {}

  // The client has been told that the group is at `place`. What it saves below that is its old offset.
  void Inform(const std::string& client, int64_t place, Client kind) {
    from_ = place;
    if (informed_.size() == kMaxClients && !informed_.contains(client)) informed_.erase(informed_.begin());
    informed_[client] = {.is_in_doubt = kind == Client::kMayKeepItsOwn};
  }
  // False: it has to go to the cursor first. That is so even if it is there, for it must drop what it has fetched.
  bool AdmitPull(const std::string& client, int64_t offset, int64_t cursor) {
    const auto known = informed_.find(client);
    if (known == informed_.end() || (!known->second.follows && (offset < from_ || offset > cursor))) return false;
    known->second.follows = is_followed_ = true;
    from_ = std::min(from_, offset);
    return true;
  }
  // A pull has been answered up to here. One that has waited since before the fence says nothing.
  void Served(const std::string& client, int64_t next, bool with_messages) {
    const auto known = informed_.find(client);
    if (known == informed_.end() || !known->second.follows) return;
    to_ = std::max(to_, next);
    known->second.has_messages |= with_messages;
  }
  bool AdmitSave(const std::string& client, int64_t offset) {
    if (offset < from_ || offset > to_) return false;
    const auto known = informed_.find(client);
    if (MayBeOld(offset)) return known != informed_.end() && known->second.follows && !known->second.is_in_doubt;
    if (known != informed_.end()) known->second.is_in_doubt = false;
    return true;
  }

  // If the queue has not grown, a quick client in doubt would be back at its old offset before it has saved another
  // one, and stay in doubt until the next message is sent. So its pulls end one message earlier, provided that it has
  // got a message before that one. A client with a filter may get none of the newer messages, so it always pauses.
  struct Pause {
    int64_t before = INT64_MAX;
    bool has_messages = false;
  };
  Pause PauseFor(const std::string& client, int64_t pulls_from, int64_t queue_end, bool has_filter) const {
    const auto known = informed_.find(client);
    if (known == informed_.end() || !known->second.is_in_doubt) return {};
    const int64_t sure_end = has_filter ? old_.highest : queue_end;
    if (!MayBeOld(sure_end) || pulls_from >= old_.lowest) return {};
    return {.before = old_.lowest - 1, .has_messages = known->second.has_messages};
  }

  bool Knows(const std::string& client) const { return informed_.contains(client); }
  bool is_followed() const { return is_followed_; }

 private:
  static constexpr size_t kMaxClients = 16;  // one that is forgotten is sent to the cursor once more

  struct Informed {
    bool follows = false, is_in_doubt = false, has_messages = false;
  };
  bool MayBeOld(int64_t offset) const { return old_.lowest <= offset && offset <= old_.highest; }

  int64_t from_, to_;
  Old old_;
  absl::btree_map<std::string, Informed> informed_;
  bool is_followed_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_RESET_FENCE_H_
