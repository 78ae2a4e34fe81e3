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
  // `definitions`: what the shard takes for the offset service's; null: the real one.
  void AddShard(index::DefinitionStore* definitions = nullptr) {
    nodes_.push_back(std::make_unique<Node>(random().Next(), definitions == nullptr ? offsets() : *definitions));
    Start(nodes_.size() - 1);
  }
  void KillAndStart(size_t shard, absl::Duration away) {
    Node& node = *nodes_[shard];
    End(node);
    node.files.KillProcess();
    node.kv.Crash(random().Next() % (node.kv.UnflushedBatches() + 1));
    Pass(away);
    Start(shard);
  }

  // Runs until `call(done)` is answered.
  template <class T, class Call>
  T Ask(Call call) {
    const auto answer = offset::OffsetNode::NewAnswer<T>();
    call(offset::OffsetNode::Into(answer));
    return offsets_.Wait(answer);
  }
  void Pass(absl::Duration time) { offsets_.scheduler().RunFor(time); }

  size_t size() const { return nodes_.size(); }
  broker::Shard& shard(size_t number) { return *nodes_[number]->shard; }
  offset::OffsetCore& offsets() { return offsets_.core(); }
  common::Random& random() { return offsets_.random(); }
  absl::Time now() { return offsets_.clock().Now(); }

 private:
  struct Node {
    Node(uint64_t seed, index::DefinitionStore& its_definitions) : files(seed), definitions(its_definitions) {}
    sim::SimFiles files;
    index::MemKv kv;
    index::DefinitionStore& definitions;
    std::vector<std::unique_ptr<sim::SimExecutor>> threads;  // also of earlier lives, for answers that come late
    std::unique_ptr<broker::Shard> shard;
  };

  void Start(size_t number) {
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
    node.shard = broker::Shard::Open(options_, {env, node.kv, offsets(), node.definitions}).value();
    node.shard->Start();
    const auto serves = [&] {
      return Ask<absl::StatusOr<broker::ShardStatus>>([&](auto done) { node.shard->Status(done); })->serving;
    };
    for (int tries = 0; !serves(); ++tries) {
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
