#include "services/gateway/link/message_runs.h"

#include <algorithm>
#include <cstdint>
#include <utility>

namespace fulmar::gateway {
namespace {

constexpr size_t kPrefixBytes = 5;
// A prefix alone makes us reserve no more than the largest body needs, with its properties.
constexpr size_t kMostReservedBytes = 5 << 20;

// Of the message that `bytes` begin with, prefix included. Until the prefix is whole, only that counts.
size_t FramedSize(std::string_view bytes) {
  if (bytes.size() < kPrefixBytes) return kPrefixBytes;
  size_t size = 0;
  for (size_t i = 1; i < kPrefixBytes; ++i) size = size << 8 | static_cast<uint8_t>(bytes[i]);
  return kPrefixBytes + size;
}

}  // namespace

std::string PrefixOf(size_t message_bytes) {
  const auto byte = [message_bytes](int shift) { return static_cast<char>(message_bytes >> shift); };
  return {0, byte(24), byte(16), byte(8), byte(0)};
}

bool MessageRuns::Add(std::string_view bytes) {
  if (is_inside_message()) Continue(bytes);
  std::string_view rest = bytes;
  while (FramedSize(rest) <= rest.size() && rest[0] == 0) rest.remove_prefix(FramedSize(rest));
  bytes.remove_suffix(rest.size());
  if (!bytes.empty()) AddRun(common::SharedBytes(std::string(bytes)));
  if (!rest.empty() && rest[0] != 0) return false;
  Continue(rest);
  return true;
}

void MessageRuns::AddRun(common::SharedBytes run) {
  if (!run.empty()) runs_.push_back({std::move(run)});
}

void MessageRuns::Continue(std::string_view& bytes) {
  while (!bytes.empty()) {
    const size_t wanted = FramedSize(partial_);
    if (partial_.size() == kPrefixBytes) partial_.reserve(std::min(wanted, kMostReservedBytes));
    const std::string_view piece = bytes.substr(0, wanted - partial_.size());
    partial_.append(piece);
    bytes.remove_prefix(piece.size());
    if (partial_.size() == FramedSize(partial_)) return AddRun(common::SharedBytes(std::exchange(partial_, {})));
  }
}

std::string_view MessageRuns::front() const {
  const std::string_view run = runs_.front().bytes.view();
  return runs_.front().has_prefixes ? run.substr(kPrefixBytes, FramedSize(run) - kPrefixBytes) : run;
}

std::optional<common::SharedBytes> MessageRuns::Next() {
  if (empty()) return std::nullopt;
  common::SharedBytes& run = runs_.front().bytes;
  const size_t begin = runs_.front().has_prefixes ? kPrefixBytes : 0, end = begin + front().size();
  common::SharedBytes message = run.Sub(begin, end - begin);
  run = run.Sub(end, run.size() - end);
  if (run.empty()) runs_.pop_front();
  return message;
}

std::optional<common::SharedBytes> MessageRuns::NextRun() {
  if (empty()) return std::nullopt;
  Run run = std::move(runs_.front());
  runs_.pop_front();
  if (run.has_prefixes) return std::move(run.bytes);
  return common::SharedBytes(PrefixOf(run.bytes.size()).append(run.bytes.view()));
}

}  // namespace fulmar::gateway
