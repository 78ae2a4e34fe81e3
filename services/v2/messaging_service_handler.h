#ifndef FULMAR_V2_MESSAGING_SERVICE_HANDLER_H_
#define FULMAR_V2_MESSAGING_SERVICE_HANDLER_H_

#include <optional>
#include <string_view>

#include "absl/status/status.h"
#include "services/common/grpc/rpc_service.h"
#include "services/v2/call_info.h"
#include "services/v2/rpc_metrics.h"

namespace fulmar::v2edge {

// What serves methods of the protocol's MessagingService; a server may have several of them. Its users are the clients, and who is not let in
// hears it as they expect it.
class MessagingService : public common::RpcService {
 public:
  // `metrics` count the calls that are not let in.
  explicit MessagingService(RpcMetrics* metrics = nullptr) : RpcService(kMessagingService, For::kUsers), refused_(metrics) { AnswerOnEveryLoop(); }

  // A response that has only a status; that of AckMessage has an entry, too, which Rust reads whatever the status says. A telemetry stream gets the
  // status and a failed end: Node sees the one, Java and Go the other, and after a clean end Java would wait for six seconds.
  void Refuse(common::ServerCall& call, const absl::Status& why) const final;

 private:
  RpcMetrics* const refused_;
};

// Nothing for the methods that neither send nor receive, and do not prepare that.
std::optional<CallKind> KindOfMethod(std::string_view name);

}  // namespace fulmar::v2edge

#endif  // FULMAR_V2_MESSAGING_SERVICE_HANDLER_H_
