#include "services/messages/json_writer.h"

#include <string_view>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/common/encoding/wire_reader.h"
#include "services/v2/status_convert.h"

namespace fulmar::messages {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;
using google::protobuf::Timestamp;

// An error's text can repeat bytes of a request that are not UTF-8.
void WriteText(std::string_view text, std::string& out) {
  const unsigned char highest = wire::IsUtf8(text) ? 0xff : 0x7f;
  out += '"';
  size_t written = 0;
  for (size_t at = 0; at < text.size(); ++at) {
    const auto byte = static_cast<unsigned char>(text[at]);
    if (byte >= ' ' && byte <= highest && byte != '"' && byte != '\\') continue;
    out.append(text, written, at - written);
    written = at + 1;
    constexpr char kDigits[] = "0123456789abcdef";
    if (byte == '"' || byte == '\\')
      out += {'\\', text[at]};
    else if (byte == '\n')
      out += "\\n";
    else
      out += {'\\', 'u', '0', '0', kDigits[byte >> 4], kDigits[byte & 15]};
  }
  out.append(text, written);
  out += '"';
}

void WriteMessage(const Message& message, std::string& out);

// `index`: within a list.
void WriteValue(const Message& message, const FieldDescriptor& field, int index, std::string& out) {
  const Reflection& access = *message.GetReflection();
  const bool is_list = field.is_repeated();
  if (field.type() == FieldDescriptor::TYPE_MESSAGE) {
    WriteMessage(is_list ? access.GetRepeatedMessage(message, &field, index) : access.GetMessage(message, &field), out);
  } else if (field.type() == FieldDescriptor::TYPE_BOOL) {
    out += access.GetBool(message, &field) ? "true" : "false";
  } else if (field.type() == FieldDescriptor::TYPE_INT32) {
    absl::StrAppend(&out, access.GetInt32(message, &field));
  } else {
    std::string room;
    const std::string& text = is_list ? access.GetRepeatedStringReference(message, &field, index, &room)
                                      : access.GetStringReference(message, &field, &room);
    if (field.type() == FieldDescriptor::TYPE_STRING) return WriteText(text, out);
    absl::StrAppend(&out, "\"", absl::Base64Escape(text), "\"");
  }
}

void WriteField(const Message& message, const FieldDescriptor& field, std::string& out) {
  if (!field.is_repeated()) return WriteValue(message, field, 0, out);
  out += field.is_map() ? '{' : '[';
  for (int i = 0; i < message.GetReflection()->FieldSize(message, &field); ++i) {
    if (i > 0) out += ',';
    WriteValue(message, field, i, out);
  }
  out += field.is_map() ? '}' : ']';
}

void WriteMessage(const Message& message, std::string& out) {
  const Descriptor& type = *message.GetDescriptor();
  if (&type == Timestamp::descriptor()) {
    const absl::Time time = v2edge::FromProto(static_cast<const Timestamp&>(message));
    return WriteText(absl::FormatTime("%E4Y-%m-%dT%H:%M:%E3SZ", time, absl::UTCTimeZone()), out);
  }
  if (type.map_key() != nullptr) {
    WriteValue(message, *type.map_key(), 0, out);
    out += ':';
    return WriteValue(message, *type.map_value(), 0, out);
  }
  out += '{';
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor& field = *type.field(i);
    if (field.has_presence() && !message.GetReflection()->HasField(message, &field)) continue;
    absl::StrAppend(&out, out.back() == '{' ? "\"" : ",\"", field.json_name(), "\":");
    WriteField(message, field, out);
  }
  out += '}';
}

}  // namespace

std::string WriteJson(const Message& message) {
  std::string json;
  WriteMessage(message, json);
  json += '\n';
  return json;
}

}  // namespace fulmar::messages
