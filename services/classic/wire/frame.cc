#include "services/classic/wire/frame.h"

#include <simdjson.h>

#include <algorithm>
#include <array>
#include <limits>

#include "absl/strings/str_cat.h"
#include "services/classic/wire/big_endian.h"
#include "services/classic/wire/json_text.h"
#include "services/common/base/status.h"

namespace fulmar::classic {
namespace {

constexpr std::array<std::string_view, 14> kLanguages = {"JAVA",   "CPP",  "DOTNET", "PYTHON", "DELPHI",
                                                         "ERLANG", "RUBY", "OTHER",  "HTTP",   "GO",
                                                         "PHP",    "OMS",  "RUST",   "NODE_JS"};
constexpr int32_t kAnswerFlag = 1, kOneWayFlag = 2;
constexpr size_t kUsualHeadBytes = 380;  // of the answer to a send

absl::Status BadFrame(std::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("no frame of the remoting protocol: ", what));
}

Language LanguageNamed(std::string_view name) {
  const auto found = std::find(kLanguages.begin(), kLanguages.end(), name);
  return found == kLanguages.end() ? kOther : static_cast<Language>(found - kLanguages.begin());
}

void SetFlags(Frame& frame, int64_t flag) {
  frame.is_answer = (flag & kAnswerFlag) != 0;
  frame.is_one_way = (flag & kOneWayFlag) != 0;
}

int32_t FlagsOf(const Frame& frame) {
  return (frame.is_answer ? kAnswerFlag : 0) | (frame.is_one_way ? kOneWayFlag : 0);
}

absl::Status TakeFields(simdjson::dom::object fields, Frame& frame) {
  frame.fields.Reserve(std::min(fields.size(), kMaxFields));
  for (const auto [name, value] : fields) {
    if (value.is_null() || value.is_object() || value.is_array()) continue;
    if (frame.fields.size() == kMaxFields) return BadFrame("it has too many header fields");
    if (value.is_string()) {
      frame.fields.AddCopy(name, value.get_string().value_unsafe());
    } else {
      frame.fields.Add(name, simdjson::minify(value));
    }
  }
  return absl::OkStatus();
}

// {"code":105,"extFields":{"topic":"demo"},...}. Unknown keys are skipped, whatever they hold.
absl::Status ParseJsonHeader(std::string_view header, Frame& frame) {
  thread_local simdjson::dom::parser parser;  // keeps the memory for its largest header: 4 MiB at most
  simdjson::dom::object object;
  bool has_code = false;
  if (parser.parse(header.data(), header.size()).get(object) != simdjson::SUCCESS)
    return BadFrame("its header is no JSON object with a code");
  for (const auto [key, value] : object) {
    int64_t number = 0;
    std::string_view text;
    simdjson::dom::object fields;
    if (value.get(number) == simdjson::SUCCESS) {
      if (key == "code") {
        frame.code = static_cast<int32_t>(number);
        has_code = frame.code == number;
      }
      if (key == "opaque") frame.opaque = static_cast<int32_t>(number);
      if (key == "version") frame.version = static_cast<int32_t>(number);
      if (key == "flag") SetFlags(frame, number);
    } else if (value.get(text) == simdjson::SUCCESS) {
      if (key == "remark") frame.remark = text;
      if (key == "language") frame.language = LanguageNamed(text);
    } else if (key == "extFields" && value.get(fields) == simdjson::SUCCESS) {
      FULMAR_RETURN_IF_ERROR(TakeFields(fields, frame));
    }
  }
  return has_code ? absl::OkStatus() : BadFrame("its header is no JSON object with a code");
}

absl::Status ParseBinaryHeader(std::string_view header, Frame& frame) {
  BigEndianReader reader(header);
  frame.code = static_cast<int16_t>(reader.Number(2));
  const uint64_t language = reader.Number(1);
  frame.language = language < kLanguages.size() ? static_cast<Language>(language) : kOther;
  frame.version = static_cast<int16_t>(reader.Number(2));
  frame.opaque = reader.Int32();
  SetFlags(frame, reader.Int32());
  frame.remark = std::string(reader.Bytes(reader.Number(4)));
  BigEndianReader fields(reader.Bytes(reader.Number(4)));
  while (reader.ok() && fields.ok() && !fields.rest().empty()) {
    const std::string_view name = fields.Bytes(fields.Number(2));
    const std::string_view value = fields.Bytes(fields.Number(4));
    if (frame.fields.size() == kMaxFields) return BadFrame("it has too many header fields");
    frame.fields.AddCopy(name, value);
  }
  return reader.ok() && fields.ok() ? absl::OkStatus() : BadFrame("its binary header is cut off");
}

void AppendJsonHeader(const Frame& frame, std::string& out) {
  absl::StrAppend(&out, R"({"code":)", frame.code, R"(,"extFields":{)");
  for (const Fields::Field& field : frame.fields.all()) {
    if (out.back() != '{') out.push_back(',');
    AppendJsonText(out, field.first);
    out.push_back(':');
    AppendJsonText(out, field.second);
  }
  absl::StrAppend(&out, R"(},"flag":)", FlagsOf(frame), R"(,"language":")", kLanguages[frame.language],
                  R"(","opaque":)", frame.opaque);
  if (!frame.remark.empty()) {
    out.append(R"(,"remark":)");
    AppendJsonText(out, frame.remark);
  }
  absl::StrAppend(&out, R"(,"serializeTypeCurrentRPC":"JSON","version":)", frame.version, "}");
}

void AppendBinaryHeader(const Frame& frame, std::string& out) {
  FULMAR_CHECK(frame.code >= std::numeric_limits<int16_t>::min() && frame.code <= std::numeric_limits<int16_t>::max());
  std::string fields;
  for (const Fields::Field& field : frame.fields.all()) {
    AppendNumber(fields, field.first.size(), 2);
    fields.append(field.first);
    AppendNumber(fields, field.second.size(), 4);
    fields.append(field.second);
  }
  AppendNumber(out, static_cast<uint64_t>(frame.code), 2);
  AppendNumber(out, frame.language, 1);
  AppendNumber(out, static_cast<uint64_t>(frame.version), 2);
  AppendNumber(out, static_cast<uint64_t>(frame.opaque), 4);
  AppendNumber(out, static_cast<uint64_t>(FlagsOf(frame)), 4);
  AppendNumber(out, frame.remark.size(), 4);
  out.append(frame.remark);
  AppendNumber(out, fields.size(), 4);
  out.append(fields);
}

}  // namespace

std::string_view NameOf(Language language) { return kLanguages[language < kLanguages.size() ? language : kOther]; }

absl::StatusOr<size_t> FrameBytesIn(std::string_view first_four) {
  const uint64_t bytes = BigEndianReader(first_four).Number(kLengthBytes);
  if (bytes + kLengthBytes > kMaxFrameBytes)
    return BadFrame(
        absl::StrCat("it says that it has ", bytes + kLengthBytes, " bytes, at most ", kMaxFrameBytes, " are allowed"));
  if (bytes < kLengthBytes) return BadFrame("it is too short for a header");
  return bytes;
}

absl::StatusOr<Frame> ParseFrame(const common::SharedBytes& bytes) {
  BigEndianReader reader(bytes.view());
  const uint64_t form = reader.Number(1);
  const size_t header_bytes = reader.Number(3);
  if (form > static_cast<uint64_t>(HeaderForm::kBinary))
    return BadFrame(absl::StrCat("its header has the unknown form ", form));
  if (header_bytes > kMaxHeaderBytes)
    return BadFrame(absl::StrCat("its header has ", header_bytes, " bytes, at most ", kMaxHeaderBytes, " are allowed"));
  const std::string_view header = reader.Bytes(header_bytes);
  if (!reader.ok()) return BadFrame("its header is cut off");
  Frame frame;
  frame.form = static_cast<HeaderForm>(form);
  FULMAR_RETURN_IF_ERROR(frame.form == HeaderForm::kJson ? ParseJsonHeader(header, frame)
                                                         : ParseBinaryHeader(header, frame));
  frame.body = bytes.Sub(kLengthBytes + header_bytes, bytes.size() - kLengthBytes - header_bytes);
  return frame;
}

common::OutBytes EncodeFrame(const Frame& frame) {
  common::OutBytes out{.head = {}, .body = frame.body};
  out.head.reserve(kUsualHeadBytes);
  out.head.resize(2 * kLengthBytes);
  frame.form == HeaderForm::kJson ? AppendJsonHeader(frame, out.head) : AppendBinaryHeader(frame, out.head);
  const size_t header_bytes = out.head.size() - 2 * kLengthBytes;
  std::string lengths;
  AppendNumber(lengths, kLengthBytes + header_bytes + frame.body.size(), 4);
  AppendNumber(lengths, static_cast<uint64_t>(frame.form), 1);
  AppendNumber(lengths, header_bytes, 3);
  lengths.copy(out.head.data(), lengths.size());
  return out;
}

}  // namespace fulmar::classic
