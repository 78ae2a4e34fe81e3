#ifndef FULMAR_CLASSIC_CONSUME_PULL_H_
#define FULMAR_CLASSIC_CONSUME_PULL_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "services/broker/filter/filter_cache.h"
#include "services/classic/base/calls.h"
#include "services/classic/consume/consume_members.h"

namespace fulmar::classic {

// Answers PULL_MESSAGE and LITE_PULL_MESSAGE. A client has one such call open for each of its queues.
// Borrows: the calls and the members. Threads: the loop's.
class ConsumePull final : public ConsumerWatcher {
 public:
  // Also makes `members` a watcher of the calls, because they must hear of a heartbeat before the pulls do.
  ConsumePull(Calls& calls, ConsumeMembers& members);

  // Pulls that wait with a filter which the client has changed are answered, and the client repeats them.
  void OnHeartbeat(Session& session) override;
  void OnLeave(Session&, const std::string&) override {}
  // Nobody waits for its pulls any more.
  void OnEnd(Session& session) override;

 private:
  struct OpenPull {
    std::string group, topic;
    bool has_own_filter = false;
    // The filter that was announced when the pull came.
    std::optional<std::string> expression = std::nullopt;
    bool is_sql = false;
    bool is_outdated = false;
  };
  using OpenPulls = absl::btree_map<broker::ReceiveId, OpenPull>;

  // Runs `then` after the heartbeat, or after three seconds at the latest. Never runs it if the connection ends before.
  void AfterHeartbeat(Session& session, absl::AnyInvocable<void() &&> then);
  void StopWaiting(const Session& session);
  // Returns whether its filter was changed meanwhile.
  bool Close(const Session* session, broker::ReceiveId id);
  void Pull(Call call, Reply reply);
  // `member` and `announced`: what the last heartbeat says of the pull's group and topic; null: nothing.
  absl::StatusOr<broker::PullCommand> ToCommand(const Call& call, const ConsumerGroup* member,
                                                const Subscription* announced);
  // Nothing: only the client knows its tags.
  absl::StatusOr<std::optional<broker::Filter>> FilterOf(const Call& call, std::string_view group,
                                                         const Subscription* known, bool is_in_request);

  const Core& core_;
  broker::FilterCache& filters_;
  absl::flat_hash_map<const Session*, OpenPulls> open_;
  absl::flat_hash_map<const Session*, std::vector<absl::AnyInvocable<void() &&>>> waiting_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CONSUME_PULL_H_
