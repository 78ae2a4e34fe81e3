#ifndef FULMAR_CLASSIC_CALLS_H_
#define FULMAR_CLASSIC_CALLS_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "services/broker/api/shard.h"
#include "services/broker/edge/with_user.h"
#include "services/broker/filter/filter_cache.h"
#include "services/classic/base/answer.h"
#include "services/classic/base/held_calls.h"
#include "services/classic/base/session.h"
#include "services/classic/wire/cluster_name.h"
#include "services/classic/wire/frame.h"
#include "services/common/security/access_control.h"
#include "services/common/security/guess_turns.h"
#include "services/common/system/clock.h"
#include "services/common/system/random.h"
#include "services/common/threads/executor.h"
#include "services/registry/route_source.h"
#include "services/v2/refusals.h"

namespace fulmar::classic {

// What the handlers of one loop work with. All of it outlives them.
struct Core {
  broker::Shard& shard;
  registry::RouteSource& routes;
  common::Executor& loop;
  common::Clock& clock;
  common::Random& random;
  security::AccessControl* access = nullptr;  // null: everybody may do everything
  std::string shard_name;                     // the broker name that clients are told
  std::string cluster = kDefaultClusterName;
  std::string advertised;  // HOST:PORT that clients are told; empty: the address that each has connected to
  bool auto_create_topics = true;
  int32_t auto_create_queues = 4;
  uint64_t replica = 0;  // which one of the shard's; 0: it is the only one
};

// A request, who made it and what he may do.
struct Call {
  Frame request;
  std::shared_ptr<Session> session;  // never null
  security::Caller caller;           // each handler checks it for the topics and groups that it is asked about

  const Fields& fields() const { return request.fields; }
  broker::ClientRef client() const { return broker::WithUser(session->client(), caller); }
};

// Hears who consumes. It is called on the session's loop.
class ConsumerWatcher {
 public:
  virtual ~ConsumerWatcher() = default;
  // With each heartbeat; session.heartbeat() is the new one already. It names all groups of the client; those that it
  // does not name any more were left. A heartbeat whose client may not use one of its groups is refused before.
  virtual void OnHeartbeat(Session& session) = 0;
  // The client has taken a producer group or a consumer group out of session.heartbeat().
  virtual void OnUnregister(Session& /*session*/) {}
  // The client says that it leaves the group (it may still send offsets afterwards).
  virtual void OnLeave(Session& session, const std::string& group) = 0;
  // The connection has ended, and with it the membership in all groups.
  virtual void OnEnd(Session& session) = 0;
};

// What the call tables of all loops have in common, because its bounds hold for the whole process. Threads: any.
struct SharedBounds {
  SharedBounds(common::Executor& timers, common::Clock& clock, const security::AccessControl* access)
      : guess_turns(timers, clock, access) {}

  security::GuessTurns guess_turns;
  broker::FilterCache filters;
  std::atomic<size_t> kept_end_bytes = 0;  // see KeptEnds
};

// The table from request codes to their handlers. Each loop of a process that classic clients talk to has one.
// Borrows: everything given, and the watchers. Threads: the loop's; what is added, before the first request.
class CallTable {
 public:
  using Handler = std::function<void(Call call, Reply reply)>;

  // `access` null: everybody may do everything. `shared` null: this is the only table.
  CallTable(common::Executor& loop, common::Clock& clock, security::AccessControl* access,
            std::shared_ptr<SharedBounds> shared = nullptr)
      : loop_(loop),
        clock_(clock),
        access_(access),
        shared_(shared != nullptr ? std::move(shared) : std::make_shared<SharedBounds>(loop, clock, access)) {}
  CallTable(const CallTable&) = delete;
  CallTable& operator=(const CallTable&) = delete;

  common::Executor& loop() const { return loop_; }
  common::Clock& clock() const { return clock_; }
  SharedBounds& shared() const { return *shared_; }
  // Whether the caller's administration goes into the audit log.
  bool Audits(const security::Caller& caller) const {
    return access_ != nullptr && access_->TrailOf(caller) != nullptr;
  }

  // One handler for each code.
  void Add(RequestCode code, Handler handler);
  // Calls wait for the handler that was added until `may_run` is true. It gets the steady time at which the call came.
  void HoldUntil(RequestCode code, std::function<bool(const Call&, absl::Duration came)> may_run);
  void AddWatcher(ConsumerWatcher& watcher) { watchers_.push_back(&watcher); }
  const std::vector<ConsumerWatcher*>& watchers() const { return watchers_; }
  void CountRefusalsIn(v2edge::Refusals& refusals) { refusals_ = &refusals; }
  // The server closes this connection, and will not answer the client's requests.
  void CountCut(const Session& session, const absl::Status& why) const;
  // For every code that has none. Without it, they are answered with kRequestCodeNotSupported.
  void AddForOthers(Handler handler) { others_ = std::move(handler); }

  // Runs the handler of the request, unless its sender cannot show who he is. `write` gets the answer, unless it is a
  // one-way request. After wrong signatures, the request may have to wait for its turn.
  void Serve(std::shared_ptr<Session> session, Frame request, std::function<void(Frame)> write);

 private:
  // `call.caller` is what an earlier try has given.
  security::Caller Admit(const Call& call) const;
  void ServeAdmitted(Call call, std::function<void(Frame)> write);
  void AwaitTurn(Call call, Reply reply);
  void Run(Call call, Reply reply);

  common::Executor& loop_;
  common::Clock& clock_;
  security::AccessControl* const access_;
  const std::shared_ptr<SharedBounds> shared_;
  absl::flat_hash_map<int32_t, Handler> handlers_;
  std::vector<ConsumerWatcher*> watchers_;
  Handler others_;
  HeldCalls without_keys_, held_;
  v2edge::Refusals* refusals_ = nullptr;
};

// The same in front of a shard.
class Calls : public CallTable {
 public:
  explicit Calls(Core core, std::shared_ptr<SharedBounds> shared = nullptr)
      : CallTable(core.loop, core.clock, core.access, std::move(shared)), core_(std::move(core)) {}

  const Core& core() const { return core_; }

 private:
  const Core core_;
};

// For callbacks of the shard, which run on its own thread: runs `then` on the loop with the same result.
template <class T, class Then>
auto OnLoop(common::Executor& loop, Then then) {
  return [&loop, then = std::move(then)](T result) mutable {
    loop.Post([then = std::move(then), result = std::move(result)]() mutable { std::move(then)(std::move(result)); });
  };
}

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CALLS_H_
