#include "services/messages/json.h"

#include <simdjson.h>

#include <cstdint>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/cut_text.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/encoding/wire_reader.h"
#include "services/v2/status_convert.h"

namespace fulmar::messages {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::Duration;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;
using google::protobuf::Timestamp;
using JsonValue = simdjson::dom::element;

// Two bytes of JSON can become a hundred in memory.
constexpr size_t kMaxJsonParts = 50'000;
constexpr size_t kMaxShownName = 64;

size_t PartsIn(std::string_view json) {
  size_t parts = 0;
  bool in_string = false;
  for (size_t at = 0; at < json.size(); ++at) {
    if (json[at] == '\\')
      ++at;
    else if (json[at] == '"')
      in_string = !in_string;
    else if (!in_string && (json[at] == ',' || json[at] == '[' || json[at] == '{'))
      ++parts;
  }
  return parts;
}

// These errors begin with the rest of the path to the value, so that each level can put its own part in front.
absl::Status Expected(std::string_view what) { return errors::BadRequest(absl::StrCat(": expected ", what)); }
absl::Status Within(std::string_view path, const absl::Status& error) {
  return errors::BadRequest(absl::StrCat(path, error.message()));
}

absl::Status ReadObject(JsonValue value, Message& message);

absl::Status ReadMessage(JsonValue value, Message& message) {
  std::string_view text;
  const bool is_text = value.get(text) == simdjson::SUCCESS;
  if (message.GetDescriptor() == Duration::descriptor()) {
    absl::Duration duration;
    if (!is_text || !absl::ParseDuration(text, &duration) || absl::AbsDuration(duration) == absl::InfiniteDuration())
      return Expected("a duration such as \"30s\"");
    static_cast<Duration&>(message) = v2edge::ToProto(duration);
  } else if (message.GetDescriptor() == Timestamp::descriptor()) {
    absl::Time time;
    if (!is_text || !absl::ParseTime(absl::RFC3339_full, text, &time, nullptr))
      return Expected("a time such as \"2030-01-31T12:00:00Z\"");
    static_cast<Timestamp&>(message) = v2edge::ToProto(time);
  } else {
    return ReadObject(value, message);
  }
  return absl::OkStatus();
}

// Of a list, it adds one element.
absl::Status ReadValue(JsonValue value, const FieldDescriptor& field, Message& message) {
  const Reflection& access = *message.GetReflection();
  if (field.type() == FieldDescriptor::TYPE_MESSAGE) {
    return ReadMessage(
        value, *(field.is_repeated() ? access.AddMessage(&message, &field) : access.MutableMessage(&message, &field)));
  }
  if (field.type() == FieldDescriptor::TYPE_BOOL) {
    bool flag = false;
    if (value.get(flag) != simdjson::SUCCESS) return Expected("true or false");
    access.SetBool(&message, &field, flag);
  } else if (field.type() == FieldDescriptor::TYPE_INT32) {
    int64_t number = 0;
    if (value.get(number) != simdjson::SUCCESS || !std::in_range<int32_t>(number))
      return Expected("a whole number of 32 bits");
    access.SetInt32(&message, &field, static_cast<int32_t>(number));
  } else {
    std::string_view text;
    if (value.get(text) != simdjson::SUCCESS) return Expected("a string");
    std::string bytes;
    if (field.type() == FieldDescriptor::TYPE_STRING)
      bytes = text;
    else if (!absl::Base64Unescape(text, &bytes) && !absl::WebSafeBase64Unescape(text, &bytes))
      return Expected("Base64");
    if (field.is_repeated())
      access.AddString(&message, &field, std::move(bytes));
    else
      access.SetString(&message, &field, std::move(bytes));
  }
  return absl::OkStatus();
}

absl::Status ReadMap(simdjson::dom::object object, const FieldDescriptor& field, Message& message) {
  const Descriptor& type = *field.message_type();
  for (const auto [key, value] : object) {
    Message& entry = *message.GetReflection()->AddMessage(&message, &field);
    entry.GetReflection()->SetString(&entry, type.map_key(), std::string(key));
    if (const absl::Status read = ReadValue(value, *type.map_value(), entry); !read.ok())
      return Within("." + common::CutText(key, kMaxShownName), read);
  }
  return absl::OkStatus();
}

absl::Status ReadField(JsonValue value, const FieldDescriptor& field, Message& message) {
  if (value.is_null()) return absl::OkStatus();
  if (const auto* const choice = field.real_containing_oneof()) {
    if (const FieldDescriptor* other = message.GetReflection()->GetOneofFieldDescriptor(message, choice))
      return Expected(absl::StrCat("either this or ", other->json_name(), ", not both"));
  }
  if (!field.is_repeated()) return ReadValue(value, field, message);
  if (simdjson::dom::object object; field.is_map() && value.get(object) == simdjson::SUCCESS)
    return ReadMap(object, field, message);
  simdjson::dom::array list;
  if (value.get(list) != simdjson::SUCCESS || (field.is_map() && list.size() > 0))
    return Expected(field.is_map() ? "an object" : "a list");
  size_t index = 0;
  for (const JsonValue element : list) {
    if (const absl::Status read = ReadValue(element, field, message); !read.ok())
      return Within(absl::StrCat("[", index, "]"), read);
    ++index;
  }
  return absl::OkStatus();
}

absl::StatusOr<const FieldDescriptor*> FindField(const Descriptor& type, std::string_view name) {
  for (int i = 0; i < type.field_count(); ++i) {
    if (type.field(i)->json_name() == name || type.field(i)->name() == name) return type.field(i);
  }
  std::vector<std::string_view> known;
  for (int i = 0; i < type.field_count(); ++i) known.push_back(type.field(i)->json_name());
  return Expected(absl::StrCat("one of the fields ", absl::StrJoin(known, ", ")));
}

absl::Status ReadObject(JsonValue value, Message& message) {
  simdjson::dom::object object;
  if (value.get(object) != simdjson::SUCCESS) return Expected("an object");
  for (const auto [name, member] : object) {
    const absl::StatusOr<const FieldDescriptor*> field = FindField(*message.GetDescriptor(), name);
    const absl::Status read = field.ok() ? ReadField(member, **field, message) : field.status();
    if (!read.ok()) return Within("." + common::CutText(name, kMaxShownName), read);
  }
  return absl::OkStatus();
}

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

absl::Status ReadJson(const std::string& json, Message& message) {
  const bool is_large = json.size() > kMaxJsonParts;
  if (is_large && PartsIn(json) > kMaxJsonParts)
    return errors::PayloadTooLarge(absl::StrCat("the request has more than ", kMaxJsonParts, " values"));
  thread_local simdjson::dom::parser kept;  // a parser keeps the memory of its largest text
  simdjson::dom::parser own;
  JsonValue value;
  if (const simdjson::error_code error = (is_large ? own : kept).parse(json).get(value); error != simdjson::SUCCESS)
    return errors::BadRequest(absl::StrCat("the request is not JSON in UTF-8: ", simdjson::error_message(error)));
  const absl::Status read = ReadObject(value, message);
  return read.ok() ? read : Within("request", read);
}

std::string WriteJson(const Message& message) {
  std::string json;
  WriteMessage(message, json);
  json += '\n';
  return json;
}

}  // namespace fulmar::messages
