#ifndef FULMAR_ARCHIVE_MESSAGE_ROW_H_
#define FULMAR_ARCHIVE_MESSAGE_ROW_H_

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "apache/rocketmq/v2/definition.pb.h"

namespace fulmar::archive {

// What a message fills of the table, in the order of the columns.
enum Column {
  kSource,  // the queue, as the table of sources numbers it
  kQueueOffset,
  kTopic,
  kMessageId,
  kTag,
  kKeys,
  kMessageGroup,  // or the channel; no message has both
  kProperties,
  kBody,       // text
  kBodyJson,   // the same, where it is JSON
  kBodyBytes,  // instead of text: what PostgreSQL cannot take as such
  kAttempt,
  kBornAt,
  kStoredAt,
  kColumns
};
inline constexpr std::array<std::string_view, kColumns> kColumnNames = {
    "source",     "queue_offset", "topic",     "message_id", "tag",     "keys",    "message_group",
    "properties", "body",         "body_json", "body_bytes", "attempt", "born_at", "stored_at"};

// Values as COPY reads them, before its own escapes. Absent: NULL.
using MessageRow = std::array<std::optional<std::string>, kColumns>;

// Bodies that a client has packed are unpacked.
MessageRow RowOf(int64_t source, const apache::rocketmq::v2::Message& message);

// The row in the text format of COPY, without the end of the line.
std::string CopyLineOf(const MessageRow& row);

}  // namespace fulmar::archive

#endif  // FULMAR_ARCHIVE_MESSAGE_ROW_H_
