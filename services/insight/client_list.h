#ifndef FULMAR_INSIGHT_CLIENT_LIST_H_
#define FULMAR_INSIGHT_CLIENT_LIST_H_

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "services/admin/team.h"
#include "services/broker/api/shard.h"
#include "services/insight/reports.h"

namespace fulmar::insight {

// What the open streams and connections of this process say of their clients, one row for each. With a group, only
// those that name it, and those that name nothing. `done` runs once, on any thread.
using ListConnections = std::function<void(const std::string& group, index::Done<std::vector<v1::Client>> done)>;

// Makes one row of all that connections and shards know of a client id. No side effects.
class ClientList {
 public:
  void Add(const v1::Client& client);
  void Add(const std::string& shard, const broker::Holding& holding);
  // Leaves the members of the team's groups, without what else they do.
  void KeepConsumersOf(const admin::Team& team);
  v1::ListClientsResponse Page(const v1::ListClientsRequest& request) &&;

 private:
  std::map<std::string, v1::Client> by_id_;
};

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_CLIENT_LIST_H_
