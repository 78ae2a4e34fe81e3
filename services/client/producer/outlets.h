#ifndef FULMAR_CLIENT_PRODUCER_OUTLETS_H_
#define FULMAR_CLIENT_PRODUCER_OUTLETS_H_

#include <cstddef>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "services/client/session/session.h"

namespace fulmar::client::internal {

enum class Way { kStream, kCalls, kSingleCalls };

// Sends batches over a Publish stream for each topic, shard and address, or else by official calls.
// Borrows: `session`. Threads: the loop.
class Outlets {
 public:
  // Runs exactly once, later. No result: no server has looked at the messages, for example because an earlier batch has
  // ended the stream. Send them again, as WayTo() says then; that is no attempt.
  using Sent = std::function<void(std::optional<Result<Receipts>>)>;

  explicit Outlets(Session& session) : session_(session) {}

  void Send(const SendBatch& batch, Sent done);
  // The answer of a call has a verdict for each message, while a stream ends at the first refusal.
  void SendByCall(const SendBatch& batch, Sent done);
  // As far as it is known. kStream: one has stored something.
  Way WayTo(const Place& to) const;
  // The stream of Way::kStream, which takes the next batch; or 0.
  CallId StreamTo(const Place& to) const;

 private:
  struct Unanswered {
    size_t messages;
    Duration patience;  // with a silent stream
    Sent done;
  };
  struct Stream {
    Place to{};
    size_t connection = 0;
    CallId call = 0;
    std::deque<Unanswered> batches{};
    Instant silent_since{};
    Loop::Timer timer{};
    bool has_stored = false, is_ending = false;
  };
  struct Peer {
    bool is_fulmar = false;
    Instant known_until{};
  };
  using Key = std::tuple<std::string, std::string, std::string>;

  static auto KeyOf(const Place& to) { return std::tie(to.topic, to.shard, to.address); }
  // Null: the batch has to go by a call.
  Stream* Write(const SendBatch& batch);
  std::optional<bool> IsFulmar(const std::string& address) const;
  static Instant EndOfSilence(const Stream& stream);
  void EndAt(Stream& stream, Instant time);
  void OnStored(Stream& stream, Receipts receipts);
  void OnEnd(Stream& stream, const Status& end);

  Session& session_;
  std::map<Key, Stream, std::less<>> streams_;
  std::vector<size_t> open_on_ = {0};  // the number of streams on each connection
  std::map<std::string, Peer> peers_;  // by address
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_PRODUCER_OUTLETS_H_
