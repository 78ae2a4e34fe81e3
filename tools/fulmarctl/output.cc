#include "tools/fulmarctl/output.h"

#include <algorithm>
#include <cstdint>
#include <iostream>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "services/common/encoding/wire_reader.h"

namespace fulmar::ctl {
namespace {

// Length in bytes of the UTF-8 character at the front, 0 when it is none.
size_t Utf8Length(std::string_view text) {
  for (size_t length = 1; length <= std::min<size_t>(4, text.size()); ++length) {
    if (wire::IsUtf8(text.substr(0, length))) return length;
  }
  return 0;
}

size_t Columns(std::string_view text) {
  return static_cast<size_t>(std::count_if(text.begin(), text.end(), [](char c) { return (c & 0xC0) != 0x80; }));
}

}  // namespace

std::string Table(const std::vector<std::string>& headings, const std::vector<std::vector<std::string>>& rows) {
  std::vector<size_t> widths;
  for (const std::string& heading : headings) widths.push_back(Columns(heading));
  for (const std::vector<std::string>& row : rows) {
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], Columns(row[i]));
  }
  std::string out;
  const auto line = [&](const std::vector<std::string>& cells) {
    for (size_t i = 0; i < cells.size(); ++i) {
      out += cells[i];
      if (i + 1 < cells.size()) out.append(widths[i] - Columns(cells[i]) + 2, ' ');
    }
    out += '\n';
  };
  line(headings);
  for (const std::vector<std::string>& row : rows) line(row);
  return out;
}

std::string AgeText(absl::Duration age) {
  if (age < absl::ZeroDuration()) age = absl::ZeroDuration();
  if (age < absl::Seconds(1)) return absl::StrCat(absl::ToInt64Milliseconds(age), "ms");
  const int64_t seconds = absl::ToInt64Seconds(age);
  if (seconds < 60) return absl::StrCat(seconds, "s");
  if (seconds < 3600) return absl::StrCat(seconds / 60, "m ", seconds % 60, "s");
  if (seconds < 86400) return absl::StrCat(seconds / 3600, "h ", seconds % 3600 / 60, "m");
  return absl::StrCat(seconds / 86400, "d ", seconds % 86400 / 3600, "h");
}

std::string TimeText(absl::Time time) { return absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", time, absl::UTCTimeZone()); }

absl::Status FlushOutput() { return std::cout.flush() ? absl::OkStatus() : absl::UnknownError("cannot write the output"); }

constexpr char kIncompleteMark[] = "fulmarctl/incomplete";

absl::Status IncompleteAnswer(std::string_view what_lacks) {
  absl::Status status = absl::UnavailableError(what_lacks);
  status.SetPayload(kIncompleteMark, absl::Cord());
  return status;
}

ExitCode ExitCodeOf(const absl::Status& status) {
  if (status.GetPayload(kIncompleteMark).has_value()) return kDegraded;
  switch (status.code()) {
    case absl::StatusCode::kOk: return kOk;
    case absl::StatusCode::kInvalidArgument: return kUsage;
    case absl::StatusCode::kNotFound: return kNotFound;
    case absl::StatusCode::kAlreadyExists:
    case absl::StatusCode::kFailedPrecondition:
    case absl::StatusCode::kAborted: return kConflict;
    case absl::StatusCode::kUnavailable:
    case absl::StatusCode::kDeadlineExceeded: return kUnreachable;
    case absl::StatusCode::kPermissionDenied:
    case absl::StatusCode::kUnauthenticated: return kRefused;
    default: return kFailed;
  }
}

std::string PreviewText(std::string_view bytes, size_t whole_bytes, size_t columns) {
  std::string out;
  size_t at = 0;
  for (size_t column = 0; at < bytes.size() && column < columns; ++column) {
    const size_t length = Utf8Length(bytes.substr(at));
    if (length == 0 && bytes.size() < whole_bytes && bytes.size() - at < 4) break;  // cut inside a character
    if (length == 0 || !IsPlainText(bytes.substr(at, length))) return "(binary)";
    const std::string_view character = bytes.substr(at, length);
    out += character == "\n" || character == "\r" || character == "\t" ? " " : character;
    at += length;
  }
  return at < whole_bytes ? out + "…" : out;
}

bool IsPlainText(std::string_view bytes) {
  const auto is_control = [](unsigned char c) { return absl::ascii_iscntrl(c) && c != '\n' && c != '\r' && c != '\t'; };
  return wire::IsUtf8(bytes) && std::ranges::none_of(bytes, is_control);
}

std::string CellText(std::string_view said) { return said.empty() ? "-" : PreviewText(said, said.size(), said.size() + 1); }

std::string EscapedText(std::string_view said) {
  std::string out;
  while (!said.empty()) {
    const size_t length = Utf8Length(said);
    const std::string_view character = said.substr(0, std::max<size_t>(length, 1));
    const bool is_control = character < " " || character == "\x7f" || (character >= "\u0080" && character <= "\u009f");
    if (length > 0 && !is_control) {
      out += character;
    } else {
      for (const char byte : character) absl::StrAppendFormat(&out, "\\x%02x", static_cast<unsigned char>(byte));
    }
    said.remove_prefix(character.size());
  }
  return out;
}

std::string DeletionWarning(std::string_view name, std::string_view unconfirmed) {
  if (unconfirmed.empty()) return "";
  return absl::StrCat("warning: a shard has not confirmed the deletion (", unconfirmed, "). It takes '", name,
                      "' for the old one until it hears of it, so do not use this name again before that shard is back\n");
}

}  // namespace fulmar::ctl
