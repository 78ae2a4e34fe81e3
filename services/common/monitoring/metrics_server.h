#ifndef FULMAR_COMMON_METRICS_SERVER_H_
#define FULMAR_COMMON_METRICS_SERVER_H_

#include <functional>
#include <list>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/common/monitoring/metrics.h"
#include "services/common/net/http_request.h"
#include "services/common/system/fd.h"
#include "services/common/threads/event_loop.h"

namespace fulmar::common {

// A small HTTP server for machines that watch: GET /metrics in Prometheus' text format, GET /healthz with 200 "ok" or
// 503 and the reason. A note on the next line says what is wrong and keeps nothing from serving. GET /readyz answers for `ready` in the same way. Its own thread never waits for any client, so it
// answers while the core is busy or stuck, and whatever others send or do not read. Who takes longer than ten seconds is cut off; of too many
// clients the oldest.
// Borrows: `metrics` and what `health` looks at; both outlive it. `health` is called on that thread.
class MetricsServer final : private Watcher {
 public:
  using Health = std::function<absl::Status()>;
  using Note = std::function<std::string()>;

  // Listens on `address` ("127.0.0.1:9464", "[::]:9464"; port 0: any free one). Errors: InvalidArgument (not
  // HOST:PORT), Unavailable (cannot be bound, with the reason).
  static absl::StatusOr<std::unique_ptr<MetricsServer>> Start(const std::string& address, const Metrics& metrics,
                                                              Health health, Note note = nullptr, Health ready = nullptr);
  ~MetricsServer() override;  // stops listening and joins

  int port() const { return port_; }

 private:
  class Connection;

  MetricsServer(Fd socket, const Metrics& metrics, Health health, Note note, Health ready);
  void OnReady(uint32_t events) override;  // somebody connects
  void Tick();
  void Close(Connection& connection);
  HttpResponse Answer(const HttpRequest& request) const;

  const Fd socket_;
  const int port_;
  const Metrics& metrics_;
  const Health health_;
  const Note note_;
  const Health ready_;  // null: the same as health_
  EventLoop loop_{"metrics"};
  // Of the loop.
  std::list<std::unique_ptr<Connection>> connections_;  // in the order of their coming
  bool is_paused_ = false;                              // no more are accepted until the next tick
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_METRICS_SERVER_H_
