#include "services/offset/core/context.h"

#include <algorithm>
#include <utility>

namespace fulmar::offset {

uint64_t Context::NewVersion(DefinitionCounters& counters) const {
  const int64_t now = std::max<int64_t>(0, absl::ToUnixMicros(env.clock.Now()));
  return counters.version = std::max(counters.version + 1, static_cast<uint64_t>(now));
}

void Context::ReadDefinitions(std::string_view kinds, Read read) const {
  constexpr size_t kFew = 256;
  const OffsetState::Sizes sizes = state.GetSizes();
  const auto count = [kinds](char kind, size_t size) { return kinds.find(kind) == kinds.npos ? 0 : size; };
  const size_t subscriptions = count(index::kSubscriptionKind, state.subscriptions().rows().size());
  if (count('t', sizes.topics) + count('g', sizes.groups) + count('x', sizes.deletions) + subscriptions +
          state.deleted().rows().size() <=
      kFew)
    return std::move(read)(&state);
  env.reader.Post([copy = state.CopyOf(kinds), read = std::move(read)]() mutable {
    const auto copied = std::move(copy)();
    if (!copied.ok()) return std::move(read)(copied.status());
    std::move(read)(copied->get());
  });
}

}  // namespace fulmar::offset
