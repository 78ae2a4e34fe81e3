#include "services/classic/wire/batch.h"

#include "absl/strings/str_cat.h"
#include "services/classic/wire/big_endian.h"

namespace fulmar::classic {
namespace {

constexpr size_t kFixedEntryBytes = 4 + 4 + 4 + 4 + 4 + 2;

}  // namespace

absl::StatusOr<std::vector<BatchEntry>> ParseBatch(std::string_view bytes) {
  std::vector<BatchEntry> entries;
  BigEndianReader reader(bytes);
  while (!reader.rest().empty()) {
    if (entries.size() == kMaxBatchEntries)
      return absl::InvalidArgumentError(absl::StrCat("more than ", kMaxBatchEntries, " messages in one batch"));
    const uint64_t size = reader.Number(4);
    BigEndianReader entry(reader.Bytes(size < kFixedEntryBytes ? bytes.size() + 1 : size - 4));
    entry.Number(8);  // magic and checksum: always 0
    BatchEntry read;
    read.flag = entry.Int32();
    read.body = entry.Bytes(entry.Number(4));
    read.properties = entry.Bytes(entry.Number(2));
    if (!reader.ok() || !entry.ok() || !entry.rest().empty())
      return absl::InvalidArgumentError(absl::StrCat("message ", entries.size(), " of the batch is damaged"));
    entries.push_back(read);
  }
  if (entries.empty()) return absl::InvalidArgumentError("the batch holds no message");
  return entries;
}

void AppendBatchEntry(const BatchEntry& entry, std::string& out) {
  AppendNumber(out, kFixedEntryBytes + entry.body.size() + entry.properties.size(), 4);
  AppendNumber(out, 0, 8);
  AppendNumber(out, static_cast<uint64_t>(entry.flag), 4);
  AppendNumber(out, entry.body.size(), 4);
  out.append(entry.body);
  AppendNumber(out, entry.properties.size(), 2);
  out.append(entry.properties);
}

}  // namespace fulmar::classic
