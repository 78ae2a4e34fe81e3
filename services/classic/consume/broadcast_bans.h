#ifndef FULMAR_CLASSIC_CONSUME_BROADCAST_BANS_H_
#define FULMAR_CLASSIC_CONSUME_BROADCAST_BANS_H_

#include <memory>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "services/classic/base/calls.h"
#include "services/index/ports.h"

namespace fulmar::classic {

// Knows which groups have consumeBroadcastEnable=false. The offset service stores that, and a change takes some seconds
// to count here. While the service is away, its last answer counts, and a group without one may broadcast.
// Borrows: the core and the definitions. Threads: the loop's.
class BroadcastBans {
 public:
  BroadcastBans(const Core& core, index::DefinitionStore& definitions) : core_(core), definitions_(definitions) {}

  // Runs `done` inside the call, unless the group is new here. Errors: Forbidden.
  void Check(const std::string& group, index::DoneStatus done);

 private:
  struct Known {
    bool is_banned = false;
    absl::Duration ask_again_at;  // by the steady clock
  };

  void Ask(const std::string& group, index::DoneStatus done);

  const Core& core_;
  index::DefinitionStore& definitions_;
  absl::flat_hash_map<std::string, Known> known_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CONSUME_BROADCAST_BANS_H_
