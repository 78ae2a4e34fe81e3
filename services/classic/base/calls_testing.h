#ifndef FULMAR_CLASSIC_CALLS_TESTING_H_
#define FULMAR_CLASSIC_CALLS_TESTING_H_

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "services/broker/testing/fake_shard_testing.h"
#include "services/classic/base/calls.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/metrics.h"
#include "services/common/sim/seeded_random.h"
#include "services/common/sim/sim_clock.h"
#include "services/common/sim/sim_executor.h"

namespace fulmar::classic {

// Every topic but "absent" is on one shard, at the address that was asked.
struct OneShardRoutes final : registry::RouteSource {
  void QueryRoute(registry::RouteQuery query,
                  absl::AnyInvocable<void(absl::StatusOr<registry::Route>) &&> done) override {
    if (query.topic == "absent") return std::move(done)(errors::TopicNotFound("topic 'absent' does not exist"));
    std::move(done)(registry::Route{
        .topic = {}, .brokers = {{.name = "shard-0", .endpoints = {query.requested.at(0)}, .queues = 8}}});
  }
  void QueryAssignment(registry::AssignmentQuery,
                       absl::AnyInvocable<void(absl::StatusOr<registry::Assignment>) &&>) override {}
};

// Handlers in front of a fake shard, on simulated time. A test adds what it wants to calls_.
class CallsTest : public testing::Test {
 protected:
  // Nothing: a one-way request.
  std::optional<Frame> Serve(Frame request) {
    std::optional<Frame> answer;
    loop_.Invoke(
        [&] { calls_.Serve(session_, std::move(request), [&answer](Frame frame) { answer = std::move(frame); }); });
    scheduler_.RunFor(absl::Seconds(2));
    return answer;
  }
  static Frame Request(int32_t code, const std::vector<std::pair<std::string, std::string>>& fields,
                       std::string body = "") {
    Frame request{.code = code, .body = common::SharedBytes(std::move(body))};
    for (const auto& [name, value] : fields) request.fields.Add(name, value);
    return request;
  }

  sim::SimClock clock_;
  sim::SimScheduler scheduler_{clock_};
  sim::SimExecutor loop_{scheduler_, "loop"};
  sim::SeededRandom random_{1};
  common::Metrics metrics_;
  security::AccessControl access_{clock_, metrics_, {.allows_plaintext = true}};
  broker::FakeShard shard_{loop_};
  OneShardRoutes routes_;
  Calls calls_{{.shard = shard_,
                .routes = routes_,
                .loop = loop_,
                .clock = clock_,
                .random = random_,
                .access = &access_,
                .shard_name = "shard-0"}};
  std::vector<Frame> told_;  // to the client, by the server
  std::shared_ptr<Session> session_ =
      std::make_shared<Session>(Host::Of("10.0.0.9", 4711), Host::Of("10.0.0.1", 8081), loop_,
                                [this](Frame frame) { told_.push_back(std::move(frame)); });
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CALLS_TESTING_H_
