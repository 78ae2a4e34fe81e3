#ifndef FULMAR_BROKER_EDGE_STREAM_ENDS_H_
#define FULMAR_BROKER_EDGE_STREAM_ENDS_H_

#include <cstdint>
#include <optional>

#include "absl/container/flat_hash_map.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"

namespace fulmar::broker {

// Tells a telemetry stream that ended alone from one that ended with its connection. A broken connection takes all
// calls of its client with it, within moments; a proxy that closes an idle stream leaves the receives that wait beside
// it.
//
//   stream ends ─► Begin(): receives wait ─► a moment passes, and none of them is lost ─► End(): it ended alone
//
// Receives prove nothing if the client noticed the break first and has come back. Then they no longer come over the
// stream's connection, or it has a second stream. That they never came over it means nothing: some proxies make a
// connection for each call.
//
// `who` is the ClientHash() of a client's id and nonce.
// Threads: any, because the calls of one client can come over several connections.
class StreamEnds {
 public:
  void StreamOpened(uint64_t who, uint64_t connection, absl::Duration now) {
    absl::MutexLock lock(&mutex_);
    Client& client = clients_[who];
    Line& line = client.lines[connection];
    ++line.streams;
    if (client.receives > 0 && client.asks_over == connection) line.asked = now;
  }
  void ReceiveOpened(uint64_t who, uint64_t connection, absl::Duration now) {
    absl::MutexLock lock(&mutex_);
    Client& client = clients_[who];
    ++client.receives;
    client.asks_over = connection;
    if (const auto line = client.lines.find(connection); line != client.lines.end()) line->second.asked = now;
  }
  // `lost`: it ended without its client having got the answer.
  void ReceiveClosed(uint64_t who, bool lost) {
    absl::MutexLock lock(&mutex_);
    const auto client = clients_.find(who);
    if (--client->second.receives == 0 && client->second.lines.empty()) clients_.erase(client);
    if (lost) NoteLoss(who);
  }
  void ReceiveLost(uint64_t who) {
    absl::MutexLock lock(&mutex_);
    NoteLoss(who);
  }

  struct Begun {
    bool is_watched = false;             // it may have ended alone: End() will tell
    std::optional<absl::Duration> left;  // the client asks over another connection now: when it last did over this one
  };
  // Once for each StreamOpened().
  Begun Begin(uint64_t who, uint64_t connection) {
    absl::MutexLock lock(&mutex_);
    const auto found = clients_.find(who);
    Client& client = found->second;
    const auto line = client.lines.find(connection);
    Begun begun;
    if (client.asks_over != connection) begun.left = line->second.asked;
    const bool was_only = --line->second.streams == 0;
    begun.is_watched = client.receives > 0 && was_only && !begun.left.has_value();
    if (was_only) client.lines.erase(line);
    if (client.receives == 0 && client.lines.empty()) clients_.erase(found);
    if (begun.is_watched) ++watched_[who].streams;
    return begun;
  }
  // Once for each stream that is watched: whether the client's connection lives.
  bool End(uint64_t who) {
    absl::MutexLock lock(&mutex_);
    const auto watched = watched_.find(who);
    const bool lives = !watched->second.lost;
    if (--watched->second.streams == 0) watched_.erase(watched);
    return lives;
  }

 private:
  struct Line {
    int streams = 0;
    std::optional<absl::Duration> asked;  // when the last receive came over it
  };
  struct Client {
    int receives = 0;                           // that are open
    uint64_t asks_over = 0;                     // the connection of the last one
    absl::flat_hash_map<uint64_t, Line> lines;  // its connections that have streams
  };
  struct Watched {
    int streams = 0;  // that have just ended
    bool lost = false;
  };
  void NoteLoss(uint64_t who) {
    if (const auto watched = watched_.find(who); watched != watched_.end()) watched->second.lost = true;
  }

  absl::Mutex mutex_;
  absl::flat_hash_map<uint64_t, Client> clients_;  // that have receives or streams
  absl::flat_hash_map<uint64_t, Watched> watched_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_EDGE_STREAM_ENDS_H_
