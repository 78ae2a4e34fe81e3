#ifndef FULMAR_GATEWAY_CLASSIC_PASSED_H_
#define FULMAR_GATEWAY_CLASSIC_PASSED_H_

#include "fulmar/classic/v1/classic.pb.h"
#include "services/classic/wire/frame.h"

namespace fulmar::gateway {

// A frame on the line between a registry and a shard, in both directions.
using Passed = ::fulmar::classic::v1::Passed;

inline Passed ToPassed(const classic::Frame& frame) {
  const common::OutBytes bytes = classic::EncodeFrame(frame);
  Passed passed;
  passed.mutable_frame()->reserve(bytes.size() - classic::kLengthBytes);
  passed.mutable_frame()->append(bytes.head, classic::kLengthBytes);
  passed.mutable_frame()->append(bytes.body.view());
  return passed;
}

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_CLASSIC_PASSED_H_
