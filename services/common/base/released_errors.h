#ifndef FULMAR_COMMON_BASE_RELEASED_ERRORS_H_
#define FULMAR_COMMON_BASE_RELEASED_ERRORS_H_

#include <algorithm>
#include <array>
#include <charconv>
#include <string>
#include <string_view>
#include <vector>

#include "services/common/base/error_fields.h"

// The only place that reads the texts of our own errors. Earlier servers send no fields, and earlier gateways drop
// them, so this file recovers the fields from the words that those programs have. Never add to it or change its words.
// Earlier clients, gateways and registries read the same words from today's servers. In tests/integration,
// error_fields.py and volume_snapshots.py check that they are still said.
// The client library includes this file, so it uses only the standard library.
namespace fulmar::released {

inline ErrorFields FieldsInText(std::string_view text) {
  struct Words {
    std::string_view words;
    Reason reason;
    bool number_follows = false;
  };
  static constexpr auto kWords = std::to_array<Words>({
      {"try again in ", Reason::kOverQuota, true},
      {"' with epoch ", Reason::kOtherEpoch, true},
      {" different filters in ", Reason::kTooManyFilters},
      {"' is not on shard '", Reason::kTopicOnOtherShards},
      {"is not of shard", Reason::kTransactionOfOtherShard},
      {"is being drained", Reason::kShardIsDrained},
      {"acknowledged entries are lost", Reason::kLogContradicted},
      {"durable entries are gone", Reason::kLogSetBack},
      {"broker.disk.refuse_bytes", Reason::kDiskBelowLimit},
  });
  for (const Words& known : kWords) {
    const size_t at = text.rfind(known.words);
    if (at == std::string_view::npos) continue;
    ErrorFields fields{.reason = known.reason};
    if (known.number_follows)
      std::from_chars(text.data() + at + known.words.size(), text.data() + text.size(), fields.number);
    return fields;
  }
  return {};
}

// The fields of an error that another process has sent: those that came with it, or else those in its text.
inline ErrorFields FieldsOfAnswer(std::string_view encoded, std::string_view text) {
  return encoded.empty() ? FieldsInText(text) : DecodeErrorFields(encoded);
}

// Stands for Reason::kFromShard. It is no row above, because other errors than a registry's begin with these words.
inline bool IsFromShard(std::string_view text) { return text.starts_with("shard '"); }

// Stands for Reason::kCopyRefused.
inline bool RefusesCopy(std::string_view text, std::string_view origin) {
  return text.find(origin) != std::string_view::npos;
}

// The error of a stream names its batch even if the client has not numbered it. This only shortens what people read.
inline std::string_view WithoutBatchZero(std::string_view text) {
  constexpr std::string_view kUnnumbered = "batch 0: ";
  return text.substr(text.starts_with(kUnnumbered) ? kUnnumbered.size() : 0);
}

// As fulmar.admin.v1.ProblemCause.
struct Cause {
  Reason reason = Reason::kNone;
  std::string_view detail = {};
  std::string_view issuer = {};
};

// The causes in the problem of a process that does not serve.
inline std::vector<Cause> CausesOfFailure(std::string_view problem) {
  std::vector<Cause> causes = {{FieldsInText(problem).reason, problem}};
  if (problem.starts_with("its log is empty: ")) causes.push_back({Reason::kLogEmpty});
  return causes;
}

// The causes in the problem of a process that serves. Each has a line, but the last one may have several.
inline std::vector<Cause> CausesOfWarnings(std::string_view problem) {
  std::vector<Cause> causes;
  const auto take_line = [&](std::string_view beginning, Reason reason) {
    if (!problem.starts_with(beginning)) return false;
    const std::string_view line = problem.substr(0, problem.find('\n'));
    causes.push_back({reason, line.substr(beginning.size())});
    problem.remove_prefix(std::min(line.size() + 1, problem.size()));
    return true;
  };
  take_line("object storage fails: ", Reason::kStorageFails);
  while (take_line("no keys from the issuer ", Reason::kIssuerAway)) {
    Cause& away = causes.back();
    away.issuer = away.detail.substr(0, away.detail.find(": "));
    away.detail.remove_prefix(std::min(away.issuer.size() + 2, away.detail.size()));
  }
  take_line("doubtful rights: ", Reason::kRightsDoubtful);
  if (!problem.empty()) causes.push_back({Reason::kFileRefused, problem});
  return causes;
}

}  // namespace fulmar::released

#endif  // FULMAR_COMMON_BASE_RELEASED_ERRORS_H_
