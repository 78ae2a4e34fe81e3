#ifndef FULMAR_TIER_STUB_COPIES_H_
#define FULMAR_TIER_STUB_COPIES_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/synchronization/mutex.h"
#include "services/log/api/far_segments.h"
#include "services/tier/tiered_files.h"

namespace fulmar::tier {

// Brings the stubs of a leader to a replica whose log begins anew, so that nothing in the storage is copied.
// Borrows: files and objects. It outlives the readers and writers that it returns. Threads: any.
class StubCopies final : public log::FarSegments {
 public:
  // `dir`: of the log.
  StubCopies(std::string dir, TieredFiles& files, Objects& objects)
      : dir_(std::move(dir)), files_(files), objects_(objects) {}

  // The folder in which this replica removes pieces while it leads. It gives no stubs until it knows that.
  void UseFolder(std::string folder);
  // Why the stubs that this replica took last were of no use; OK if they were, or if it has taken none.
  absl::Status problem() const;

  std::unique_ptr<log::StoreReader> Give(uint64_t replica) override;
  std::unique_ptr<log::StoreWriter> Take(std::shared_ptr<std::vector<log::SegmentHeader>> headers) override;

 private:
  class Reader;
  class Writer;
  absl::Status KeepPiecesFor(uint64_t replica);
  absl::Status NoteResult(absl::Status result);

  const std::string dir_;
  TieredFiles& files_;
  Objects& objects_;
  mutable absl::Mutex mutex_;
  std::string folder_ ABSL_GUARDED_BY(mutex_);
  absl::Status problem_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar::tier

#endif  // FULMAR_TIER_STUB_COPIES_H_
