#include "services/messages/json_reader.h"

#include <simdjson.h>

#include <cmath>
#include <cstdint>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "absl/time/time.h"
#include "services/common/base/cut_text.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/options/option_values.h"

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

// A new message has none of these.
constexpr std::string_view kFieldsOfThePast[] = {
    "topic",       "queue",        "offset",       "redrives",       "attempt",       "state",
    "originTopic", "origin_topic", "deadLetterOf", "dead_letter_of", "bornAt",        "born_at",
    "storedAt",    "stored_at",    "bodyBytes",    "body_bytes",     "receiptHandle", "receipt_handle"};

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

// Returns an empty text for a value that is not a string.
std::string_view TextOf(JsonValue value) {
  std::string_view text;
  return value.get(text) == simdjson::SUCCESS ? text : std::string_view();
}

std::optional<int32_t> WholeNumberOf(JsonValue value) {
  double number = 0;
  if (value.get(number) != simdjson::SUCCESS && !absl::SimpleAtod(TextOf(value), &number)) return std::nullopt;
  if (number != std::trunc(number) || number < INT32_MIN || number > INT32_MAX) return std::nullopt;
  return static_cast<int32_t>(number);
}

absl::StatusOr<bool> TruthOf(JsonValue value) {
  if (bool truth = false; value.get(truth) == simdjson::SUCCESS) return truth;
  const std::string_view text = TextOf(value);
  if (text != "true" && text != "false") return Expected("true or false");
  return text == "true";
}

// Only 0 needs no unit, because other numbers could be seconds or milliseconds.
absl::Status ReadDuration(JsonValue value, Duration& out) {
  out.Clear();
  if (WholeNumberOf(value) == 0) return absl::OkStatus();
  const absl::StatusOr<absl::Duration> duration =
      common::OptionValue<absl::Duration>::Parse(std::string(TextOf(value)), common::OptionFormat::kPlain);
  if (!duration.ok()) return Expected(R"(a duration with a unit, such as "500ms", "30s", "1h30m" or "7d")");
  out.set_seconds(absl::ToInt64Seconds(*duration));
  out.set_nanos(static_cast<int32_t>(absl::ToInt64Nanoseconds(*duration % absl::Seconds(1))));
  return absl::OkStatus();
}

absl::Status ReadTime(JsonValue value, Timestamp& out) {
  absl::Time time;
  if (!absl::ParseTime(absl::RFC3339_full, TextOf(value), &time, nullptr) || time == absl::InfiniteFuture() ||
      time == absl::InfinitePast())
    return Expected("a time such as \"2030-01-31T12:00:00Z\"");
  const timespec parts = absl::ToTimespec(time);
  out.set_seconds(parts.tv_sec);
  out.set_nanos(static_cast<int32_t>(parts.tv_nsec));
  return absl::OkStatus();
}

absl::Status ReadMessage(JsonValue value, Message& message) {
  if (message.GetDescriptor() == Duration::descriptor()) return ReadDuration(value, static_cast<Duration&>(message));
  if (message.GetDescriptor() == Timestamp::descriptor()) return ReadTime(value, static_cast<Timestamp&>(message));
  return ReadObject(value, message);
}

// Of a list, it adds one element.
absl::Status ReadValue(JsonValue value, const FieldDescriptor& field, Message& message) {
  const Reflection& access = *message.GetReflection();
  if (field.type() == FieldDescriptor::TYPE_MESSAGE) {
    return ReadMessage(
        value, *(field.is_repeated() ? access.AddMessage(&message, &field) : access.MutableMessage(&message, &field)));
  }
  if (field.type() == FieldDescriptor::TYPE_BOOL) {
    FULMAR_ASSIGN_OR_RETURN(const bool truth, TruthOf(value));
    access.SetBool(&message, &field, truth);
  } else if (field.type() == FieldDescriptor::TYPE_INT32) {
    const std::optional<int32_t> number = WholeNumberOf(value);
    if (!number) return Expected("a whole number of 32 bits");
    access.SetInt32(&message, &field, *number);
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
    if (value.is_null()) continue;
    Message& entry = *message.GetReflection()->AddMessage(&message, &field);
    entry.GetReflection()->SetString(&entry, type.map_key(), std::string(key));
    if (const absl::Status read = ReadValue(value, *type.map_value(), entry); !read.ok())
      return Within("." + common::CutText(key, kMaxShownName), read);
  }
  return absl::OkStatus();
}

absl::Status ReadField(JsonValue value, const FieldDescriptor& field, Message& message) {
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

const FieldDescriptor* FindField(const Descriptor& type, std::string_view name) {
  for (int i = 0; i < type.field_count(); ++i) {
    if (type.field(i)->json_name() == name || type.field(i)->name() == name) return type.field(i);
  }
  return nullptr;
}

std::string FieldsOf(const Descriptor& type) {
  std::vector<std::string_view> names(static_cast<size_t>(type.field_count()));
  for (int i = 0; std::string_view & name : names) name = type.field(i++)->json_name();
  return absl::StrCat("one of the fields ", absl::StrJoin(names, ", "));
}

absl::Status ReadObject(JsonValue value, Message& message) {
  simdjson::dom::object object;
  if (value.get(object) != simdjson::SUCCESS) return Expected("an object");
  const Descriptor& type = *message.GetDescriptor();
  for (const auto [name, member] : object) {
    if (member.is_null()) continue;
    const FieldDescriptor* const field = FindField(type, name);
    const absl::Status read = field != nullptr ? ReadField(member, *field, message) : Expected(FieldsOf(type));
    if (!read.ok()) return Within("." + common::CutText(name, kMaxShownName), read);
  }
  return absl::OkStatus();
}

// `field` is null for "compressed".
absl::Status ReadFieldOfLine(JsonValue value, const FieldDescriptor* field, MessageLine& line) {
  if (field == nullptr) {
    FULMAR_ASSIGN_OR_RETURN(line.compressed, TruthOf(value));
    return absl::OkStatus();
  }
  if (field->number() != v1::NewMessage::kBodyFieldNumber) return ReadField(value, *field, line.message);
  v1::NewMessage apart;
  FULMAR_RETURN_IF_ERROR(ReadField(value, *field, apart));
  line.text = std::move(*apart.mutable_body());
  return absl::OkStatus();
}

absl::Status ReadLine(simdjson::dom::object object, MessageLine& line) {
  const Descriptor& type = *v1::NewMessage::descriptor();
  for (const auto [name, value] : object) {
    if (value.is_null() || absl::c_linear_search(kFieldsOfThePast, name)) continue;
    const FieldDescriptor* const field = FindField(type, name);
    if (field == nullptr && name != "compressed") {
      return absl::InvalidArgumentError(absl::StrCat(
          "no field is called '", absl::CEscape(name.substr(0, kMaxShownName)), "'; expected ", FieldsOf(type)));
    }
    if (const absl::Status read = ReadFieldOfLine(value, field, line); !read.ok())
      return absl::InvalidArgumentError(absl::StrCat("field '", name, "'", read.message()));
  }
  return absl::OkStatus();
}

// The value lives only during `read`. `what` names the text in errors.
absl::Status Parse(const std::string& json, std::string_view what, absl::FunctionRef<absl::Status(JsonValue)> read) {
  const std::string_view text = absl::StripPrefix(json, "\xef\xbb\xbf");
  const bool is_large = text.size() > kMaxJsonParts;
  if (is_large && PartsIn(text) > kMaxJsonParts)
    return errors::PayloadTooLarge(absl::StrCat(what, " has more than ", kMaxJsonParts, " values"));
  thread_local simdjson::dom::parser kept;  // a parser keeps the memory of its largest text
  simdjson::dom::parser own;
  const bool needs_copy = json.capacity() - json.size() < simdjson::SIMDJSON_PADDING;
  JsonValue value;
  const simdjson::error_code error = (is_large ? own : kept).parse(text.data(), text.size(), needs_copy).get(value);
  if (error == simdjson::SUCCESS) return read(value);
  return errors::BadRequest(absl::StrCat(what, " is not JSON in UTF-8: ", simdjson::error_message(error)));
}

}  // namespace

absl::Status ReadJson(const std::string& json, Message& request) {
  return Parse(json, "the request", [&request](JsonValue value) {
    const absl::Status read = ReadObject(value, request);
    return read.ok() ? read : Within("request", read);
  });
}

absl::StatusOr<MessageLine> ReadMessageLine(const std::string& line) {
  MessageLine read;
  absl::Status fields;
  const absl::Status parsed = Parse(line, "this one", [&](JsonValue value) {
    simdjson::dom::object object;
    if (value.get(object) != simdjson::SUCCESS) return errors::BadRequest("this one has another kind of value");
    fields = ReadLine(object, read);
    return absl::OkStatus();
  });
  if (!parsed.ok())
    return absl::InvalidArgumentError(absl::StrCat("expected one JSON object on each line; ", parsed.message()));
  FULMAR_RETURN_IF_ERROR(fields);
  return read;
}

}  // namespace fulmar::messages
