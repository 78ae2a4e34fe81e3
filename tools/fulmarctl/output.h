#ifndef FULMAR_TOOLS_FULMARCTL_OUTPUT_H_
#define FULMAR_TOOLS_FULMARCTL_OUTPUT_H_

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/common/encoding/bytes_text.h"

namespace fulmar::ctl {

// Rows under upper-case headings, columns as wide as their widest cell; numbers are the caller's text.
std::string Table(const std::vector<std::string>& headings, const std::vector<std::vector<std::string>>& rows);

using common::BytesText;
std::string AgeText(absl::Duration age);          // "3m 12s"
std::string TimeText(absl::Time time);            // RFC 3339, UTC, milliseconds

// Errors: something that was printed has not reached the standard output.
absl::Status FlushOutput();

// What a script can tell apart; listed in `fulmarctl --help`.
enum ExitCode {
  kOk = 0,
  kFailed = 1,
  kUsage = 2,
  kNotFound = 3,
  kConflict = 4,     // exists with other settings, precondition not met
  kUnreachable = 5,  // no answer: server away, wrong address, timeout
  kRefused = 6,      // not allowed
  kDegraded = 7,     // of `cluster status`: everything serves, but something is missing or wrong; of a list: it lacks a shard
  kDown = 8,         // of `cluster status`: a part does not serve
};
ExitCode ExitCodeOf(const absl::Status& status);
// For a command that has printed all that it could get. Its exit code is kDegraded.
absl::Status IncompleteAnswer(std::string_view what_lacks);

// Whether the bytes are UTF-8 without control characters but tab, CR and LF.
bool IsPlainText(std::string_view bytes);
// The beginning of a text on one line, at most `columns` wide. `whole_bytes`: of the text, when `bytes` is only its beginning. "(binary)": it is none.
std::string PreviewText(std::string_view bytes, size_t whole_bytes, size_t columns);
// What a client has said, whole but on one line, for a table. "-" if it is empty.
std::string CellText(std::string_view said);
// An id, tag or other name that a client has chosen. Control characters and bytes that are not UTF-8 are written like \x1b, so it cannot
// begin a line or steer a terminal.
std::string EscapedText(std::string_view said);

// A line for a deletion that some shard has not confirmed, for the reason `unconfirmed`. Without a reason: empty.
std::string DeletionWarning(std::string_view name, std::string_view unconfirmed);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_OUTPUT_H_
