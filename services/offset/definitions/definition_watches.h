#ifndef FULMAR_OFFSET_DEFINITION_WATCHES_H_
#define FULMAR_OFFSET_DEFINITION_WATCHES_H_

#include <deque>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/synchronization/mutex.h"
#include "services/index/ports.h"
#include "services/offset/core/context.h"
#include "services/offset/core/leadership.h"

namespace fulmar::offset {

// One watcher: events go in on the shard executor, the owner of the handle ends it from any thread.
class DefinitionWatcher {
 public:
  using OnEvent = absl::AnyInvocable<void(index::DefinitionEvent)>;
  explicit DefinitionWatcher(OnEvent on_event) : on_event_(std::move(on_event)) {}

  void Send(const index::DefinitionEvent& event) ABSL_LOCKS_EXCLUDED(mutex_);
  // Events wait until this has sent `first` before them. Once, on any thread.
  void Begin(const std::vector<index::DefinitionEvent>& first) ABSL_LOCKS_EXCLUDED(mutex_);
  // Waits for a Send under way; none calls afterwards. Not from inside on_event.
  void Close() ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  absl::Mutex mutex_;
  OnEvent on_event_ ABSL_GUARDED_BY(mutex_);
  bool begun_ ABSL_GUARDED_BY(mutex_) = false;
  std::deque<index::DefinitionEvent> waiting_ ABSL_GUARDED_BY(mutex_);  // until then
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
};

// Tells watchers what exists, and then each change.
// Owns:    the list of watchers. Borrows: everything given. Threads: the shard executor, except for Watch().
// Invariant: a watcher gets its first events once.
class DefinitionWatches {
 public:
  DefinitionWatches(const Context& context, Leadership& leadership) : context_(context), leadership_(leadership) {}

  // Any thread may call this, and destroy the result.
  std::unique_ptr<index::DefinitionStore::Watch> Watch(uint64_t since_version, DefinitionWatcher::OnEvent on_event);
  void Publish(const index::DefinitionEvent& event);
  // As OffsetCore::WatchOnlyAtLeader().
  void OnlyAtLeader(std::function<void()> end_watches) { end_watches_ = std::move(end_watches); }
  void OnRefusing() const {
    if (end_watches_) end_watches_();
  }

 private:
  const Context& context_;
  Leadership& leadership_;
  std::vector<std::weak_ptr<DefinitionWatcher>> watchers_;
  std::function<void()> end_watches_;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_DEFINITION_WATCHES_H_
