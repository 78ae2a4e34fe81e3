#include "services/archive/message_row.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/time/time.h"
#include "services/common/encoding/gunzip.h"
#include "services/common/encoding/wire_reader.h"

namespace fulmar::archive {
namespace {

namespace pb = ::apache::rocketmq::v2;

// Of an unpacked body. What would become larger stays packed.
constexpr size_t kMaxUnpacked = 64 << 20;

// PostgreSQL has no text with NUL.
std::string TextOf(std::string_view text) {
  std::string out(text);
  std::erase(out, '\0');
  return out;
}

std::optional<std::string> TextOrNull(bool is_there, std::string_view text) {
  if (!is_there) return std::nullopt;
  return TextOf(text);
}

std::string TimeOf(const google::protobuf::Timestamp& time) {
  const absl::Time at = absl::UnixEpoch() + absl::Seconds(time.seconds()) + absl::Nanoseconds(time.nanos());
  return absl::FormatTime("%Y-%m-%d %H:%M:%E6S+00", at, absl::UTCTimeZone());
}

std::string KeysOf(const pb::SystemProperties& system) {
  const std::string keys = absl::StrJoin(system.keys(), ",", [](std::string* out, const std::string& key) {
    absl::StrAppend(out, "\"", absl::StrReplaceAll(TextOf(key), {{"\\", "\\\\"}, {"\"", "\\\""}}), "\"");
  });
  return absl::StrCat("{", keys, "}");
}

std::string PropertiesOf(const pb::Message& message) {
  nlohmann::json properties = nlohmann::json::object();
  for (const auto& [name, value] : message.user_properties()) properties[TextOf(name)] = TextOf(value);
  return properties.dump();
}

// A number or a word would be JSON, too, but nobody looks for them there.
bool IsJson(std::string_view text) {
  const std::string_view begin = absl::StripLeadingAsciiWhitespace(text);
  if (begin.empty() || (begin.front() != '{' && begin.front() != '[')) return false;
  return !absl::StrContains(text, "\\u0000") && nlohmann::json::accept(text);  // jsonb has no NUL either
}

void FillBody(const pb::Message& message, MessageRow& row) {
  std::string_view body = message.body();
  std::optional<std::string> unpacked;
  if (message.system_properties().body_encoding() == pb::GZIP) unpacked = common::Gunzip(body, kMaxUnpacked);
  if (unpacked) body = *unpacked;
  if (!wire::IsUtf8(body) || absl::StrContains(body, '\0')) {
    row[kBodyBytes] = absl::StrCat("\\x", absl::BytesToHexString(body));
    return;
  }
  row[kBody] = std::string(body);
  if (IsJson(body)) row[kBodyJson] = std::string(body);
}

}  // namespace

MessageRow RowOf(int64_t source, const pb::Message& message) {
  const pb::SystemProperties& system = message.system_properties();
  MessageRow row;
  row[kSource] = absl::StrCat(source);
  row[kQueueOffset] = absl::StrCat(system.queue_offset());
  row[kTopic] = TextOf(message.topic().name());
  row[kMessageId] = TextOf(system.message_id());
  row[kTag] = TextOrNull(system.has_tag(), system.tag());
  row[kKeys] = KeysOf(system);
  row[kMessageGroup] = TextOrNull(system.has_message_group(), system.message_group());
  if (system.has_lite_topic()) row[kMessageGroup] = TextOf(system.lite_topic());
  row[kProperties] = PropertiesOf(message);
  FillBody(message, row);
  row[kAttempt] = absl::StrCat(std::max(1, system.delivery_attempt()));
  row[kBornAt] = TimeOf(system.born_timestamp());
  row[kStoredAt] = TimeOf(system.store_timestamp());
  return row;
}

std::string CopyLineOf(const MessageRow& row) {
  return absl::StrJoin(row, "\t", [](std::string* line, const std::optional<std::string>& field) {
    line->append(field ? absl::StrReplaceAll(*field, {{"\\", "\\\\"}, {"\t", "\\t"}, {"\n", "\\n"}, {"\r", "\\r"}})
                       : "\\N");
  });
}

}  // namespace fulmar::archive
