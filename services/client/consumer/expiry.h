#ifndef FULMAR_CLIENT_CONSUMER_EXPIRY_H_
#define FULMAR_CLIENT_CONSUMER_EXPIRY_H_

#include <cstdint>
#include <mutex>
#include <set>
#include <string>
#include <tuple>

#include "fulmar/client/message.h"

namespace fulmar::client::internal {

// Tells which messages a push consumer hands back because their time to live seems to be over. The server decides.
//
// A server delivers no expired message. So one that seems expired on its arrival has been long on its way, as to a
// frozen process, or else the clocks disagree. It is handed back once. If it comes again, the clocks disagree, and
// times count from the arrival for a while. Threads: any.
class Expiry {
 public:
  // `topic_ttl` 0: none. `may_ask`: handing the message back by mistake costs only time.
  bool HasExpired(const ReceivedMessage& message, Duration topic_ttl, Time arrived, bool may_ask);

 private:
  bool DoClocksDisagree(const ReceivedMessage& message, Time arrived);

  std::mutex mutex_;
  std::set<std::tuple<std::string, int, int64_t>> asked_;  // id, queue and offset of those handed back on arrival
  Time clocks_disagree_until_;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_EXPIRY_H_
