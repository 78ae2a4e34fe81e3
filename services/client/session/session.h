#ifndef FULMAR_CLIENT_SESSION_SESSION_H_
#define FULMAR_CLIENT_SESSION_SESSION_H_

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "services/client/protocol/streams.h"
#include "services/client/protocol/transport.h"
#include "services/client/session/logger.h"
#include "services/client/session/namesakes.h"
#include "services/client/session/presence.h"
#include "services/client/session/routes.h"

namespace fulmar::client::internal {

// What every producer and consumer has: the loop, connections, routes, presence, log and statistics.
// Its owner must call Stop() before it destroys anything that tasks of the loop refer to.
class Session {
 public:
  // One attempt of a call.
  using Attempt = std::function<void(const Place& at, DoneStatus done)>;

  // Checks the arguments, but does not connect. Errors: kInvalidArgument.
  static Result<std::unique_ptr<Session>> Create(ConnectionOptions options, Profile profile);
  Session(Dialer dialer, Profile profile);
  ~Session() { Stop(); }

  // From any thread.
  Loop& loop() { return rpc_.loop(); }
  Logger& logger() { return logger_; }
  const ConnectionOptions& options() const { return rpc_.dialer().options(); }
  Statistics ReadStatistics();

  // These wait, and are for other threads than the loop.
  // Returns when the topics of the profile have routes, and a server has accepted the client.
  Status Start();
  Result<Route> WaitForRoute(const std::string& topic);
  // Call() with the retry timeout.
  Status CallAndWait(const Place& place, const Attempt& attempt);
  // Both return when the servers know it. Once they have accepted a subscription, `confirm` waits for the shards to
  // have its filter. The change holds only after OK and kTimeout.
  Status Subscribe(const Subscription& subscription, const std::function<Status()>& confirm);
  Status Unsubscribe(const std::string& topic);
  void CloseAndWait();
  void Stop() { rpc_.Stop(); }

  // The rest is for the loop.
  Control& control() { return control_; }
  Batches& batches() { return batches_; }
  Streams& streams() { return streams_; }
  Rpc& rpc() { return rpc_; }
  Routes& routes() { return routes_; }
  Presence& presence() { return presence_; }
  Statistics& statistics() { return statistics_; }
  // Of a consumer, without one that servers have yet to accept. Their topics have routes.
  const std::vector<Subscription>& subscriptions() const { return subscriptions_; }
  bool is_closed() const { return is_closed_; }
  void Cancel(CallId call) { rpc_.Cancel(call); }
  // Runs the task again and again until the session is closed.
  void Every(Duration period, const Task& task);
  // Repeats after transient errors until `deadline`, each time at the address that the shard then has.
  void Call(const Place& place, Instant deadline, const Attempt& attempt, const DoneStatus& done, int failures = 0);
  // Whether to try a stream for this topic, to this shard at this address.
  bool MayStream(const Place& place) const;
  // Not for the next while. Other topics are concerned only if the server lacks streams.
  void AvoidStreams(const Place& place, const Status& why);
  // Tells a shard a filter, and takes no message. OK: the shard has confirmed it.
  bool CanIntroduce(const Place& place) const { return MayStream(place) || presence_.settings().takes_unseen; }
  void Introduce(const Place& from, const Filter& filter, DoneStatus done);
  // Adds a topic to a producer's profile.
  void Declare(const std::string& topic);
  // Says goodbye, and ends all calls. Only the first call counts.
  void Close(const Task& done);

  Task on_routes;  // one has changed, or the subscriptions have

 private:
  Status Propose(const Subscription& subscription);
  // Needs no consent.
  Status Change(const std::vector<Subscription>& subscriptions);
  void IntroduceByCall(const Place& from, const Filter& filter, const DoneStatus& done);
  void StartTimers();
  void FollowRoutes();
  void TellSubscriptions(DoneStatus done);

  Profile profile_;
  std::vector<Subscription> subscriptions_ = profile_.subscriptions;
  std::mutex changing_subscriptions_;  // one thread at a time
  Rpc rpc_;
  Logger logger_{rpc_.loop(), options()};
  Control control_{rpc_, profile_};
  Batches batches_{rpc_, profile_};
  Streams streams_{rpc_, profile_};
  Routes routes_{options().endpoints, control_, logger_, [this] { FollowRoutes(); }};
  Presence presence_{rpc_, control_, logger_};
  Statistics statistics_;
  // By address, shard and topic. An empty topic stands for all.
  std::map<std::tuple<std::string, std::string, std::string>, Instant> no_streams_until_;
  bool is_started_ = false, is_closed_ = false;
  Event closed_;
  std::shared_ptr<const uint64_t> sender_nonce_;
};

// How long a client waits for servers to accept it, or a change of it.
Instant EndOfAcceptance(const ConnectionOptions& options);
Status NoSubscription(const std::string& topic);
Status ShardIsAway();
bool IsOneFilterTooMany(const Status& refusal);
// For a Subscribe() that servers have accepted. `why` may be OK.
Status FilterNotConfirmed(const Place& at, const Status& why);

// Servers end longer polls early.
inline constexpr Duration kLongPoll = std::chrono::seconds(20);

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_SESSION_SESSION_H_
