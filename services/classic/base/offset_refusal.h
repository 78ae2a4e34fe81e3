#ifndef FULMAR_CLASSIC_OFFSET_REFUSAL_H_
#define FULMAR_CLASSIC_OFFSET_REFUSAL_H_

#include <cstdint>
#include <utility>

#include "services/classic/base/calls.h"

namespace fulmar::classic {

// Java 4 and C++ take every refusal for "the group has no offset", and skip to the end of the queue. After the offset
// -2, their own sign of a failure, they ask again at their next rebalance.
inline Reply RefuseWithoutSkip(const Call& call, Reply reply) {
  constexpr int32_t kJava5 = 413;
  const Frame& request = call.request;
  if (request.language != kCpp && (request.language != kJava || request.version >= kJava5)) return reply;
  return [is_passed_on = call.session->is_passed_on(), reply = std::move(reply)](Answer answer) mutable {
    // A registry needs the code to look for the leader.
    if (answer.code == kSystemBusy || answer.code == kSystemError ||
        (answer.code == kServiceNotAvailable && !is_passed_on)) {
      answer.code = kSuccess;
      answer.fields.Add("offset", "-2");
    }
    std::move(reply)(std::move(answer));
  };
}

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_OFFSET_REFUSAL_H_
