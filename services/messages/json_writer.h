#ifndef FULMAR_MESSAGES_JSON_WRITER_H_
#define FULMAR_MESSAGES_JSON_WRITER_H_

#include <google/protobuf/message.h>

#include <string>

namespace fulmar::messages {

// Returns an answer of messages.proto in protobuf's JSON form, on one line. Fields without presence are written even if
// they are empty. Threads: any.
std::string WriteJson(const google::protobuf::Message& message);

}  // namespace fulmar::messages

#endif  // FULMAR_MESSAGES_JSON_WRITER_H_
