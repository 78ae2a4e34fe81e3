#ifndef FULMAR_HTTP1_METRICS_SERVER_H_
#define FULMAR_HTTP1_METRICS_SERVER_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/common/monitoring/metrics.h"
#include "services/common/net/acceptor.h"
#include "services/common/system/fd.h"
#include "services/common/threads/event_loop.h"
#include "services/http1/http_server.h"

namespace fulmar::http1 {

// The pages for machines that watch a process. /metrics has Prometheus' text format. /healthz and /readyz answer with
// 200 and "ok", or with 503 and the reason; a note on the next line says what is wrong but keeps nothing from serving.
//
// It has its own thread, so it answers while the core is busy or stuck. It accepts every connection and closes the
// oldest of too many, so that slow clients cannot lock a health check out.
// Borrows: `metrics` and what the functions look at; both outlive it. The functions are called on that thread.
class MetricsServer final : private common::Watcher {
 public:
  static constexpr int kMaxConnections = 100;

  using Health = std::function<absl::Status()>;
  using Note = std::function<std::string()>;

  // Listens on `address`, such as "127.0.0.1:9464" or "[::]:9464". Port 0 is any free one. Without `ready`, /readyz
  // answers like /healthz. Errors: InvalidArgument (not HOST:PORT), Unavailable (cannot be bound, with the reason).
  static absl::StatusOr<std::unique_ptr<MetricsServer>> Start(const std::string& address,
                                                              const common::Metrics& metrics, Health health,
                                                              Note note = nullptr, Health ready = nullptr);
  ~MetricsServer() override { loop_.Stop(); }
  MetricsServer(const MetricsServer&) = delete;
  MetricsServer& operator=(const MetricsServer&) = delete;

  [[nodiscard]] int port() const { return port_; }

 private:
  MetricsServer(common::Fd socket, const common::Metrics& metrics, Health health, Note note, Health ready);
  // Accepts connections.
  void OnReady(uint32_t events) override;
  [[nodiscard]] Response Answer(const RequestHead& request) const;

  const common::Fd socket_;
  const int port_;
  common::Acceptor acceptor_;
  const common::Metrics& metrics_;
  const Health health_;
  const Note note_;
  const Health ready_;
  common::EventLoop loop_{"metrics"};
  HttpServer http_;
};

}  // namespace fulmar::http1

#endif  // FULMAR_HTTP1_METRICS_SERVER_H_
