#ifndef FULMAR_CLIENT_SESSION_PRESENCE_H_
#define FULMAR_CLIENT_SESSION_PRESENCE_H_

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "services/client/protocol/transport.h"
#include "services/client/session/logger.h"

namespace fulmar::client::internal {

// Shows servers that the client lives, by a telemetry stream to each and by heartbeats, and hears what they say.
// Borrows: the references. Threads: the loop.
class Presence {
 public:
  Presence(Rpc& rpc, Control& control, Logger& logger) : rpc_(rpc), control_(control), logger_(logger) {}

  // Keeps streams to exactly these.
  void Follow(const std::set<std::string>& addresses);
  void Beat();
  // After a change of the profile. WhenAccepted() then waits for the new answers.
  void SendSettings();
  // Waits until all servers have answered or failed. One that accepts the client is enough, unless another refuses it.
  void WhenAccepted(Instant deadline, DoneStatus done);
  // Says goodbye, so that the servers give the client's messages to others at once.
  void Leave(const Task& done);

  const Settings& settings() const { return settings_; }
  // Why the stream to this server is down, or why its last heartbeat has failed.
  Status StatusAt(const std::string& address) const;

  // The server has answered a heartbeat that left at `sent`.
  std::function<void(const std::string& address, Instant sent)> on_beat;
  // The stream to this server has ended, so it may have forgotten the client.
  std::function<void(const std::string& address)> on_cut;
  // The server at `address` asks how a transaction has ended.
  std::function<void(const std::string& address, ReceivedMessage half, std::string transaction_id)> on_check;
  OnLostChannel on_lost_channel;

 private:
  struct Link {
    std::string address;
    CallId call = 0;
    bool is_wanted = true, has_answered = false;
    std::optional<Status> state;  // none: no answer yet
    Status beat;
  };

  void Open(const std::shared_ptr<Link>& link);
  void AnswerWaiter();

  Rpc& rpc_;
  Control& control_;
  Logger& logger_;
  std::map<std::string, std::shared_ptr<Link>> links_;
  Settings settings_;
  DoneStatus waiter_;
  Instant waiter_deadline_;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_SESSION_PRESENCE_H_
