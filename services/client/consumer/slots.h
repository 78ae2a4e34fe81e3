#ifndef FULMAR_CLIENT_CONSUMER_SLOTS_H_
#define FULMAR_CLIENT_CONSUMER_SLOTS_H_

#include <cstddef>
#include <optional>
#include <utility>
#include <vector>

#include "services/client/protocol/loop.h"

namespace fulmar::client::internal {

class Feed;

// Shares the threads of a push consumer without prefetch among its feeds. Each thread is a slot for one message.
//
// A feed that gets a message and no slot gives the message back, and joins a line. One slot is kept for each feed in
// the line, in their order. Otherwise the shard that answers first would get every slot for as long as it has messages.
// Borrows: the loop. Threads: the loop.
class Slots {
 public:
  // `wake` runs as a task of its own when a feed may have got room.
  Slots(Loop& loop, size_t slots, Task wake) : loop_(loop), slots_(slots), wake_(std::move(wake)) {}

  // How many more messages the feed may take now.
  size_t RoomFor(const Feed& feed) const;
  bool IsInLine(const Feed& feed) const;
  // Call it when a message has arrived. False: the feed must give it back, and is now in the line.
  bool Admit(const Feed& feed);
  // A feed that filled `before` slots now fills `now`.
  void Count(size_t before, size_t now);

 private:
  void WatchLine();

  Loop& loop_;
  const size_t slots_;
  const Task wake_;
  size_t filled_ = 0;
  std::vector<const Feed*> line_;
  std::optional<Loop::Timer> end_of_line_;  // set while a slot is kept for the line
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_SLOTS_H_
