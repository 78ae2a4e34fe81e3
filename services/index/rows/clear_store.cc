#include "services/index/rows/clear_store.h"

#include <utility>

#include "services/index/rows/keys.h"

namespace fulmar::index {
namespace {

constexpr absl::Duration kPause = absl::Milliseconds(20);

void WaitUntilEmpty(KvStore& kv, common::Executor& executor, absl::AnyInvocable<void() &&> done) {
  // A damaged store makes nothing durable any more, and is about to be deleted.
  if (!kv.GetDurable(kAppliedKey).has_value() || !kv.damage().ok()) return std::move(done)();
  executor.After(kPause, [&kv, &executor, done = std::move(done)]() mutable { WaitUntilEmpty(kv, executor, std::move(done)); });
}

}  // namespace

void ClearStore(KvStore& kv, common::Executor& executor, absl::AnyInvocable<void() &&> done) {
  KvBatch batch;
  batch.DeleteRange("", "\xff");  // every key begins with a letter
  kv.Write(batch);
  kv.FlushAsync();
  executor.Post([&kv, &executor, done = std::move(done)]() mutable { WaitUntilEmpty(kv, executor, std::move(done)); });
}

}  // namespace fulmar::index
