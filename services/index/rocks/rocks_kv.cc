#include "services/index/rocks/rocks_kv.h"

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstring>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "rocksdb/db.h"
#include "rocksdb/env.h"
#include "rocksdb/listener.h"
#include "rocksdb/write_batch.h"
#include "services/common/base/shortage.h"
#include "services/common/base/status.h"
#include "services/index/store/overlay.h"
#include "services/index/rocks/rocks_files.h"
#include "services/index/rocks/rocks_import.h"
#include "services/index/rocks/rocks_lost_reads.h"
#include "services/index/rocks/rocks_manifest.h"
#include "services/index/rocks/rocks_options.h"
#include "services/index/rocks/rocks_reserve.h"
#include "services/index/rocks/rocks_scrub.h"

// Batches are gathered until they are some KiB, or until somebody reads: a message alone would cost RocksDB four times its share of many.
//
// How a full disk is lived through.
//
//   flush or compaction finds no space ─► its thread waits in PatientFiles; RocksDB goes on taking writes into memtables
//   memtables full (Incomplete) ────────► batches go to the overlay, readers see overlay over RocksDB
//   space again ─► the flush goes on ───► overlay written batch by batch ─► overlay empty, writes go direct again
//
// While the overlay holds anything, every new batch goes to its end: the order of batches is never changed. Memtables that fill faster
// than a healthy disk takes them are lived through in the same way. Any other error of RocksDB is final: batches wait in the overlay, and
// after a restart the log fills in what is missing.
namespace fulmar::index {
namespace {

constexpr absl::Duration kStallPause = absl::Milliseconds(10);
constexpr size_t kGatherBytes = 8 << 10;  // about 50 messages, which RocksDB takes in 50 µs
// After each range deletion, the next read sorts all those of the memtable again. So many take half a millisecond; then it is flushed.
constexpr int64_t kMostRangeDeletions = 512;

std::string_view ToView(const rocksdb::Slice& slice) { return {slice.data(), slice.size()}; }

// RocksDB 7.8 takes the hints of memtable_insert_with_hint_prefix_extractor for the memtable of range deletions, too, which makes rubbish of
// both. A range deletion therefore never begins with a key that has hints: those of one length, so one byte more is none.
void DeleteRange(const std::string& begin, const std::string& end, rocksdb::WriteBatch& out) {
  const std::string after_begin = begin + '\0';  // the next key there is
  out.Delete(begin);
  if (after_begin < end) out.DeleteRange(after_begin, end);
}

void Append(const KvBatch& batch, rocksdb::WriteBatch& out) {
  for (const KvBatch::Op& op : batch.ops()) {
    switch (op.kind) {
      case KvBatch::Op::kPut: out.Put(op.key, op.value); break;
      case KvBatch::Op::kDelete: out.Delete(op.key); break;
      case KvBatch::Op::kDeleteRange:
        if (op.key < op.value) DeleteRange(op.key, op.value, out);
        break;
    }
  }
}

// The way back.
class BatchReader final : public rocksdb::WriteBatch::Handler {
 public:
  explicit BatchReader(KvBatch& out) : out_(out) {}
  rocksdb::Status PutCF(uint32_t, const rocksdb::Slice& key, const rocksdb::Slice& value) override {
    out_.Put(ToView(key), ToView(value));
    return rocksdb::Status::OK();
  }
  rocksdb::Status DeleteCF(uint32_t, const rocksdb::Slice& key) override {
    out_.Delete(ToView(key));
    return rocksdb::Status::OK();
  }
  rocksdb::Status DeleteRangeCF(uint32_t, const rocksdb::Slice& begin, const rocksdb::Slice& end) override {
    out_.DeleteRange(ToView(begin), ToView(end));
    return rocksdb::Status::OK();
  }

 private:
  KvBatch& out_;
};

// It ends at the first read that fails, also if RocksDB would go on (rocks_lost_reads.h), and tells the store.
class RocksIterator : public KvStore::Iterator {
 public:
  RocksIterator(const KvStore& store, rocksdb::DB& db, std::string_view begin, std::string_view end) : store_(store), begin_(begin), end_(end) {
    end_slice_ = end_;
    rocksdb::ReadOptions options;
    options.iterate_upper_bound = &end_slice_;
    Move([&] { it_.reset(db.NewIterator(options)); it_->Seek(begin_); });
  }
  void Seek(std::string_view key) override {
    Move([&] { it_->Seek(ToSlice(key < begin_ ? std::string_view(begin_) : key)); });
  }
  bool Valid() const override { return is_valid_; }
  void Next() override {
    Move([&] { it_->Next(); });
  }
  std::string_view key() const override { return ToView(it_->key()); }
  std::string_view value() const override { return ToView(it_->value()); }
  absl::Status status() const override { return status_; }

 private:
  template <class Step>
  void Move(Step step) {
    const int64_t failed_before = FailedReadsOfThisThread();
    step();
    const bool has_failed = FailedReadsOfThisThread() != failed_before;
    is_valid_ = it_->Valid() && !has_failed && status_.ok();
    if (is_valid_) return;
    status_.Update(FromRocks(it_->status(), "index: scan"));
    if (has_failed) status_.Update(absl::DataLossError("index: scan: a block of a table cannot be read"));
    store_.ReportDamage(status_);
  }

  const KvStore& store_;
  const std::string begin_, end_;
  rocksdb::Slice end_slice_;
  std::unique_ptr<rocksdb::Iterator> it_;
  bool is_valid_ = false;
  absl::Status status_;
};

// Damage that RocksDB does not call corruption: a file is missing, is not what its name says, or cannot be read.
bool SaysFileIsLost(const rocksdb::Status& status) {
  return status.IsPathNotFound() || status.IsNotFound() || status.IsNotSupported() || absl::EndsWith(status.ToString(), std::strerror(EIO));
}

absl::Status MakeDirs(rocksdb::Env& env, const std::string& dir) {
  for (size_t at = dir.find('/', 1);; at = dir.find('/', at + 1)) {
    const std::string part = dir.substr(0, at);
    const rocksdb::Status status = env.CreateDirIfMissing(part);
    if (!status.ok()) return FromRocks(status, absl::StrCat("index: create ", part));
    if (at == std::string::npos) return absl::OkStatus();
  }
}

}  // namespace

class RocksKv::State : public std::enable_shared_from_this<RocksKv::State> {
 public:
  State(const KvStore& store, const RocksKvOptions& options, common::Executor& background)
      : store_(store), max_overlay_bytes_(options.max_overlay_bytes), background_(background), scrub_(options.scrub_interval) {
    write_options_.disableWAL = true;
    write_options_.no_slowdown = true;
  }

  absl::Status Open(const RocksKvOptions& options);
  void Close();

  void Write(const KvBatch& batch);
  bool crowded() const { return crowded_.load(std::memory_order_relaxed); }
  bool overfull() const { return overfull_.load(std::memory_order_relaxed); }
  std::optional<std::string> Get(std::string_view key);
  std::unique_ptr<Iterator> Scan(std::string_view begin, std::string_view end);
  void FlushAsync();
  absl::Status Flush();
  std::optional<std::string> GetDurable(std::string_view key) const;
  std::unique_ptr<Import> BeginImport();
  Stats GetStats() const;

 private:
  class Listener;

  absl::Status TakeFiles(const std::vector<std::string>& paths);

  // Gives RocksDB what was gathered; what it does not take goes to the overlay.
  void WriteGathered() ABSL_EXCLUSIVE_LOCKS_REQUIRED(write_mutex_);
  // What a reader, or a flush, begins with.
  void ShowGathered() ABSL_LOCKS_EXCLUDED(write_mutex_);
  void AddToOverlay(const KvBatch& batch) ABSL_EXCLUSIVE_LOCKS_REQUIRED(write_mutex_);
  void Schedule(absl::Duration delay);
  void MaintenanceTask();
  // Empties the overlay, starts a wanted flush. Not OK: it has to be done again.
  absl::Status Maintain() ABSL_EXCLUSIVE_LOCKS_REQUIRED(maintenance_);
  absl::Status Drain() ABSL_EXCLUSIVE_LOCKS_REQUIRED(maintenance_);
  absl::Status FlushAndWait() ABSL_EXCLUSIVE_LOCKS_REQUIRED(maintenance_);
  absl::Status StartFlush() ABSL_EXCLUSIVE_LOCKS_REQUIRED(maintenance_);
  void Fail(const absl::Status& status) ABSL_LOCKS_EXCLUDED(problem_mutex_);
  void OnFullDisk(const rocksdb::IOStatus& status) ABSL_LOCKS_EXCLUDED(problem_mutex_);
  // Why nothing can be flushed now; OK: nothing is known.
  absl::Status Trouble() const ABSL_LOCKS_EXCLUDED(problem_mutex_);
  void ScrubAfter(absl::Duration delay);
  uint64_t Property(const std::string& name) const;

  const KvStore& store_;  // until Close()
  const uint64_t max_overlay_bytes_;
  common::Executor& background_;
  rocksdb::WriteOptions write_options_;
  rocksdb::Options import_options_;  // with an environment that does not wait for space
  std::string dir_;
  std::atomic<int64_t> imports_ = 0;
  std::shared_ptr<PatientFiles> files_;
  std::unique_ptr<rocksdb::Env> env_;
  std::unique_ptr<rocksdb::DB> db_;

  absl::Mutex maintenance_;  // one at a time recovers and drains; taken before the others, may be held for long
  bool closed_ ABSL_GUARDED_BY(maintenance_) = false;
  RocksScrub scrub_ ABSL_GUARDED_BY(maintenance_);

  mutable absl::Mutex write_mutex_ ABSL_ACQUIRED_AFTER(maintenance_);  // short: one memtable insert
  rocksdb::WriteBatch gathered_ ABSL_GUARDED_BY(write_mutex_);  // empty while there is an overlay
  Overlay overlay_ ABSL_GUARDED_BY(write_mutex_);
  std::atomic<bool> has_gathered_ = false, has_overlay_ = false;  // let readers skip the lock
  std::atomic<bool> crowded_ = false, overfull_ = false;          // of overlay_

  std::atomic<bool> flush_wanted_ = false;
  std::atomic<int64_t> range_deletions_ = 0;  // since a flush was last asked for
  mutable absl::Mutex problem_mutex_ ABSL_ACQUIRED_AFTER(write_mutex_);
  absl::Status failure_ ABSL_GUARDED_BY(problem_mutex_);         // RocksDB has given up; stays until it is opened again
  absl::Status full_ ABSL_GUARDED_BY(problem_mutex_);            // a thread waits for space
  bool scheduled_ ABSL_GUARDED_BY(problem_mutex_) = false;
  uint64_t flushes_ ABSL_GUARDED_BY(problem_mutex_) = 0;  // that ended well
};

// Called by RocksDB's threads, also inside Write(): takes no lock but the innermost.
class RocksKv::State::Listener : public rocksdb::EventListener {
 public:
  explicit Listener(State& state) : state_(state) {}
  void OnBackgroundError(rocksdb::BackgroundErrorReason, rocksdb::Status* status) override {
    state_.Fail(FromRocks(*status, "index: background work"));
  }
  void OnFlushCompleted(rocksdb::DB*, const rocksdb::FlushJobInfo&) override {
    absl::MutexLock lock(&state_.problem_mutex_);
    ++state_.flushes_;
  }
  void OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason, rocksdb::Status, bool* auto_recovery) override {
    *auto_recovery = false;
  }

 private:
  State& state_;
};

absl::Status RocksKv::State::Open(const RocksKvOptions& options) {
  rocksdb::Options rocks = MakeRocksOptions(options);
  import_options_ = rocks;
  import_options_.sst_file_manager = nullptr;  // its thread ends with the database
  dir_ = options.dir;
  rocks.listeners.push_back(std::make_shared<Listener>(*this));
  if (absl::Status status = MakeDirs(*rocks.env, options.dir); !status.ok()) return status;
  FULMAR_RETURN_IF_ERROR(CheckTypesInManifest(*rocks.env, options.dir));
  files_ = std::make_shared<PatientFiles>(rocks.env->GetFileSystem(), options.retry_interval,
                                          [this](const rocksdb::IOStatus& status) { OnFullDisk(status); });
  env_ = rocksdb::NewCompositeEnv(files_);
  rocks.env = env_.get();
  // A process has two indexes at most, the broker's and the offset service's: one that waits for its disk must not hold up the other.
  for (rocksdb::Env::Priority priority : {rocksdb::Env::HIGH, rocksdb::Env::LOW}) env_->IncBackgroundThreadsIfNeeded(2, priority);
  RocksReserve reserve(*import_options_.env, options.dir);
  FULMAR_RETURN_IF_ERROR(reserve.CheckIsEnough());
  files_->BeginOpening([&reserve] { return reserve.GiveUpPiece(); });
#if ROCKSDB_MAJOR >= 10
  const rocksdb::Status status = rocksdb::DB::Open(rocks, options.dir, &db_);
#else
  rocksdb::DB* db = nullptr;
  const rocksdb::Status status = rocksdb::DB::Open(rocks, options.dir, &db);
  db_.reset(db);
#endif
  files_->EndOpening();
  if (SaysFileIsLost(status)) return absl::DataLossError(absl::StrCat("index: open ", options.dir, ": ", status.ToString()));
  if (!status.ok()) return FromRocks(status, absl::StrCat("index: open ", options.dir));
  RocksImport::RemoveLeftOver(*rocks.env, options.dir);
  reserve.Keep();
  if (options.scrub_interval > absl::ZeroDuration()) ScrubAfter(std::min(absl::Minutes(1), options.scrub_interval));
  return absl::OkStatus();
}

void RocksKv::State::ScrubAfter(absl::Duration delay) {
  background_.After(delay, [weak = weak_from_this()] {
    const std::shared_ptr<State> state = weak.lock();
    if (state == nullptr) return;
    absl::MutexLock lock(&state->maintenance_);
    if (state->closed_) return;
    const absl::StatusOr<absl::Duration> pause = state->scrub_.Step(*state->db_);
    pause.ok() ? state->ScrubAfter(*pause) : state->store_.ReportDamage(pause.status());
  });
}

void RocksKv::State::Close() {
  absl::MutexLock lock(&maintenance_);
  closed_ = true;
  if (files_ != nullptr) files_->Stop();
  db_.reset();
}

void RocksKv::State::Write(const KvBatch& batch) {
  absl::MutexLock lock(&write_mutex_);
  if (!store_.damage().ok()) {  // The batch may rest on a short answer, so it must not become durable.
    WriteGathered();
    return AddToOverlay(batch);
  }
  if (!overlay_.empty()) return AddToOverlay(batch);
  Append(batch, gathered_);
  has_gathered_ = true;
  range_deletions_ += std::ranges::count(batch.ops(), KvBatch::Op::kDeleteRange, &KvBatch::Op::kind);
  if (range_deletions_ >= kMostRangeDeletions) FlushAsync();
  if (gathered_.GetDataSize() >= kGatherBytes) WriteGathered();
}

void RocksKv::State::WriteGathered() {
  if (gathered_.Count() == 0) return;
  const rocksdb::Status status = db_->Write(write_options_, &gathered_);
  if (!status.ok()) {
    if (!status.IsIncomplete()) Fail(FromRocks(status, "index: write"));
    KvBatch batch;
    BatchReader reader(batch);
    const rocksdb::Status read = gathered_.Iterate(&reader);
    FULMAR_CHECK(read.ok(), "a batch that we made cannot be read");
    AddToOverlay(batch);
  }
  gathered_.Clear();
  has_gathered_ = false;
}

void RocksKv::State::ShowGathered() {
  if (!has_gathered_) return;
  absl::MutexLock lock(&write_mutex_);
  WriteGathered();
}

void RocksKv::State::AddToOverlay(const KvBatch& batch) {
  const bool first = overlay_.empty();
  overlay_.Add(batch);
  has_overlay_ = true;
  crowded_ = overlay_.bytes() > max_overlay_bytes_;
  overfull_ = overlay_.bytes() > 2 * max_overlay_bytes_;
  if (first && Trouble().ok()) Schedule(kStallPause);  // else OnFullDisk does when there is space
}

std::optional<std::string> RocksKv::State::Get(std::string_view key) {
  ShowGathered();
  if (has_overlay_) {
    absl::MutexLock lock(&write_mutex_);
    if (std::optional<Overlay::Answer> answer = overlay_.Get(key)) return std::move(answer->value);
  }
  std::string value;
  const rocksdb::Status status = db_->Get(rocksdb::ReadOptions(), ToSlice(key), &value);
  if (status.ok()) return value;
  if (!status.IsNotFound()) store_.ReportDamage(FromRocks(status, "index: read"));
  return std::nullopt;
}

std::unique_ptr<KvStore::Iterator> RocksKv::State::Scan(std::string_view begin, std::string_view end) {
  ShowGathered();
  if (!has_overlay_) return std::make_unique<RocksIterator>(store_, *db_, begin, end);
  absl::MutexLock lock(&write_mutex_);  // no batch may come between the two views
  return MergeOverlay(std::make_unique<RocksIterator>(store_, *db_, begin, end), overlay_.Range(begin, end));
}

void RocksKv::State::FlushAsync() {
  range_deletions_ = 0;
  flush_wanted_ = true;
  if (Trouble().ok()) Schedule(absl::ZeroDuration());
}

absl::Status RocksKv::State::Flush() {
  absl::MutexLock lock(&maintenance_);
  return FlushAndWait();
}

// RocksDB's own waiting would wait for space, too.
absl::Status RocksKv::State::FlushAndWait() {
  bool started = false;
  while (true) {
    uint64_t flushes;
    {
      absl::MutexLock lock(&problem_mutex_);
      flushes = flushes_;
    }
    if (absl::Status status = Trouble(); !status.ok()) return status;
    if (!started) {
      flush_wanted_ = true;
      started = Maintain().ok();
    }
    if (started && Property(rocksdb::DB::Properties::kNumImmutableMemTable) == 0) return absl::OkStatus();
    const auto went_on = [this, flushes]() ABSL_SHARED_LOCKS_REQUIRED(problem_mutex_) {
      return !failure_.ok() || !full_.ok() || flushes_ != flushes;
    };
    absl::MutexLock lock(&problem_mutex_, absl::Condition(&went_on));
  }
}

std::optional<std::string> RocksKv::State::GetDurable(std::string_view key) const {
  // Without the write-ahead log the persisted tier is the table files, which a flush adds after syncing them.
  rocksdb::ReadOptions options;
  options.read_tier = rocksdb::kPersistedTier;
  std::string value;
  const rocksdb::Status status = db_->Get(options, ToSlice(key), &value);
  if (status.ok()) return value;
  if (!status.IsNotFound()) store_.ReportDamage(FromRocks(status, "index: read"));
  return std::nullopt;
}

// At most one task waits at a time; one that is due later also serves who wanted it earlier, which only a stall (10 ms)
// or an explicit flush could notice.
void RocksKv::State::Schedule(absl::Duration delay) {
  absl::MutexLock lock(&problem_mutex_);
  if (scheduled_) return;
  scheduled_ = true;
  auto task = [weak = weak_from_this()] {
    if (const std::shared_ptr<State> state = weak.lock()) state->MaintenanceTask();
  };
  if (delay > absl::ZeroDuration()) {
    background_.After(delay, std::move(task));
  } else {
    background_.Post(std::move(task));
  }
}

void RocksKv::State::MaintenanceTask() {
  {
    absl::MutexLock lock(&problem_mutex_);
    scheduled_ = false;
  }
  absl::MutexLock lock(&maintenance_);
  if (closed_) return;
  if (!Maintain().ok() && Trouble().ok()) Schedule(kStallPause);
}

absl::Status RocksKv::State::Maintain() {
  if (absl::Status status = Trouble(); !status.ok()) return status;
  ShowGathered();
  if (absl::Status status = Drain(); !status.ok()) return status;
  if (!flush_wanted_.exchange(false)) return absl::OkStatus();
  absl::Status status = StartFlush();
  if (!status.ok()) flush_wanted_ = true;
  return status;
}

absl::Status RocksKv::State::StartFlush() {
  rocksdb::FlushOptions options;
  options.wait = false;
  options.allow_write_stall = true;
  const rocksdb::Status status = db_->Flush(options);
  absl::Status result = FromRocks(status, "index: start flush");
  if (!status.ok() && !status.IsTryAgain()) Fail(result);  // TryAgain: all memtables are full, and being flushed
  return result;
}

absl::Status RocksKv::State::Drain() {
  rocksdb::WriteBatch batch;
  while (true) {
    {
      absl::MutexLock lock(&write_mutex_);
      if (overlay_.empty()) return absl::OkStatus();
      batch.Clear();
      Append(overlay_.Front(), batch);
    }
    // Unlocked: writers only add to the end meanwhile, and only this thread takes from the front.
    const rocksdb::Status status = db_->Write(write_options_, &batch);
    if (!status.ok()) {
      absl::Status result = FromRocks(status, "index: write what waited");
      if (!status.IsIncomplete()) Fail(result);
      return result;
    }
    absl::MutexLock lock(&write_mutex_);
    overlay_.PopFront();
    if (overlay_.empty()) has_overlay_ = crowded_ = overfull_ = false;
  }
}

void RocksKv::State::Fail(const absl::Status& status) {
  if (absl::IsDataLoss(status)) store_.ReportDamage(status);  // a compaction has met it
  absl::MutexLock lock(&problem_mutex_);
  failure_.Update(status);
}

void RocksKv::State::OnFullDisk(const rocksdb::IOStatus& status) {
  {
    absl::MutexLock lock(&problem_mutex_);
    full_ = FromRocks(status, SaysShortage(status) ? "index: waiting for file descriptors or memory" : "index: waiting for space");
  }
  if (status.ok()) Schedule(absl::ZeroDuration());
}

absl::Status RocksKv::State::Trouble() const {
  if (!store_.damage().ok()) return store_.damage();
  absl::MutexLock lock(&problem_mutex_);
  return failure_.ok() ? full_ : failure_;
}

uint64_t RocksKv::State::Property(const std::string& name) const {
  uint64_t value = 0;
  db_->GetIntProperty(name, &value);
  return value;
}

std::unique_ptr<KvStore::Import> RocksKv::State::BeginImport() {
  return std::make_unique<RocksImport>(import_options_, dir_, ++imports_,
                                       [self = shared_from_this()](const std::vector<std::string>& paths) { return self->TakeFiles(paths); });
}

absl::Status RocksKv::State::TakeFiles(const std::vector<std::string>& paths) {
  absl::MutexLock lock(&maintenance_);
  if (closed_) return absl::UnavailableError("index: it is closed");
  // With a memtable in their way RocksDB would flush it itself, and wait for space where nobody sees it.
  FULMAR_RETURN_IF_ERROR(FlushAndWait());
  rocksdb::IngestExternalFileOptions options;
  options.move_files = true;
  options.write_global_seqno = false;  // it is in the manifest
  return FromRocks(db_->IngestExternalFile(paths, options), "index: take in what was imported");
}

KvStore::Stats RocksKv::State::GetStats() const {
  Stats stats;
  stats.disk_bytes = Property(rocksdb::DB::Properties::kTotalSstFilesSize);
  stats.memtable_bytes = Property(rocksdb::DB::Properties::kSizeAllMemTables);
  stats.block_cache_bytes = Property(rocksdb::DB::Properties::kBlockCacheUsage);
  stats.pending_compaction_bytes = Property(rocksdb::DB::Properties::kEstimatePendingCompactionBytes);
  stats.estimated_keys = Property(rocksdb::DB::Properties::kEstimateNumKeys);
  {
    absl::MutexLock lock(&write_mutex_);
    stats.overlay_bytes = overlay_.bytes();
  }
  absl::MutexLock lock(&problem_mutex_);
  stats.damaged = !store_.damage().ok();
  for (const absl::Status& problem : {store_.damage(), failure_, full_}) {
    if (problem.ok()) continue;
    stats.healthy = false;
    stats.is_short = IsShortage(problem);
    stats.problem = problem.message();
    break;
  }
  return stats;
}

absl::StatusOr<std::unique_ptr<RocksKv>> RocksKv::Open(const RocksKvOptions& options, common::Executor& background) {
  std::unique_ptr<RocksKv> kv(new RocksKv(options, background));
  FULMAR_RETURN_IF_ERROR(kv->state_->Open(options));
  return kv;
}

absl::Status RocksKv::Remove(const std::string& dir) {
  rocksdb::Env& env = *rocksdb::Env::Default();
  RocksImport::RemoveLeftOver(env, dir);
  if (env.FileExists(dir).IsNotFound()) return absl::OkStatus();
  FULMAR_RETURN_IF_ERROR(FromRocks(rocksdb::DestroyDB(dir, rocksdb::Options()), absl::StrCat("index: remove ", dir)));
  // Newer versions of RocksDB leave the tables that waited for their deletion. What stays here goes at the next opening.
  std::vector<std::string> names;
  env.GetChildren(dir, &names).PermitUncheckedError();
  for (const std::string& name : names) {
    if (absl::EndsWith(name, ".trash")) env.DeleteFile(absl::StrCat(dir, "/", name)).PermitUncheckedError();
  }
  return absl::OkStatus();
}

RocksKv::RocksKv(const RocksKvOptions& options, common::Executor& background) : state_(std::make_shared<State>(*this, options, background)) {}
RocksKv::~RocksKv() { state_->Close(); }
void RocksKv::Write(const KvBatch& batch) { state_->Write(batch); }
bool RocksKv::crowded() const { return state_->crowded(); }
bool RocksKv::overfull() const { return state_->overfull(); }
std::optional<std::string> RocksKv::Get(std::string_view key) const { return state_->Get(key); }
std::unique_ptr<KvStore::Iterator> RocksKv::Scan(std::string_view begin, std::string_view end) const {
  return state_->Scan(begin, end);
}
void RocksKv::FlushAsync() { state_->FlushAsync(); }
absl::Status RocksKv::Flush() { return state_->Flush(); }
std::optional<std::string> RocksKv::GetDurable(std::string_view key) const { return state_->GetDurable(key); }
std::unique_ptr<KvStore::Import> RocksKv::BeginImport() { return state_->BeginImport(); }
KvStore::Stats RocksKv::GetStats() const { return state_->GetStats(); }

}  // namespace fulmar::index
