#include "services/offset/definitions/definition_watches.h"

#include <utility>

#include "services/common/base/status.h"

namespace fulmar::offset {
namespace {

class WatchHandle : public index::DefinitionStore::Watch {
 public:
  explicit WatchHandle(std::shared_ptr<DefinitionWatcher> watcher) : watcher_(std::move(watcher)) {}
  ~WatchHandle() override { watcher_->Close(); }

 private:
  const std::shared_ptr<DefinitionWatcher> watcher_;
};

}  // namespace

void DefinitionWatcher::Send(const index::DefinitionEvent& event) {
  absl::MutexLock lock(&mutex_);
  if (closed_) return;
  if (begun_) return on_event_(event);
  waiting_.push_back(event);
}

void DefinitionWatcher::Begin(const std::vector<index::DefinitionEvent>& first) {
  for (const index::DefinitionEvent& event : first) {
    absl::MutexLock lock(&mutex_);  // for each, so that the shard never waits for all of them
    if (closed_) return;
    on_event_(event);
  }
  absl::MutexLock lock(&mutex_);
  for (; !waiting_.empty() && !closed_; waiting_.pop_front()) on_event_(waiting_.front());
  FULMAR_CHECK(!begun_, "a watcher gets its first events once");
  begun_ = true;
}

void DefinitionWatcher::Close() {
  absl::MutexLock lock(&mutex_);
  closed_ = true;
}

std::unique_ptr<index::DefinitionStore::Watch> DefinitionWatches::Watch(uint64_t since_version,
                                                                        DefinitionWatcher::OnEvent on_event) {
  auto made = std::make_shared<DefinitionWatcher>(std::move(on_event));
  // The watch waits while the log is replayed, because the state may be old until then.
  leadership_.WhenLeading([this, since_version, weak = std::weak_ptr(made)](const absl::Status& leads) {
    if (!leads.ok() && end_watches_) return end_watches_();
    const std::shared_ptr<DefinitionWatcher> watcher = weak.lock();
    if (watcher == nullptr) return;
    watchers_.push_back(weak);
    context_.ReadDefinitions(
        OffsetState::kAllKinds, [this, watcher, since_version](absl::StatusOr<const OffsetState*> state) {
          if (state.ok()) return watcher->Begin((*state)->Events(since_version));
          context_.env.shard.Post([this, why = state.status()] { leadership_.Break(why); });  // which ends the watches
        });
  });
  return std::make_unique<WatchHandle>(std::move(made));
}

void DefinitionWatches::Publish(const index::DefinitionEvent& event) {
  std::erase_if(watchers_, [](const auto& weak) { return weak.expired(); });
  for (const std::weak_ptr<DefinitionWatcher>& weak : watchers_) {
    if (const std::shared_ptr<DefinitionWatcher> watcher = weak.lock()) watcher->Send(event);
  }
}

}  // namespace fulmar::offset
