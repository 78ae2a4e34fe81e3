#ifndef FULMAR_OFFSET_OFFSET_TESTING_H_
#define FULMAR_OFFSET_OFFSET_TESTING_H_

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/sim/seeded_random.h"
#include "services/common/sim/sim_clock.h"
#include "services/common/sim/sim_executor.h"
#include "services/common/sim/sim_files.h"
#include "services/index/rows/keys.h"
#include "services/index/store/mem_kv.h"
#include "services/offset/offset_core.h"

namespace fulmar::offset {

// An answer that a test waits for.
template <class T>
using Answer = std::shared_ptr<std::optional<T>>;

// A shard that begins with nothing, so the service does not wait for its report.
inline index::ShardLog NewShard(std::string name) {
  index::ShardLog shard(std::move(name));
  shard.is_empty = true;
  return shard;
}

// One simulated offset service: disk and index survive its lives.
class OffsetNode {
 public:
  explicit OffsetNode(uint64_t seed, int64_t segment_bytes = 1 << 20)
      : random_(seed), scheduler_(clock_, &random_), files_(seed) {
    options_.log.dir = "/offset";
    options_.log.shard_name = "offset";
    options_.log.segment_bytes = segment_bytes;
    kv_ = std::make_unique<index::MemKv>();
  }
  ~OffsetNode() { Kill(); }

  // Begins a life; the error of opening it.
  absl::Status Start() {
    shard_ = std::make_unique<sim::SimExecutor>(scheduler_, "shard");
    writer_ = std::make_unique<sim::SimExecutor>(scheduler_, "writer");
    reader_ = std::make_unique<sim::SimExecutor>(scheduler_, "reader");
    FULMAR_ASSIGN_OR_RETURN(core_, OffsetCore::Open(options_, {{.files = files_,
                                                               .clock = clock_,
                                                               .random = random_,
                                                               .shard = *shard_,
                                                               .writer = *writer_,
                                                               .reader = *reader_},
                                                               *kv_}));
    core_->Start();
    return absl::OkStatus();
  }
  // The process ends here and now.
  void Kill() {
    for (sim::SimExecutor* executor : {shard_.get(), writer_.get(), reader_.get()}) {
      if (executor != nullptr) executor->Stop();
    }
    core_.reset();
  }
  void StopAndClose() {
    bool stopped = false;
    core_->Stop([&stopped] { stopped = true; });
    FULMAR_CHECK(scheduler_.RunUntil([&stopped] { return stopped; }, absl::Seconds(30)));
    FULMAR_CHECK(kv_->Flush().ok());
    Kill();
  }
  void LosePower() {
    Kill();
    files_.LosePower();
    kv_->Crash(kv_->UnflushedBatches() == 0 ? 0 : random_.Next() % (kv_->UnflushedBatches() + 1));
  }
  // The index is gone, as by rm -r.
  void ForgetIndex() { kv_ = std::make_unique<index::MemKv>(); }
  void UseIndex(std::unique_ptr<index::MemKv> kv) { kv_ = std::move(kv); }

  // Runs until `answer` is there.
  template <class T>
  T Wait(const Answer<T>& answer) {
    FULMAR_CHECK(scheduler_.RunUntil([&answer] { return answer->has_value(); }, absl::Seconds(30)));
    return std::move(**answer);
  }
  // A callback that fills an answer, once.
  template <class T>
  static auto Into(const Answer<T>& answer) {
    return [answer](T value) {
      FULMAR_CHECK(!answer->has_value());
      *answer = std::move(value);
    };
  }
  template <class T>
  static Answer<T> NewAnswer() {
    return std::make_shared<std::optional<T>>();
  }

  // Calls and waits.
  using Progress = std::vector<index::QueueProgress>;
  absl::StatusOr<index::TopicDefinition> EnsureTopic(std::string name, int32_t queues = 4, index::TopicType type = index::TopicType::kNormal) {
    return Ensure({.name = std::move(name), .type = type, .queues = queues});
  }
  absl::StatusOr<index::TopicDefinition> Ensure(index::TopicDefinition topic) {
    auto answer = NewAnswer<absl::StatusOr<index::TopicDefinition>>();
    core_->EnsureTopic(std::move(topic), Into(answer));
    return Wait(answer);
  }
  absl::StatusOr<index::TopicDefinition> Report(index::HolderReport report) {
    auto answer = NewAnswer<absl::StatusOr<index::TopicDefinition>>();
    core_->ReportHolder(std::move(report), Into(answer));
    return Wait(answer);
  }
  absl::Status Drain(std::string shard, bool drain = true) {
    auto answer = NewAnswer<absl::Status>();
    core_->DrainShard(std::move(shard), drain, Into(answer));
    return Wait(answer);
  }
  absl::StatusOr<bool> HasCaughtUp(std::string shard, uint32_t topic_id, std::string group) {
    auto answer = NewAnswer<absl::StatusOr<bool>>();
    core_->HasCaughtUp(std::move(shard), topic_id, std::move(group), "", Into(answer));
    return Wait(answer);
  }
  absl::StatusOr<index::TopicDefinition> UpdateTopic(index::TopicDefinition topic) {
    auto answer = NewAnswer<absl::StatusOr<index::TopicDefinition>>();
    core_->UpdateTopic(std::move(topic), Into(answer));
    return Wait(answer);
  }
  absl::StatusOr<index::TopicDefinition> GetTopic(std::string name) {
    auto answer = NewAnswer<absl::StatusOr<index::TopicDefinition>>();
    core_->GetTopic(std::move(name), Into(answer));
    return Wait(answer);
  }
  absl::StatusOr<index::GroupDefinition> EnsureGroup(std::string name) {
    auto answer = NewAnswer<absl::StatusOr<index::GroupDefinition>>();
    core_->EnsureGroup({.name = std::move(name)}, Into(answer));
    return Wait(answer);
  }
  absl::StatusOr<index::GroupDefinition> UpdateGroup(index::GroupDefinition group) {
    auto answer = NewAnswer<absl::StatusOr<index::GroupDefinition>>();
    core_->UpdateGroup(std::move(group), Into(answer));
    return Wait(answer);
  }
  absl::Status DeleteTopic(std::string name) {
    auto answer = NewAnswer<absl::Status>();
    core_->DeleteTopic(std::move(name), Into(answer));
    return Wait(answer);
  }
  absl::Status DeleteGroup(std::string name) {
    auto answer = NewAnswer<absl::Status>();
    core_->DeleteGroup(std::move(name), Into(answer));
    return Wait(answer);
  }
  absl::Status AcceptLoss(std::string log) {
    auto answer = NewAnswer<absl::Status>();
    core_->AcceptLoss(std::move(log), Into(answer));
    return Wait(answer);
  }
  absl::StatusOr<Progress> Claim(index::ShardLog shard, int64_t term) {
    auto answer = NewAnswer<absl::StatusOr<Progress>>();
    core_->Claim(std::move(shard), Term{term}, Into(answer));
    return Wait(answer);
  }
  absl::StatusOr<Progress> Claim(const std::string& shard, int64_t term) { return Claim(NewShard(shard), term); }
  absl::StatusOr<Progress> Claim(const char* shard, int64_t term) { return Claim(NewShard(shard), term); }
  // Begins the renewals with which a shard says that it has heard of all deletions.
  void ConfirmDeletions(const std::string& shard, int64_t term) {
    core_->Renew(shard, Term{term}, {}, [this, shard, term, deletions = VersionsOfDeletions()](absl::StatusOr<index::StoreMark> seen) {
      if (!seen.ok()) return;
      seen->is_reminded = true;
      seen->deletions = deletions;
      core_->Renew(shard, Term{term}, *seen, [](const auto&) {});
    });
  }
  // The same for the only shard of a service that keeps nothing (DeletionOptions::keep). It returns as soon as the last purge is applied.
  void PurgeDeleted(const std::string& shard = "s", int64_t term = 1) {
    ConfirmDeletions(shard, term);
    const auto has_none = [this](const std::string& prefix) { return !kv_->Scan(prefix, index::PrefixEnd(prefix))->Valid(); };
    FULMAR_CHECK(scheduler_.RunUntil([&] { return has_none(index::TopicKey(index::kHiddenPrefix)) && has_none(index::GroupKey(index::kHiddenPrefix)); }, absl::Seconds(30)));
  }
  absl::Status Write(std::string shard, int64_t term, Progress entries) {
    auto answer = NewAnswer<absl::Status>();
    core_->Write(std::move(shard), Term{term}, std::move(entries), Into(answer));
    return Wait(answer);
  }
  OffsetStatus Status() {
    auto answer = NewAnswer<OffsetStatus>();
    core_->GetStatus(Into(answer));
    return Wait(answer);
  }

  OffsetCore& core() { return *core_; }
  index::MemKv& kv() { return *kv_; }
  sim::SimFiles& files() { return files_; }
  sim::SimScheduler& scheduler() { return scheduler_; }
  sim::SimExecutor& shard() { return *shard_; }
  sim::SimExecutor& reader() { return *reader_; }
  sim::SimClock& clock() { return clock_; }
  sim::SeededRandom& random() { return random_; }
  OffsetCoreOptions& options() { return options_; }

  // What the index holds, without how far it was applied.
  std::map<std::string, std::string> IndexContents() const {
    std::map<std::string, std::string> contents = kv_->Contents();
    contents.erase(std::string(index::kAppliedKey));
    return contents;
  }

 private:
  std::vector<uint64_t> VersionsOfDeletions() const {
    const auto state = OffsetState(*kv_, 0).CopyOf("gt")().value();
    std::vector<uint64_t> versions;
    for (const auto& [ref, deleted] : state->deleted().rows()) versions.push_back(deleted.version);
    return versions;
  }

  sim::SimClock clock_;
  sim::SeededRandom random_;
  sim::SimScheduler scheduler_;
  sim::SimFiles files_;
  OffsetCoreOptions options_;
  std::unique_ptr<index::MemKv> kv_;
  std::unique_ptr<sim::SimExecutor> shard_, writer_, reader_;
  std::unique_ptr<OffsetCore> core_;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_OFFSET_TESTING_H_
