#ifndef FULMAR_MESSAGES_JSON_H_
#define FULMAR_MESSAGES_JSON_H_

#include <google/protobuf/message.h>

#include <string>

#include "absl/status/status.h"

// Protobuf's JSON form, for the types that messages.proto uses. Protobuf's own converter takes more CPU time for a
// small request than all the rest of the call. Threads: any.
namespace fulmar::messages {

// Also takes durations such as "500ms" or "5m", and [] for an empty map, as PHP writes it. Errors: BadRequest, which
// names the field; PayloadTooLarge.
absl::Status ReadJson(const std::string& json, google::protobuf::Message& message);

// One line. Fields without presence are written even if they are empty.
std::string WriteJson(const google::protobuf::Message& message);

}  // namespace fulmar::messages

#endif  // FULMAR_MESSAGES_JSON_H_
