#include "services/fulmar/nodes/node_index.h"

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/index/rows/keys.h"

namespace fulmar {

NodeIndex::~NodeIndex() {
  kv_.reset();
  if (!care_.gives_up_index()) return;
  if (const absl::Status removed = index::RocksKv::Remove(options_.dir); !removed.ok())
    FULMAR_LOG(kError, "index_not_removed", {{"dir", options_.dir}, {"error", removed}});
}

absl::Status NodeIndex::Open(bool has_log) {
  absl::StatusOr<std::unique_ptr<index::RocksKv>> opened = index::RocksKv::Open(options_, background_);
  absl::Status usable = opened.status();
  if (opened.ok()) {
    kv_ = *std::move(opened);
    usable = index::CheckIndexFormat(*kv_);
    care_.Watch(*kv_, /*is_rebuilt=*/has_log && index::ReadApplied(*kv_).index.value == 0);
    usable.Update(kv_->damage());
  }
  return IsIndexDamage(usable) ? Rebuild(usable) : Annotate(usable, absl::StrCat("index in ", options_.dir));
}

absl::Status NodeIndex::OpenEmpty() {
  kv_.reset();  // It has the lock.
  FULMAR_RETURN_IF_ERROR(index::RocksKv::Remove(options_.dir));
  absl::StatusOr<std::unique_ptr<index::RocksKv>> opened = index::RocksKv::Open(options_, background_);
  if (!opened.ok()) return Annotate(opened.status(), absl::StrCat("index in ", options_.dir));
  kv_ = *std::move(opened);
  care_.Watch(*kv_, /*is_rebuilt=*/true);
  return absl::OkStatus();
}

absl::Status NodeIndex::Rebuild(absl::Status damage) {
  FULMAR_LOG(kWarn, "index_damaged_and_rebuilt", {{"dir", options_.dir}, {"damage", damage}});
  return OpenEmpty();
}

void NodeIndex::Flush() {
  if (kv_ == nullptr || care_.gives_up_index()) return;
  if (const absl::Status flushed = kv_->Flush(); !flushed.ok())
    FULMAR_LOG(kWarn, "index_not_flushed", {{"index", options_.dir}, {"why", flushed}});
}

}  // namespace fulmar
