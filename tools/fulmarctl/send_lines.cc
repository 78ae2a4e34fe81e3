#include "tools/fulmarctl/send_lines.h"

#include <atomic>
#include <chrono>
#include <cstdio>
#include <iostream>
#include <mutex>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "services/common/base/status.h"
#include "services/common/system/progress_lines.h"
#include "tools/fulmarctl/messaging.h"
#include "tools/fulmarctl/output.h"
#include "tools/fulmarctl/stop_signals.h"

namespace fulmar::ctl {
namespace {

// Without its LF or CRLF. Of a line that is too long, only enough to see that: it may never end.
bool ReadBodyLine(std::FILE* input, size_t max_bytes, std::string& line) {
  int c = 0;
  while (line.size() < max_bytes + 2 && (c = getc_unlocked(input)) != EOF && c != '\n') line += static_cast<char>(c);
  if (c == '\n' && line.ends_with('\r')) line.pop_back();
  return c != EOF || (!line.empty() && std::ferror(input) == 0);
}

// Counts the answers, and shows the progress. Threads: any, but Report() only after the last answer.
class LineTally {
 public:
  void Add(uint64_t line, size_t bytes, const absl::StatusOr<client::SendReceipt>& sent) {
    const std::lock_guard lock(mutex_);
    if (sent.ok()) {
      ++(sent->dropped ? dropped_ : stored_);
      bytes_ += sent->dropped ? 0 : bytes;
    } else if (failed_++ == 0 || line < error_line_) {
      error_line_ = line;
      error_ = sent.status();
    }
    progress_.Count(static_cast<int64_t>(stored_), "messages stored");
  }

  bool has_failed() const { return failed_ > 0; }

  // `stopped_after`: the last line that was taken, unless the input was read to its end.
  absl::Status Report(const std::string& topic, std::optional<uint64_t> stopped_after, bool json) const {
    if (json) {
      nlohmann::ordered_json out = {
          {"topic", topic}, {"stored", stored_}, {"bytes", bytes_}, {"dropped", dropped_}, {"failed", failed_.load()}};
      if (stopped_after.has_value()) out["stoppedAfterLine"] = *stopped_after;
      std::cout << out.dump() << "\n";
    } else {
      std::cout << Stored() << " in topic " << topic;
      if (dropped_ > 0) std::cout << "; dropped " << dropped_ << ", because it is full and its policy is drop-newest";
      if (has_failed()) std::cout << "; " << failed_ << " failed";
      if (stopped_after.has_value()) std::cout << "; sent nothing after line " << *stopped_after;
      std::cout << "\n";
    }
    return has_failed() ? Annotate(error_, absl::StrCat("line ", error_line_)) : absl::OkStatus();
  }

 private:
  std::string Stored() const {
    return absl::StrCat("stored ", stored_, stored_ == 1 ? " message (" : " messages (", BytesText(bytes_), ")");
  }

  std::mutex mutex_;
  common::ProgressLines progress_{"send"};
  uint64_t stored_ = 0, dropped_ = 0, bytes_ = 0, error_line_ = 0;
  std::atomic<uint64_t> failed_ = 0;
  absl::Status error_;
};

absl::StatusOr<client::Message> MessageOfLine(const LinesOptions& lines, std::string text) {
  if (text.size() <= lines.max_line_bytes) return lines.message_of(std::move(text));
  return absl::InvalidArgumentError(
      absl::StrCat("it has more than the ", lines.max_line_bytes, " bytes that a line may have"));
}

void SendLine(uint64_t line, absl::StatusOr<client::Message> message, client::Producer& producer, LineTally& tally) {
  if (!message.ok()) return tally.Add(line, 0, message.status());
  const size_t bytes = message->body.size();
  producer.SendAsync(*std::move(message), [&tally, line, bytes](client::Result<client::SendReceipt> sent) {
    tally.Add(line, bytes, ToAbsl(std::move(sent)));
  });
}

}  // namespace

absl::Status SendLines(Session& session, const LinesOptions& lines, bool json) {
  const std::string& path = lines.path;
  std::FILE* const input = path.empty() || path == "-" ? stdin : std::fopen(path.c_str(), "rb");
  if (input == nullptr) return absl::NotFoundError(absl::StrCat("cannot read ", path));
  const absl::Cleanup closer = [input] { std::fclose(input); };
  // A small buffer, because a message's time runs while it waits there. Those of a message group go one by one.
  client::ProducerOptions options{
      .topics = {lines.topic},
      .timeout = ToClient(session.options().timeout_given ? session.options().timeout : absl::Minutes(1)),
      .buffer = {.max_messages = lines.may_be_ordered ? 16U : 2048U}};
  if (lines.may_be_ordered) options.batch.linger = client::Duration::zero();
  options.pipeline_message_groups = false;  // so that a line that fails leaves no later one in doubt
  LineTally tally;
  FULMAR_ASSIGN_OR_RETURN(client::Producer producer, ProducerOf(session, options));
  const StopSignals stop(fileno(input), [&producer] { producer.Close(std::chrono::seconds(2)); });
  const auto must_stop = [&] { return tally.has_failed() || stop.has_come(); };
  uint64_t line = 0;
  // Asked again after the read, because a signal may have cut the line.
  for (std::string text; !must_stop() && ReadBodyLine(input, lines.max_line_bytes, text) && !must_stop();) {
    ++line;
    if (!text.empty()) SendLine(line, MessageOfLine(lines, std::exchange(text, {})), producer, tally);
  }
  const bool has_stopped = must_stop() || std::ferror(input) != 0;
  producer.Close();
  const absl::Status sent = tally.Report(lines.topic, has_stopped ? std::optional(line) : std::nullopt, json);
  if (!sent.ok() && stop.has_come())
    std::cerr << sent.message() << "\n";  // the signal will end the process before main() can
  FULMAR_RETURN_IF_ERROR(sent);
  return std::ferror(input) == 0 ? absl::OkStatus() : absl::UnknownError("cannot read the input to its end");
}

}  // namespace fulmar::ctl
