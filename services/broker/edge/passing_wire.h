#ifndef FULMAR_BROKER_EDGE_PASSING_WIRE_H_
#define FULMAR_BROKER_EDGE_PASSING_WIRE_H_

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/time/time.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"

namespace fulmar::broker {

// What a gateway or our C++ client adds to a SendMessageRequest, so that a leader knows the send again when it is
// repeated. It is a message in this field, which version 0.4.0 skips:
//
//   1  int64  Passing::born, in nanoseconds since 1970
//   2  int64  Passing::first_passed_ago, in milliseconds
inline constexpr uint32_t kPassingOfOfficialSend = 1001;

struct Passing {
  // For messages without a time of birth. Each leader would give them another one.
  std::optional<absl::Time> born;
  // Set in a repeat: how long ago the gateway passed on the first attempt that may be stored.
  std::optional<absl::Duration> first_passed_ago;
};

// Returns the bytes to append to the request. Most sends need none.
inline std::string EncodePassing(const Passing& passing) {
  std::string field;
  if (!passing.born && !passing.first_passed_ago) return field;
  ::fulmar::wire::Writer out(field);
  out.Message(kPassingOfOfficialSend, [&] {
    if (passing.born) out.Number(1, absl::ToUnixNanos(*passing.born));
    if (passing.first_passed_ago) out.Number(2, absl::ToInt64Milliseconds(*passing.first_passed_ago));
  });
  return field;
}

// Adds the content of one such field, and passes over what it cannot read. A client and its gateway may both add one.
inline void DecodePassing(std::string_view bytes, Passing& passing) {
  for (::fulmar::wire::Reader in(bytes); in.Next();) {
    if (!in.Is(::fulmar::wire::WireType::kVarint)) continue;
    const int64_t number = std::max<int64_t>(static_cast<int64_t>(in.varint()), 0);
    if (in.field() == 1) passing.born = absl::FromUnixNanos(number);
    if (in.field() == 2)
      passing.first_passed_ago = std::max(passing.first_passed_ago, std::optional(absl::Milliseconds(number)));
  }
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_EDGE_PASSING_WIRE_H_
