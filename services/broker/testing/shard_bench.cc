// CPU of the shard per message: send, and receive + acknowledge, with index and files in memory; normal, in order, delayed.
// What it leaves out: gRPC, RocksDB (about 1 us per message, index/rocks/rocks_kv_bench.cc), the disk. Run: ninja shard_bench && bin/bench/shard_bench
#include <benchmark/benchmark.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/api/audits.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

constexpr int kBatch = 32;

std::vector<std::string> Bodies() { return std::vector<std::string>(kBatch, std::string(1024, 'x')); }

struct BenchWorld : ShardWorld {
  BenchWorld() : ShardWorld(1) {
    common::SetLogLevel(common::LogLevel::kError);
    audits_are_on = false;
    options.log.segment_bytes = 64 << 20;
    definitions.topics["fifo"] = {.name = "fifo", .topic_id = 900, .version = 900, .type = index::TopicType::kFifo, .queues = 4};
    definitions.topics["delay"] = {.name = "delay", .topic_id = 901, .version = 901, .type = index::TopicType::kDelay, .queues = 4};
    Start();
  }
  // The memory of a MemKv and of SimFiles is no part of the measurement.
  void Rest(benchmark::State& state) {
    if (state.iterations() % 256 != 0) return;
    state.PauseTiming();
    scheduler.RunFor(absl::Milliseconds(100));
    kv->FlushAsync();
    state.ResumeTiming();
  }
  // Returns how many messages came.
  int ReceiveAndAck(const std::string& topic, bool push = false) {
    int came = 0;
    ReceiveCommand command;
    command.auto_renew = push;
    shard->Receive(MakeReceive(topic, "g", command), [this, topic, &came](absl::StatusOr<std::vector<Delivered>> received) {
      if (!received.ok()) return;
      came = static_cast<int>(received->size());
      for (Delivered& message : *received) {  // one call each, as clients do
        shard->Ack({.client = {.client_id = "consumer"}, .topic = topic, .group = "g", .entries = {{message.receipt_handle, ""}}},
                   [](const absl::StatusOr<std::vector<absl::Status>>& statuses) { FULMAR_CHECK(statuses.ok() && statuses->front().ok()); });
      }
    });
    scheduler.RunUntilIdle();
    return came;
  }
};

void SendBatches(benchmark::State& state) {
  BenchWorld world;
  const SendCommand command = ShardWorld::MakeSend("t", Bodies(), "");
  for (auto _ : state) {
    for (int i = 0; i < 4; ++i) {
      SendCommand copy = command;
      world.shard->Send(std::move(copy), [](const auto& result) { FULMAR_CHECK(result.ok()); });
    }
    world.scheduler.RunUntilIdle();
    world.Rest(state);
  }
  state.SetItemsProcessed(state.iterations() * kBatch * 4);
}
BENCHMARK(SendBatches);

void SendReceiveAck(benchmark::State& state) {
  BenchWorld world;
  const SendCommand command = ShardWorld::MakeSend("t", Bodies(), "");
  for (auto _ : state) {
    world.shard->Send(command, [](const auto& result) { FULMAR_CHECK(result.ok()); });
    world.ReceiveAndAck("t");
    world.Rest(state);
  }
  state.SetItemsProcessed(state.iterations() * kBatch);
}
BENCHMARK(SendReceiveAck);

// The messages of a batch in 32 message groups, in four, or in one. A push consumer gets one message of each at a time, a simple one more.
void SendReceiveAckInOrder(benchmark::State& state) {
  BenchWorld world;
  std::vector<std::string> bodies = Bodies();
  for (size_t i = 0; i < bodies.size(); ++i) bodies[i] = absl::StrCat("order", i % static_cast<size_t>(state.range(0)), "-", bodies[i]);
  const SendCommand command = ShardWorld::MakeFifo("fifo", bodies);
  const bool push = state.range(1) != 0;
  for (auto _ : state) {
    world.shard->Send(command, [](const auto& result) { FULMAR_CHECK(result.ok()); });
    world.scheduler.RunUntilIdle();
    for (int left = kBatch; left > 0;) left -= world.ReceiveAndAck("fifo", push);
    world.Rest(state);
  }
  state.SetItemsProcessed(state.iterations() * kBatch);
}
BENCHMARK(SendReceiveAckInOrder)->ArgNames({"groups", "push"})->ArgsProduct({{32, 4, 1}, {0, 1}});

// A backlog of so many keys, drawn at random, is read by an ordered group or by a fair one. Sends are not measured.
void ReceiveAckBacklogOfKeys(benchmark::State& state) {
  constexpr int kBacklog = 100'000;
  BenchWorld world;
  const auto order = state.range(1) != 0 ? index::DeliveryOrder::kFair : index::DeliveryOrder::kByTopic;
  world.definitions.groups["g"] = {.name = "g", .version = 902};
  world.definitions.groups["g"].order = order;
  world.definitions.groups["g"].from = index::StartFrom::kEarliest;
  std::vector<std::string> bodies(kBatch);
  for (auto _ : state) {
    state.PauseTiming();
    for (int sent = 0; sent < kBacklog; sent += kBatch) {
      for (std::string& body : bodies) body = absl::StrCat("k", world.random.Next() % static_cast<uint64_t>(state.range(0)), "-body");
      world.shard->Send(ShardWorld::MakeFifo("fifo", bodies), [](const auto& result) { FULMAR_CHECK(result.ok()); });
      world.scheduler.RunUntilIdle();
    }
    state.ResumeTiming();
    for (int left = kBacklog, receives = 0; left > 0; ++receives) {
      left -= world.ReceiveAndAck("fifo");
      if (receives % 100 == 0) world.scheduler.RunFor(absl::Milliseconds(20));  // as at 160,000 messages a second
    }
  }
  state.SetItemsProcessed(state.iterations() * kBacklog);
}
BENCHMARK(ReceiveAckBacklogOfKeys)->ArgNames({"keys", "fair"})->ArgsProduct({{10, 1000, 100'000}, {0, 1}})->Iterations(2);

// Sent ahead, released at their time, received and acknowledged.
void SendWaitReceiveAck(benchmark::State& state) {
  BenchWorld world;
  SendCommand command = ShardWorld::MakeSend("delay", Bodies(), "");
  command.type = 3;
  for (auto _ : state) {
    for (NewMessage& message : command.messages) message.delivery_ms = absl::ToUnixMillis(world.clock.Now()) + 5;
    world.shard->Send(command, [](const auto& result) { FULMAR_CHECK(result.ok()); });
    world.scheduler.RunFor(absl::Milliseconds(5));
    world.ReceiveAndAck("delay");
    world.Rest(state);
  }
  state.SetItemsProcessed(state.iterations() * kBatch);
}
BENCHMARK(SendWaitReceiveAck);

}  // namespace
}  // namespace fulmar::broker
