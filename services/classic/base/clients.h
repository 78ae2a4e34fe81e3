#ifndef FULMAR_CLASSIC_CLIENTS_H_
#define FULMAR_CLASSIC_CLIENTS_H_

#include <memory>
#include <string>
#include <string_view>

#include "absl/container/btree_map.h"
#include "absl/functional/function_ref.h"
#include "services/classic/base/calls.h"

namespace fulmar::classic {

// Finds connected clients by their ids, for what the server asks them. Threads: the loop's.
class Clients final : public ConsumerWatcher {
 public:
  // One connection of the client that names this producer group, or any group if it is empty. Null: there is none.
  std::shared_ptr<Session> FindProducer(std::string_view client_id, std::string_view producer_group) const;

  void ForEach(absl::FunctionRef<void(Session&)> use) const {
    for (const auto& [id, session] : sessions_) use(*session);
  }

  void OnHeartbeat(Session& session) override;
  void OnLeave(Session&, const std::string&) override {}
  void OnEnd(Session& session) override;

 private:
  // Several connections may have one client id, by mistake or while one replaces another.
  absl::btree_multimap<std::string, std::shared_ptr<Session>> sessions_;
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CLIENTS_H_
