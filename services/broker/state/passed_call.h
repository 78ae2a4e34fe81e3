#ifndef FULMAR_BROKER_STATE_PASSED_CALL_H_
#define FULMAR_BROKER_STATE_PASSED_CALL_H_

#include <cstdint>

namespace fulmar::broker {

// A field of a record's system properties. It tells a classic send or send-back that a gateway has passed on from all
// others of its host, and stays the same when the gateway repeats it. Clients skip it.
inline constexpr uint32_t kPassedCallField = 1002;

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_PASSED_CALL_H_
