#include "services/messages/openapi.h"

#include <google/protobuf/descriptor.pb.h>

#include <nlohmann/json.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "fulmar/messages/v1/messages.pb.h"
#include "services/common/base/status.h"

namespace fulmar::messages {
namespace {

namespace pb = google::protobuf;
using Json = nlohmann::ordered_json;

constexpr char kDescriptorsWithComments[] =
#include "fulmar/messages/v1/messages.descriptors.inc"
    ;

const pb::FileDescriptor& CommentedFile(pb::DescriptorPool& pool) {
  for (int i = 0; i < Service().file()->dependency_count(); ++i) {
    pb::FileDescriptorProto imported;
    Service().file()->dependency(i)->CopyTo(&imported);
    pool.BuildFile(imported);
  }
  pb::FileDescriptorSet files;
  FULMAR_CHECK(files.ParseFromArray(kDescriptorsWithComments, sizeof kDescriptorsWithComments - 1),
               "the descriptors of messages.proto are damaged");
  return *pool.BuildFile(files.file(0));
}

template <class Descriptor>
std::string CommentOf(const Descriptor& described) {
  pb::SourceLocation place;
  described.GetSourceLocation(&place);
  return absl::StrReplaceAll(absl::StripAsciiWhitespace(place.leading_comments), {{"\n ", "\n"}});
}

Json SchemaNamed(std::string_view name) { return {{"$ref", absl::StrCat("#/components/schemas/", name)}}; }

// Of one element, if the field is a list.
Json ValueSchema(const pb::FieldDescriptor& field) {
  switch (field.type()) {
    case pb::FieldDescriptor::TYPE_STRING:
      return {{"type", "string"}};
    case pb::FieldDescriptor::TYPE_BYTES:
      return {{"type", "string"}, {"format", "byte"}};
    case pb::FieldDescriptor::TYPE_BOOL:
      return {{"type", "boolean"}};
    case pb::FieldDescriptor::TYPE_INT32:
      return {{"type", "integer"}, {"format", "int32"}};
    default:
      FULMAR_CHECK(field.type() == pb::FieldDescriptor::TYPE_MESSAGE,
                   "json_reader.cc does not know the type of a field");
  }
  const std::string_view name = field.message_type()->name();
  if (name == "Timestamp") return {{"type", "string"}, {"format", "date-time"}};
  if (name == "Duration")
    return {{"type", "string"}, {"pattern", "^([0-9]+(\\.[0-9]+)?(ms|s|m|h|d))+$"}, {"example", "30s"}};
  return {{"allOf", Json::array({SchemaNamed(name)})}};
}

Json FieldSchema(const pb::FieldDescriptor& field) {
  if (field.is_map())
    return {{"type", "object"}, {"additionalProperties", ValueSchema(*field.message_type()->map_value())}};
  return field.is_repeated() ? Json{{"type", "array"}, {"items", ValueSchema(field)}} : ValueSchema(field);
}

bool IsPartOf(const pb::Descriptor& whole, const pb::Descriptor& type) {
  for (int i = 0; i < whole.field_count(); ++i) {
    const pb::Descriptor* const part = whole.field(i)->message_type();
    if (part != nullptr && IsPartOf(*part, type)) return true;
  }
  return &whole == &type;
}

bool IsRequired(const pb::FieldDescriptor& field) {
  const std::string comment = CommentOf(field);
  if (comment.starts_with("Required.") || comment.starts_with("Always set.")) return true;
  const pb::ServiceDescriptor& service = *field.file()->service(0);
  for (int i = 0; i < service.method_count(); ++i) {
    if (IsPartOf(*service.method(i)->output_type(), *field.containing_type())) return !field.has_presence();
  }
  return false;
}

Json MessageSchema(const pb::Descriptor& type) {
  Json schema = {{"type", "object"}, {"description", CommentOf(type)}, {"properties", Json::object()}};
  for (int i = 0; i < type.field_count(); ++i) {
    const std::string name(type.field(i)->json_name()), comment = CommentOf(*type.field(i));
    if (IsRequired(*type.field(i))) schema["required"].push_back(name);
    schema["properties"][name] = FieldSchema(*type.field(i));
    if (!comment.empty()) schema["properties"][name]["description"] = comment;
  }
  return schema;
}

Json BodyOf(std::string_view type, std::string_view description) {
  return {{"description", description}, {"content", {{"application/json", {{"schema", SchemaNamed(type)}}}}}};
}

Json HeaderParameter(std::string_view name, std::string_view description) {
  return {{"name", name},
          {"in", "header"},
          {"description", description},
          {"schema", {{"type", "string"}, {"maxLength", 255}}}};
}

Json OperationOf(const pb::MethodDescriptor& method) {
  const std::string_view response = method.output_type()->name();
  Json request = BodyOf(method.input_type()->name(), "Unknown fields are refused.");
  request["required"] = true;
  Json responses = {{"200", BodyOf(response, "The call has succeeded.")}};
  if (response == "BatchResponse") responses["207"] = BodyOf(response, "Some entries have failed, and have an error.");
  responses["default"] = BodyOf("Error", "The call has failed.");
  responses["default"]["headers"]["Retry-After"] = {{"description", "Seconds to wait, if trying again can help."},
                                                    {"schema", {{"type", "integer"}}}};
  return {{"operationId", method.name()},
          {"description", CommentOf(method)},
          {"parameters",
           Json::array({HeaderParameter("x-mq-client-id", "Names the client in quotas, traces and broadcast groups."),
                        HeaderParameter("x-mq-namespace", "The namespace of the topic and the group.")})},
          {"requestBody", request},
          {"responses", responses}};
}

}  // namespace

const pb::ServiceDescriptor& Service() { return *v1::SendRequest::descriptor()->file()->service(0); }

std::unique_ptr<pb::Message> NewRequest(const pb::MethodDescriptor& method) {
  return std::unique_ptr<pb::Message>(
      pb::MessageFactory::generated_factory()->GetPrototype(method.input_type())->New());
}

std::string PathOf(const pb::MethodDescriptor& method) {
  std::string path = "/v1/";
  for (const char letter : method.name()) {
    if (absl::ascii_isupper(static_cast<unsigned char>(letter)) && !path.ends_with('/')) path += '-';
    path += letter;
  }
  return absl::AsciiStrToLower(path);
}

std::string OpenApiJson(std::string_view version) {
  pb::DescriptorPool pool;
  const pb::FileDescriptor& file = CommentedFile(pool);
  const pb::ServiceDescriptor& service = *file.service(0);
  Json all = {{"openapi", "3.0.3"},
              {"info", {{"title", "Fulmar's messages"}, {"version", version}, {"description", CommentOf(service)}}},
              {"security", Json::array({Json::object(), {{"secret", Json::array()}}, {{"token", Json::array()}}})}};
  for (int i = 0; i < service.method_count(); ++i)
    all["paths"][PathOf(*service.method(i))]["post"] = OperationOf(*service.method(i));
  for (int i = 0; i < file.message_type_count(); ++i)
    all["components"]["schemas"][std::string(file.message_type(i)->name())] = MessageSchema(*file.message_type(i));
  all["components"]["securitySchemes"] = {{"secret", {{"type", "http"}, {"scheme", "basic"}}},
                                          {"token", {{"type", "http"}, {"scheme", "bearer"}}}};
  return all.dump(2) + "\n";
}

}  // namespace fulmar::messages
