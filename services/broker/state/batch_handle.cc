#include "services/broker/state/batch_handle.h"

#include <sodium.h>

#include <bit>
#include <cstring>

#include "services/common/base/errors.h"

namespace fulmar::broker {
namespace {

static_assert(std::endian::native == std::endian::little);

constexpr uint8_t kBatchHandleVersion = 4;
constexpr size_t kBatchTagBytes = sizeof(HandleTag);
constexpr size_t kBatchFixedBytes = 3 + 4 + 8 + 8 + kBatchTagBytes;

template <class... Numbers>
void AppendNumbers(std::string& out, Numbers... numbers) {
  (out.append(reinterpret_cast<const char*>(&numbers), sizeof numbers), ...);
}

template <class... Numbers>
void TakeNumbers(std::string_view& in, Numbers&... numbers) {
  ((std::memcpy(&numbers, in.data(), sizeof numbers), in.remove_prefix(sizeof numbers)), ...);
}

absl::Status NoBatchHandle() {
  return errors::InvalidReceiptHandle("INVALID_RECEIPT_HANDLE: it is not the handle of a batch");
}

}  // namespace

void AppendHandleRun(const HandleRun& next, std::vector<HandleRun>& runs) {
  if (!runs.empty()) {
    HandleRun& last = runs.back();
    if (next.queue == last.queue && next.attempt == last.attempt && next.offset == last.offset + last.count &&
        next.serial == last.serial + last.count) {
      last.count += next.count;
      return;
    }
  }
  runs.push_back(next);
}

std::string EncodeBatchHandle(const HandleSource& source, const std::vector<HandleRun>& runs,
                              std::optional<StoreSpan> stored) {
  std::string out;
  out.reserve(kBatchFixedBytes + sizeof(StoreSpan) + source.shard.size() + runs.size() * kHandleRunBytes);
  const auto version = static_cast<uint8_t>(kBatchHandleVersion | (stored ? kDatedHandle : 0));
  AppendNumbers(out, version, source.key.id, static_cast<uint8_t>(source.shard.size()));
  out.append(source.shard);
  AppendNumbers(out, source.topic_id, source.term.value, source.instance);
  if (stored) AppendNumbers(out, stored->first_ms, stored->last_ms);
  for (const HandleRun& run : runs) AppendNumbers(out, run.queue, run.offset, run.attempt, run.serial, run.count);
  AppendNumbers(out, TagOfHandle(out, source.key, source.group, source.topic));
  return out;
}

ReceiptHandle BatchHandle::HandleOf(const HandleRun& run, uint32_t at) const {
  ReceiptHandle handle = common;
  handle.queue = run.queue;
  handle.offset = run.offset + at;
  handle.attempt = run.attempt;
  handle.serial = run.serial + at;
  return handle;
}

absl::StatusOr<BatchHandle> ParseBatchHandle(std::string_view bytes) {
  const size_t size = bytes.size();
  if (size < kBatchFixedBytes) return NoBatchHandle();
  BatchHandle handle;
  uint8_t version = 0, shard_bytes = 0;
  TakeNumbers(bytes, version, handle.key_id, shard_bytes);
  const bool is_dated = (version & kDatedHandle) != 0;
  const size_t fixed = kBatchFixedBytes + shard_bytes + (is_dated ? sizeof(StoreSpan) : 0);
  if ((version & ~kDatedHandle) != kBatchHandleVersion || size <= fixed || (size - fixed) % kHandleRunBytes != 0)
    return NoBatchHandle();
  handle.common.shard = bytes.substr(0, shard_bytes);
  bytes.remove_prefix(shard_bytes);
  TakeNumbers(bytes, handle.common.topic_id, handle.common.term.value, handle.common.instance);
  if (is_dated) {
    StoreSpan& stored = handle.common.stored.emplace();
    TakeNumbers(bytes, stored.first_ms, stored.last_ms);
  }
  while (bytes.size() > kBatchTagBytes) {
    HandleRun& run = handle.runs.emplace_back();
    TakeNumbers(bytes, run.queue, run.offset, run.attempt, run.serial, run.count);
    handle.messages += run.count;
    if (run.count == 0 || handle.messages > kMaxBatchMessages || run.offset > INT64_MAX - run.count)
      return NoBatchHandle();
  }
  return handle;
}

bool VerifyBatchHandle(std::string_view bytes, const HandleKey& key, std::string_view group, std::string_view topic) {
  const std::string_view covered = bytes.substr(0, bytes.size() - kBatchTagBytes);
  const HandleTag tag = TagOfHandle(covered, key, group, topic);
  return sodium_memcmp(tag.data(), bytes.data() + covered.size(), tag.size()) == 0;
}

}  // namespace fulmar::broker
