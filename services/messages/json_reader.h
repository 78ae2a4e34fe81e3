#ifndef FULMAR_MESSAGES_JSON_READER_H_
#define FULMAR_MESSAGES_JSON_READER_H_

#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "fulmar/messages/v1/messages.pb.h"

// Reads protobuf's JSON form of the types in messages.proto, for the HTTP port and for `fulmarctl send --from-json`.
// Protobuf's own converter takes more CPU time for a small request than all the rest of the call.
//
// It takes what people write, as long as that has only one meaning: a byte order mark, names in snake_case, numbers and
// truth values in quotes, null for a field or property that is absent, [] for an empty map as PHP writes it, and the
// durations of the command line. Threads: any.
namespace fulmar::messages {

// Errors: BadRequest, which names the field; PayloadTooLarge.
absl::Status ReadJson(const std::string& json, google::protobuf::Message& request);

// A NewMessage that may come from `fulmarctl receive` or `dlq export`, which write the body in both forms.
struct MessageLine {
  v1::NewMessage message;           // its `body` is never set
  std::optional<std::string> text;  // the field "body"
  bool compressed = false;
};

// Skips what those commands say about a message's past. Errors: InvalidArgument, which names the field.
absl::StatusOr<MessageLine> ReadMessageLine(const std::string& line);

}  // namespace fulmar::messages

#endif  // FULMAR_MESSAGES_JSON_READER_H_
