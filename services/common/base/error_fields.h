#ifndef FULMAR_COMMON_BASE_ERROR_FIELDS_H_
#define FULMAR_COMMON_BASE_ERROR_FIELDS_H_

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

// What an error says to programs beyond its code. No program decides by the text of an error: if a code is not enough,
// the error gets a reason here, and a row in docs/status-codes.md.
// The client library includes this file, so it uses only the standard library.
namespace fulmar {

enum class Reason : uint8_t {
  kNone,
  // Refusals of calls.
  kOverQuota,   // The number is the time to wait, in milliseconds.
  kOtherEpoch,  // The number is the epoch with which to repeat the send.
  kTooManyFilters,
  kSkippedByGroup,  // A guest has got no message, but its group has skipped some that it may ask for.
  kTopicOnOtherShards,
  kTransactionOfOtherShard,
  kShardIsDrained,
  kFromShard,    // A registry passes on what a shard has said, or why it could not ask that shard.
  kCopyRefused,  // The number is the position of the message in the mirror's request, from 0.
  // Problems of a process or of its shard.
  kLogContradicted,
  kLogSetBack,
  kLogEmpty,
  kDiskBelowLimit,
  kStorageFails,
  kIssuerAway,
  kRightsDoubtful,
  kFileRefused,
  kLogDamaged,
  kShortage,         // The process lacks file descriptors or memory.
  kCrowded,          // The process has as many connections as it admits.
  kAwaitsMigration,  // The log has an old format, and nobody has allowed its migration.
  // These never leave the program that makes them, and have no name.
  kPlaintextUnanswered,  // A server that was called without TLS has not answered.
  kRangeBeyondObject,    // Object storage has none of the bytes that a read asks for.
};

struct ErrorFields {
  Reason reason = Reason::kNone;
  uint64_t number = 0;

  // The number if the error has that reason, and otherwise 0.
  uint64_t NumberOf(Reason wanted) const { return reason == wanted ? number : 0; }
  friend bool operator==(const ErrorFields&, const ErrorFields&) = default;
};

// The fields travel as "reason" or "reason=number": in this trailer of a gRPC status, in this field that Fulmar adds to
// apache.rocketmq.v2.Status, and in this field of a classic answer.
inline constexpr const char* kReasonTrailer = "fulmar-reason";
inline constexpr int kReasonFieldOfV2Status = 1000;
inline constexpr const char* kReasonFieldOfClassic = "fulmarReason";

// A name that was released never changes.
inline constexpr auto kReasonNames = std::to_array<std::pair<Reason, std::string_view>>({
    {Reason::kOverQuota, "over_quota"},
    {Reason::kOtherEpoch, "other_epoch"},
    {Reason::kTooManyFilters, "too_many_filters"},
    {Reason::kSkippedByGroup, "skipped_by_group"},
    {Reason::kTopicOnOtherShards, "topic_on_other_shards"},
    {Reason::kTransactionOfOtherShard, "transaction_of_other_shard"},
    {Reason::kShardIsDrained, "shard_is_drained"},
    {Reason::kFromShard, "from_shard"},
    {Reason::kCopyRefused, "copy_refused"},
    {Reason::kLogContradicted, "log_contradicted"},
    {Reason::kLogSetBack, "log_set_back"},
    {Reason::kLogEmpty, "log_empty"},
    {Reason::kDiskBelowLimit, "disk_below_limit"},
    {Reason::kStorageFails, "storage_fails"},
    {Reason::kIssuerAway, "issuer_away"},
    {Reason::kRightsDoubtful, "rights_doubtful"},
    {Reason::kFileRefused, "file_refused"},
    {Reason::kLogDamaged, "log_damaged"},
    {Reason::kShortage, "shortage"},
    {Reason::kCrowded, "crowded"},
    {Reason::kAwaitsMigration, "awaits_migration"},
});

// Returns an empty text for a reason without a name.
inline std::string EncodeErrorFields(const ErrorFields& fields) {
  for (const auto& [reason, name] : kReasonNames)
    if (reason == fields.reason)
      return std::string(name) + (fields.number == 0 ? "" : "=" + std::to_string(fields.number));
  return "";
}

// A reason of a later version counts as none. Whatever a later version adds after the number is ignored.
inline ErrorFields DecodeErrorFields(std::string_view encoded) {
  const size_t end = std::min(encoded.find('='), encoded.size());
  ErrorFields fields;
  for (const auto& [reason, name] : kReasonNames)
    if (name == encoded.substr(0, end)) fields.reason = reason;
  if (fields.reason != Reason::kNone && end < encoded.size())
    std::from_chars(encoded.data() + end + 1, encoded.data() + encoded.size(), fields.number);
  return fields;
}

}  // namespace fulmar

#endif  // FULMAR_COMMON_BASE_ERROR_FIELDS_H_
