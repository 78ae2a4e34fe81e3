#ifndef FULMAR_GATEWAY_LINK_MESSAGE_RUNS_H_
#define FULMAR_GATEWAY_LINK_MESSAGE_RUNS_H_

#include <cstddef>
#include <list>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "services/common/base/bytes.h"

namespace fulmar::gateway {

// What gRPC puts before a message: 0 for "not compressed", and the size in 4 bytes, big-endian.
std::string PrefixOf(size_t message_bytes);

// Keeps the gRPC messages of a stream until they are taken. Those that came together stay together, with their
// prefixes, so that they can be passed on in one piece.
//
//   added   | a b c d₁ | d₂ | d₃ e f |
//   runs    | a b c | d | e f |
//
// Each byte is copied once, and Add() makes at most two runs, however many messages it gets.
class MessageRuns {
 public:
  // False: a message is compressed, or this is no gRPC. Add nothing after that.
  bool Add(std::string_view bytes);
  // These two copy nothing. The first takes messages with their prefixes. If it gets them in pieces that end inside a
  // message, only NextRun() can take them. The second takes one message without its prefix.
  void AddRun(common::SharedBytes run);
  void AddMessage(common::SharedBytes message) { runs_.push_back({std::move(message), false}); }

  // Both count only whole messages. The view has no prefix, and lasts until its message is taken.
  bool empty() const { return runs_.empty(); }
  std::string_view front() const;
  // The last message has begun, and is not whole yet.
  bool is_inside_message() const { return !partial_.empty(); }

  // One message without its prefix.
  std::optional<common::SharedBytes> Next();
  // One or more whole messages with their prefixes.
  std::optional<common::SharedBytes> NextRun();

 private:
  struct Run {
    common::SharedBytes bytes;
    bool has_prefixes = true;
  };

  // Moves from `bytes` to partial_ what belongs to that message.
  void Continue(std::string_view& bytes);

  std::list<Run> runs_;  // unlike a deque, it takes no memory while a receive is parked
  std::string partial_;
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_LINK_MESSAGE_RUNS_H_
