#ifndef FULMAR_V2_MESSAGING_SERVICE_HANDLER_H_
#define FULMAR_V2_MESSAGING_SERVICE_HANDLER_H_

#include "absl/status/status.h"
#include "services/common/grpc/rpc_service.h"
#include "services/v2/call_info.h"

namespace fulmar::v2edge {

// What serves methods of the protocol's MessagingService; a server may have several of them. Its users are the clients, and who is not let in
// hears it as they expect it.
class MessagingService : public common::RpcService {
 public:
  MessagingService() : RpcService(kMessagingService, For::kUsers) { AnswerOnEveryLoop(); }

  // A response that has only a status; that of AckMessage has an entry, too, which Rust reads whatever the status says. A telemetry stream gets the
  // status and a failed end: Node sees the one, Java and Go the other, and after a clean end Java would wait for six seconds.
  void Refuse(common::ServerCall& call, const absl::Status& why) const final;
};

}  // namespace fulmar::v2edge

#endif  // FULMAR_V2_MESSAGING_SERVICE_HANDLER_H_
