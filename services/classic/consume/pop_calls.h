#ifndef FULMAR_CLASSIC_POP_CALLS_H_
#define FULMAR_CLASSIC_POP_CALLS_H_

#include <memory>
#include <string>

#include "absl/container/btree_map.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/broker/filter/filter_cache.h"
#include "services/classic/base/calls.h"

namespace fulmar::classic {

// POP_MESSAGE, ACK_MESSAGE and CHANGE_MESSAGE_INVISIBLETIME: what a simple consumer does over gRPC, but an attempt
// counts only if the client hands the message back. The receipt handle travels with each message, so no delivery is
// remembered here. Borrows: the calls. Threads: the loop's.
class PopCalls final : public ConsumerWatcher {
 public:
  // A shorter invisible time than `min_invisible` is raised to it: a client would repeat a refused request forever.
  PopCalls(Calls& calls, absl::Duration min_invisible);

  void OnHeartbeat(Session&) override {}
  void OnLeave(Session& session, const std::string& group) override;
  void OnEnd(Session& session) override;

 private:
  void Pop(const Call& call, Reply reply);
  absl::StatusOr<broker::ReceiveCommand> ToCommand(const Call& call);
  // Whether its client still waited for it.
  bool Finish(const Session& session, broker::ReceiveId id);

  const Core& core_;
  const absl::Duration min_invisible_;
  broker::FilterCache& filters_;
  // For each connection that has popped: its open requests, with their groups.
  absl::flat_hash_map<const Session*, absl::btree_map<broker::ReceiveId, std::string>> open_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_POP_CALLS_H_
