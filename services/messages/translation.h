#ifndef FULMAR_MESSAGES_TRANSLATION_H_
#define FULMAR_MESSAGES_TRANSLATION_H_

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "apache/rocketmq/v2/definition.pb.h"

namespace fulmar::messages {

namespace pb = ::google::protobuf;
namespace v2 = ::apache::rocketmq::v2;

// How a call of fulmar.messages.v1 has ended.
struct Outcome {
  v2::Status status;                                // OK, MULTIPLE_RESULTS if some entries have failed, or an error
  std::unique_ptr<pb::Message> response = nullptr;  // null after an error
};
Outcome FailureOf(const absl::Status& error);

// Gateways wait for a new leader as long as a call has time.
inline constexpr absl::Duration kTimeToAnswer = absl::Seconds(10);

// One request of fulmar.messages.v1 in the words of the official protocol.
struct Translation {
  // The responses to one request, each after gRPC's prefix.
  using Answer = absl::StatusOr<std::string>;

  std::string_view method;
  std::vector<std::string> requests;  // at least one, serialized; they may run side by side
  absl::Duration timeout = kTimeToAnswer;
  bool has_own_ids = false;  // the caller has named a message
  absl::AnyInvocable<Outcome(const std::vector<Answer>&)> conclude = nullptr;
};

// Checks only what the official protocol cannot express; the shard checks the rest. It may take strings out of
// `request`. Errors: BadRequest, IllegalMessageId, PayloadTooLarge.
absl::StatusOr<Translation> Translate(pb::Message& request, const std::string& address, absl::Time now);

// The closest one to the code.
int HttpStatusOf(v2::Code code);

}  // namespace fulmar::messages

#endif  // FULMAR_MESSAGES_TRANSLATION_H_
