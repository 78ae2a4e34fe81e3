#ifndef FULMAR_BROKER_TESTING_OLD_LOG_H_
#define FULMAR_BROKER_TESTING_OLD_LOG_H_

#include <string>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "services/broker/testing/shard_world.h"

// No shard writes the logs of older format versions any more, so tests put them together record by record.
namespace fulmar::broker {

using Records = std::vector<std::pair<log::RecordType, std::string>>;

// Opens the log of a shard that does not run, appends `more`, and returns all records.
inline Records AppendAndRead(ShardWorld& world, const Records& more = {}) {
  struct Recorder final : log::StateMachine {
    void Apply(const log::AppliedEntry& entry) override {
      for (const log::AppliedRecord& record : entry.records) records.emplace_back(record.type, record.body.view());
    }
    void OnLeader(Term) override { leads = true; }
    void OnFollower(Term) override {}
    void OnFault(const absl::Status& why) override { ADD_FAILURE() << why; }
    void OnSpace(bool) override {}
    void Forget(absl::AnyInvocable<void() &&>) override { ADD_FAILURE() << "a single replica is never behind"; }
    Records records;
    bool leads = false;
  } recorder;
  sim::SimExecutor thread(world.scheduler, "bare-log");
  log::LogOptions options = world.options.log;
  options.shard_name = world.options.name;
  const auto log =
      log::ReplicatedLog::Open(options, {world.files, world.clock, world.random, thread, thread, thread}, recorder, {})
          .value();
  thread.Post([&] { log->Start(); });
  EXPECT_TRUE(world.scheduler.RunUntil([&] { return recorder.leads; }, absl::Minutes(1)));
  bool stopped = false;
  thread.Post([&] {
    for (const auto& [type, body] : more)
      log->Append(type, body, log::Durability::kSync, log::AppendClass::kInternal,
                  [](const auto& place) { EXPECT_TRUE(place.ok()); });
    log->Stop([&] { stopped = true; });
  });
  EXPECT_TRUE(world.scheduler.RunUntil([&] { return stopped; }, absl::Minutes(1)));
  thread.Stop();
  return std::move(recorder.records);
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TESTING_OLD_LOG_H_
