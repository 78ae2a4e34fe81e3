#ifndef FULMAR_CLIENT_CONSUMER_EXPIRY_H_
#define FULMAR_CLIENT_CONSUMER_EXPIRY_H_

#include <cstdint>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <tuple>

#include "fulmar/client/message.h"

namespace fulmar::client::internal {

// Tells which messages a push consumer hands back because their time to live is over. The server has the last word.
//
// A message that goes back by mistake loses its place, and may expire behind others. So our own clock only measures
// how long ago something happened. Threads: any.
class Expiry {
 public:
  // `topic_ttl` 0: none. Without `clock_ahead` (Control), the time counts from the arrival, which is never too early.
  bool HasExpired(const ReceivedMessage& message, Duration topic_ttl, Time arrived,
                  std::optional<Duration> clock_ahead);

 private:
  bool IsFirstQuestion(const ReceivedMessage& message, Time now);

  std::mutex mutex_;
  std::set<std::tuple<std::string, int, int64_t>> asked_;  // id, queue and offset, since a repeated send keeps its id
  Time last_asked_;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_EXPIRY_H_
