#ifndef FULMAR_CLIENT_CONSUMER_EXPIRY_H_
#define FULMAR_CLIENT_CONSUMER_EXPIRY_H_

#include <mutex>
#include <set>
#include <string>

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
  bool DoClocksDisagree(const std::string& id, Time arrived);

  std::mutex mutex_;
  std::set<std::string> asked_;  // ids of messages that were handed back on their arrival
  Time clocks_disagree_until_;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_EXPIRY_H_
