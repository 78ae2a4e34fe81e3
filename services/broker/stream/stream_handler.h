#ifndef FULMAR_BROKER_STREAM_STREAM_HANDLER_H_
#define FULMAR_BROKER_STREAM_STREAM_HANDLER_H_

#include <atomic>
#include <functional>
#include <memory>

#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "services/broker/stream/stream_session.h"
#include "services/common/grpc/grpc_server.h"
#include "services/common/grpc/rpc_service.h"
#include "services/common/monitoring/metrics.h"
#include "services/v2/rpc_metrics.h"

namespace fulmar::broker {

struct StreamEdge;

inline constexpr const char* kStreamService = "fulmar.stream.v1.StreamService";
inline constexpr const char* kStreamCodeTrailer = "fulmar-v2-code";

// The StreamService: connects each call with a session, of a shard or of a gateway.
// Borrows: everything given; it outlives the server's Shutdown(). Threads: the server's loops, unless said otherwise.
class StreamHandler final : public common::RpcService {
 public:
  // The context lasts as long as the line.
  using MakeSession =
      std::function<std::shared_ptr<StreamSession>(StreamLine& line, const common::CallContext& context)>;
  struct Sessions {
    MakeSession publish, consume;
  };
  // Those of a shard.
  static Sessions SessionsOf(std::shared_ptr<common::PerLoop<StreamEdge>> edges);

  // The service is added to `server` here.
  StreamHandler(Sessions sessions, common::GrpcServer& server, v2edge::RpcMetrics& metrics);

  // Ends all streams with UNAVAILABLE, and refuses new ones. Before the shard stops; from another thread, which waits
  // until the sessions know.
  void Stop();

  // These two are about the streams of the loop that calls them.
  void ForEachStream(absl::FunctionRef<void(const common::CallContext& call, bool publishes)> visit) const;
  // Ends the client's streams as Stop() does, so that nothing counts against its messages. False: it has none.
  bool Disconnect(std::string_view client_id);

  void Refuse(common::ServerCall& call, const absl::Status& why) const override;

 private:
  class Call;
  void Publish(common::ServerCall* call) { Open(*call, sessions_.publish, publishers_); }
  void Consume(common::ServerCall* call);
  void Open(common::ServerCall& call, const MakeSession& make, common::Gauge& gauge);

  const Sessions sessions_;
  v2edge::RpcMetrics& metrics_;
  const common::EventLoops& loops_;
  common::Gauge &publishers_, &consumers_;
  struct OfLoop {
    absl::flat_hash_set<Call*> open;
    absl::Status stopped;
  };
  common::PerLoop<OfLoop> of_loop_{loops_};
  std::atomic<size_t> open_ = 0;  // of all loops
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STREAM_STREAM_HANDLER_H_
