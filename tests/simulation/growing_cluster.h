#ifndef FULMAR_TESTS_SIMULATION_GROWING_CLUSTER_H_
#define FULMAR_TESTS_SIMULATION_GROWING_CLUSTER_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/api/shard.h"
#include "services/broker/api/shard_options.h"
#include "services/offset/offset_testing.h"

namespace fulmar::simulation {

// An offset service and shards of one replica each, without a network, for models that compare after every step.
// Shards can be added and killed.
class GrowingCluster {
 public:
  GrowingCluster(uint64_t seed, broker::ShardOptions options) : offsets_(seed), options_(std::move(options)) {
    offsets_.options().log.tick_interval = options_.log.tick_interval = absl::Minutes(10);  // hours pass quickly
    options_.log.dir = "/log";
    options_.log.segment_bytes = 1 << 20;
    FULMAR_CHECK(offsets_.Start().ok());
  }
  ~GrowingCluster() {
    for (const auto& node : nodes_) End(*node);
    offsets_.Kill();
  }

  static std::string NameOf(size_t shard) { return absl::StrCat("shard-", shard); }
  // `definitions` and `progress`: what the shard takes for the offset service's; null: the real ones.
  void AddShard(index::DefinitionStore* definitions = nullptr, index::ProgressStore* progress = nullptr) {
    nodes_.push_back(std::make_unique<Node>(random().Next(), definitions == nullptr ? offsets() : *definitions,
                                            progress == nullptr ? offsets() : *progress));
    Start(nodes_.size() - 1);
  }
  void KillAndStart(size_t shard, absl::Duration away) {
    Kill(shard);
    Pass(away);
    Start(shard);
  }
  void Kill(size_t shard) {
    Node& node = *nodes_[shard];
    End(node);
    node.files.KillProcess();
    node.kv->Crash(random().Next() % (node.kv->UnflushedBatches() + 1));
  }
  void ForgetIndex(size_t shard) { nodes_[shard]->kv = std::make_unique<index::MemKv>(); }
  // It does not wait until the shard serves.
  void Launch(size_t number) {
    Node& node = *nodes_[number];
    const auto thread = [&](const char* name) -> common::Executor& {
      return *node.threads.emplace_back(std::make_unique<sim::SimExecutor>(offsets_.scheduler(), name));
    };
    options_.name = NameOf(number);
    const log::LogEnv env{.files = node.files,
                          .clock = offsets_.clock(),
                          .random = random(),
                          .shard = thread("shard"),
                          .writer = thread("writer"),
                          .reader = thread("reader")};
    node.shard = broker::Shard::Open(options_, {env, *node.kv, node.progress, node.definitions}).value();
    node.shard->Start();
  }

  // Runs until `call(done)` is answered.
  template <class T, class Call>
  T Ask(Call call) {
    const auto answer = offset::OffsetNode::NewAnswer<T>();
    call(offset::OffsetNode::Into(answer));
    return offsets_.Wait(answer);
  }
  void Pass(absl::Duration time) { offsets_.scheduler().RunFor(time); }
  bool Serves(size_t number) {
    return Ask<absl::StatusOr<broker::ShardStatus>>([&](auto done) { shard(number).Status(done); })->serving;
  }

  size_t size() const { return nodes_.size(); }
  broker::Shard& shard(size_t number) { return *nodes_[number]->shard; }
  bool runs(size_t number) const { return nodes_[number]->shard != nullptr; }
  sim::SimFiles& files(size_t number) { return nodes_[number]->files; }
  const index::MemKv& kv(size_t number) const { return *nodes_[number]->kv; }
  const std::string& log_dir() const { return options_.log.dir; }
  offset::OffsetNode& service() { return offsets_; }
  offset::OffsetCore& offsets() { return offsets_.core(); }
  common::Random& random() { return offsets_.random(); }
  absl::Time now() { return offsets_.clock().Now(); }

 private:
  struct Node {
    Node(uint64_t seed, index::DefinitionStore& its_definitions, index::ProgressStore& its_progress)
        : files(seed), definitions(its_definitions), progress(its_progress) {}
    sim::SimFiles files;
    std::unique_ptr<index::MemKv> kv = std::make_unique<index::MemKv>();
    index::DefinitionStore& definitions;
    index::ProgressStore& progress;
    std::vector<std::unique_ptr<sim::SimExecutor>> threads;  // also of earlier lives, for answers that come late
    std::unique_ptr<broker::Shard> shard;
  };

  void Start(size_t number) {
    Launch(number);
    for (int tries = 0; !Serves(number); ++tries) {
      FULMAR_CHECK(tries < 600, "a shard does not start");
      Pass(absl::Milliseconds(100));
    }
  }
  static void End(Node& node) {
    for (const auto& thread : node.threads) thread->Stop();
    node.shard.reset();
  }

  offset::OffsetNode offsets_;
  broker::ShardOptions options_;
  std::vector<std::unique_ptr<Node>> nodes_;
};

}  // namespace fulmar::simulation

#endif  // FULMAR_TESTS_SIMULATION_GROWING_CLUSTER_H_
