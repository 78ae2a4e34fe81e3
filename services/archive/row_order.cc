#include "services/archive/row_order.h"

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "services/archive/tables.h"
#include "services/common/base/status.h"

namespace fulmar::archive {
namespace {

constexpr size_t kPageRows = 500;
constexpr int64_t kPageBytes = 8 << 20;

// One step in the primary key for each source.
constexpr char kSourcesWithRows[] = R"sql(
WITH RECURSIVE found (number) AS (
  SELECT min(source) FROM $T
  UNION ALL SELECT (SELECT min(source) FROM $T WHERE source > number) FROM found WHERE number IS NOT NULL)
SELECT number FROM found WHERE number IS NOT NULL)sql";

constexpr char kKeysBeforeCondition[] = R"sql(
SELECT queue_offset, (extract(epoch FROM stored_at) * 1e6)::bigint,
  coalesce(octet_length(body), 0) + coalesce(octet_length(body_bytes), 0) + pg_column_size(properties)
FROM $T WHERE ()sql";
constexpr char kKeysAfterCondition[] = R"sql(
) AND source = $1 AND queue_offset > $2 AND archived_at <= $3
  AND ((extract(epoch FROM stored_at) * 1e6)::bigint, source, queue_offset) > ($4, $5, $6)
ORDER BY queue_offset LIMIT )sql";

}  // namespace

absl::Status RowOrder::Begin() {
  FULMAR_ASSIGN_OR_RETURN(const Database::Rows sources, database_.Run(WithTables(kSourcesWithRows, table_)));
  for (const std::vector<std::string>& row : sources) {
    const int64_t source = NumberOf(row[0]);
    if (source < selection_.source) continue;
    FULMAR_RETURN_IF_ERROR(ReadKeys(source, source == selection_.source ? selection_.offset : -1));
  }
  return absl::OkStatus();
}

absl::Status RowOrder::ReadKeys(int64_t source, int64_t after_offset) {
  const std::string query =
      absl::StrCat(WithTables(kKeysBeforeCondition, table_),
                   selection_.condition.empty() ? "true" : selection_.condition, kKeysAfterCondition, kPageRows);
  const std::string until = absl::FormatTime(absl::FromUnixMicros(selection_.until_us), absl::UTCTimeZone());
  const RowPlace& sent = selection_.sent;
  const std::vector<std::string> values = {
      absl::StrCat(source),         absl::StrCat(after_offset), until,
      absl::StrCat(sent.stored_us), absl::StrCat(sent.source),  absl::StrCat(sent.offset)};
  FULMAR_ASSIGN_OR_RETURN(const Database::Rows rows, database_.Run(query, values));
  std::deque<Key> keys;
  for (const std::vector<std::string>& row : rows)
    keys.push_back({{NumberOf(row[1]), source, NumberOf(row[0])}, NumberOf(row[2])});
  if (keys.empty()) return absl::OkStatus();
  const RowPlace first = keys.front().place;
  ahead_[first] = std::move(keys);
  return absl::OkStatus();
}

absl::StatusOr<RowOrder::Page> RowOrder::NextPage() {
  if (!std::exchange(begun_, true)) FULMAR_RETURN_IF_ERROR(Begin());
  Page page;
  for (int64_t bytes = 0; !ahead_.empty() && page.sources.size() < kPageRows && bytes < kPageBytes;) {
    auto source = ahead_.extract(ahead_.begin());
    const Key key = source.mapped().front();
    source.mapped().pop_front();
    page.sources.push_back(key.place.source);
    page.offsets.push_back(key.place.offset);
    bytes += key.bytes;
    if (source.mapped().empty()) {
      FULMAR_RETURN_IF_ERROR(ReadKeys(key.place.source, key.place.offset));
    } else {
      source.key() = source.mapped().front().place;
      ahead_.insert(std::move(source));
    }
  }
  return page;
}

}  // namespace fulmar::archive
