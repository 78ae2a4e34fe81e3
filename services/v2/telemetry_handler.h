#ifndef FULMAR_V2_TELEMETRY_HANDLER_H_
#define FULMAR_V2_TELEMETRY_HANDLER_H_

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/btree_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "apache/rocketmq/v2/service.pb.h"
#include "services/common/grpc/rpc_service.h"
#include "services/common/threads/executor.h"
#include "services/index/definitions.h"
#include "services/index/may_create.h"
#include "services/v2/settings_convert.h"

namespace fulmar::v2edge {

// What telemetry needs of the server behind it. Threads: called on any.
class TelemetryHost {
 public:
  virtual ~TelemetryHost() = default;
  virtual absl::Status CheckFilter(int32_t type, std::string_view expression) = 0;
  // The definition of a group, made first where that is allowed. `done` exactly once, on the loop that has called, not inside the call.
  virtual void ResolveGroup(std::string group, index::MayCreate may_create, absl::AnyInvocable<void(absl::StatusOr<index::GroupDefinition>) &&> done) = 0;
  // The same for a consumer of `topics`: nothing that is sent to a broadcast group after the answer passes this client by.
  virtual void ResolveConsumer(const CallInfo& call, std::string group, std::vector<std::string> topics,
                               absl::AnyInvocable<void(absl::StatusOr<index::GroupDefinition>) &&> done) = 0;
  virtual void StreamOpened(const CallInfo& call) = 0;
  virtual void StreamEnded(const CallInfo& call) = 0;
  // The client said something; `group` is empty for producers.
  virtual void ClientSeen(const CallInfo& call, const std::string& group) = 0;
  // The client's settings were refused, so it will neither send nor receive. `group` is empty for producers.
  virtual void RefusedSettings(const CallInfo& /*call*/, const std::string& /*group*/, const absl::Status& /*why*/) {}
  // A consumer named its filter in a topic.
  virtual void FiltersBy(const CallInfo& /*call*/, const std::string& /*group*/, std::string /*topic*/, int32_t /*type*/, std::string_view /*expression*/) {}
  // A producer named the topics that it sends to; clients that find them out by sending may name none.
  virtual void ProducesTo(const CallInfo& /*call*/, std::vector<std::string> /*topics*/) {}
};

// The telemetry streams of all clients: answers settings, takes the clients' answers to commands.
//
// A client may have several streams at once (reconnects, several sessions to one address, ids that repeat after a restart). All of them are
// served until their client ends them: cutting the older one would make two sessions of one client cut each other for ever.
// Borrows: the host, which outlives it. Threads: any.
class TelemetryHandler {
 public:
  TelemetryHandler(SettingsOptions options, TelemetryHost& host);
  ~TelemetryHandler();  // all streams have ended
  TelemetryHandler(const TelemetryHandler&) = delete;
  TelemetryHandler& operator=(const TelemetryHandler&) = delete;

  // The RPC method.
  void Open(common::ServerCall& call);

  // Tells consumers whose group has got another retry policy since they were told the last one. Clients ask for their settings every five minutes
  // only. For the streams of the loop that calls it.
  void TellNewPolicies();

  struct Channels {
    std::string group, topic;
    std::vector<std::string> names;
  };
  // Tells a lite consumer of this group and topic that another member has taken the channels. `is_loser` chooses among clients with one id.
  void TellLostChannels(std::string_view client_id, absl::FunctionRef<bool(uint64_t nonce)> is_loser, const Channels& lost);

  // Runs once, on any thread, maybe inside the call: whether the transport took the command over.
  using Taken = absl::AnyInvocable<void(bool taken) &&>;
  struct OpenStream {
    enum class Role { kNotSaid, kProducer, kConsumer };
    CallInfo call;
    Role role = Role::kNotSaid;
    std::vector<std::string> topics;  // that a producer has named
    bool is_of_our_library = false;
    std::function<void(pb::TelemetryCommand, Taken)> write;
  };
  // The newest comes last. They may be of different clients and users, because anybody can choose any id.
  std::vector<OpenStream> StreamsOf(std::string_view client_id) const;
  // The streams of the loop that calls it. The settings are empty until the first ones were answered.
  void ForEachStream(absl::FunctionRef<void(const common::CallContext& call, const pb::Settings& settings)> visit) const;
  // The client has said that it ends, so ForEachStream() leaves it out. Go's client keeps its stream open after that.
  void OnTermination(std::string_view client_id, std::string_view group);
  // Closes the client's connections; a gateway does that when the stream ends with ABORTED. False: it has no stream.
  bool Disconnect(std::string_view client_id);
  // Ends all streams, and new ones at once, with UNAVAILABLE, upon which clients connect again elsewhere or later.
  void Stop();
  size_t streams() const;

 private:
  class Stream;
  void Add(std::shared_ptr<Stream> stream);
  void Remove(const std::shared_ptr<Stream>& stream);

  const SettingsOptions options_;
  TelemetryHost& host_;
  mutable absl::Mutex mutex_;
  absl::flat_hash_set<std::shared_ptr<Stream>> streams_ ABSL_GUARDED_BY(mutex_);
  absl::btree_map<std::string, std::vector<std::shared_ptr<Stream>>, std::less<>> of_client_ ABSL_GUARDED_BY(mutex_);  // the newest last
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace fulmar::v2edge

#endif  // FULMAR_V2_TELEMETRY_HANDLER_H_
