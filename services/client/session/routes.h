#ifndef FULMAR_CLIENT_SESSION_ROUTES_H_
#define FULMAR_CLIENT_SESSION_ROUTES_H_

#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "services/client/protocol/transport.h"
#include "services/client/session/logger.h"

namespace fulmar::client::internal {

// Where the shards of topics are, and which endpoint to ask. A route stays in use while no newer one can be had, and
// is forgotten when nobody has looked at it for a minute. Borrows: the references. Threads: the loop.
class Routes {
 public:
  Routes(const std::vector<std::string>& endpoints, Control& control, Logger& logger, Task on_change)
      : endpoints_(endpoints), control_(control), logger_(logger), on_change_(std::move(on_change)) {}

  // Null if it is not known. The pointer changes only with the route.
  std::shared_ptr<const Route> Find(const std::string& topic);
  // Asks the endpoints in turn until one knows.
  void Refresh(const std::string& topic, DoneStatus done = nullptr);
  void RefreshAll();

  // Adds the address: the shard's if it is known, and else the endpoint, because registries pass every call on.
  Place Resolve(Place place);
  // A call has failed, so the route may be outdated.
  void Suspect(const Place& place, const Status& why);

 private:
  struct Entry {
    std::shared_ptr<const Route> route;
    Instant used = Now(), asked;
    bool is_asking = false;
    std::vector<DoneStatus> waiting;
  };

  const std::string& endpoint() const { return endpoints_[current_]; }
  void Leave(const std::string& address);
  void Ask(const std::string& topic, size_t tries);
  void Learn(const std::string& topic, const Result<Route>& route);

  const std::vector<std::string>& endpoints_;
  Control& control_;
  Logger& logger_;
  const Task on_change_;
  size_t current_ = 0;
  std::map<std::string, Entry> entries_;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_SESSION_ROUTES_H_
