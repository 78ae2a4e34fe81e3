#ifndef FULMAR_MESSAGES_OPENAPI_H_
#define FULMAR_MESSAGES_OPENAPI_H_

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <memory>
#include <string>
#include <string_view>

// What the transports know of messages.proto. They find its methods here, so they have no list of their own.
namespace fulmar::messages {

const google::protobuf::ServiceDescriptor& Service();
std::unique_ptr<google::protobuf::Message> NewRequest(const google::protobuf::MethodDescriptor& method);

// "/v1/change-invisible-time" for ChangeInvisibleTime.
std::string PathOf(const google::protobuf::MethodDescriptor& method);

// The description in OpenAPI 3.0, with the comments of the file. A field is required if its comment begins by saying
// so, or if it belongs to an answer and is always written.
std::string OpenApiJson(std::string_view version);

}  // namespace fulmar::messages

#endif  // FULMAR_MESSAGES_OPENAPI_H_
