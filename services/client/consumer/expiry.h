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
// Our clock may be ahead of the server's. So it alone makes a message go back only once, and only if that costs
// nothing but time. Otherwise the time counts from the message's arrival, which is never too early. Threads: any.
class Expiry {
 public:
  // `topic_ttl` 0: none. `may_ask`: the server delivers a message again at once, and counts no attempt.
  bool HasExpired(const ReceivedMessage& message, Duration topic_ttl, Time arrived, bool may_ask);

 private:
  bool IsFirstQuestion(const ReceivedMessage& message);

  std::mutex mutex_;
  std::set<std::tuple<std::string, int, int64_t>> asked_;  // id, queue and offset, since a repeated send keeps its id
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_EXPIRY_H_
