// Goal: a retry comes back with its topic, even if the leader dies while it skips that retry.
// Method: the disk is full after the deletion, so that only the offset service and the client hear of the skip.
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "services/broker/state/message_record.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"
#include "tests/simulation/growing_cluster.h"
#include "tests/simulation/volume.h"

namespace fulmar::simulation {
namespace {

class SkippedRetriesTest : public testing::Test {
 protected:
  void SetUp() override {
    cluster_.AddShard();
    topic_id_ = cluster_.service().Ensure({.name = "t", .queues = 1}).value().topic_id;
    ASSERT_EQ(Receive("t"), 0U);
    const broker::FailedCopy failed{
        .client = client_,
        .group = "g",
        .topic = "t",
        .record = broker::EncodeMessageRecord(broker::MessageView{.type = 1, .message_id = "id", .body = "again"}),
        .delay_level = 1,
        .retries = 1};
    ASSERT_TRUE(cluster_.Ask<absl::Status>([&](auto done) { cluster_.shard(0).SendBack(failed, done); }).ok());
    cluster_.Pass(absl::Seconds(5));
    ASSERT_EQ(Receive("t"), 1U);  // The first write of this progress waits for the log anyway.
    cluster_.Pass(absl::Minutes(1));
    ASSERT_TRUE(cluster_.service().DeleteTopic("t").ok());
    cluster_.Pass(absl::Milliseconds(100));
    durable_ = TakeSnapshot(cluster_.files(0), cluster_.log_dir());
    cluster_.files(0).SetOverwritesNeedSpace(true);
    cluster_.files(0).SetCapacity(0);
  }

  size_t Receive(std::string topic) {
    const broker::ReceiveCommand command{.client = client_,
                                         .topic = std::move(topic),
                                         .group = "g",
                                         .max_messages = 2,
                                         .invisible_duration = absl::Seconds(10),
                                         .wait = absl::Seconds(1)};
    using Answer = absl::StatusOr<std::vector<broker::Delivered>>;
    const auto got = cluster_.Ask<Answer>([&](auto done) { cluster_.shard(0).Receive(command, done); });
    return absl::IsNotFound(got.status()) ? 0 : got.value().size();
  }

  // Returns the offset that a classic member would save, and bring to the next leader.
  int64_t PullRetries() {
    const auto note = [this](const absl::StatusOr<broker::PullOutcome>& pulled) {
      if (pulled.ok()) led_to_ = pulled->next_offset;
    };
    cluster_.shard(0).Pull({.client = client_, .topic = "%RETRY%g", .group = "g"}, note);
    cluster_.Pass(absl::Seconds(5));
    return led_to_;
  }

  void FreeDisk() { cluster_.files(0).SetCapacity(std::nullopt); }

  void CrashAndUndelete() {
    cluster_.Pass(absl::Seconds(2));
    cluster_.Kill(0);
    ReturnTo(durable_, cluster_.files(0), cluster_.log_dir());  // A refused write can leave its bytes behind.
    cluster_.Launch(0);
    cluster_.Pass(absl::Seconds(5));
    const index::Undeletion request{.what = {.kind = index::DeletedRef::kTopic, .name = "t", .id = topic_id_},
                                    .as = "t"};
    ASSERT_TRUE(cluster_.Ask<absl::Status>([&](auto done) { cluster_.offsets().Undelete(request, done); }).ok());
    cluster_.Pass(absl::Minutes(5));
  }

 private:
  const broker::ClientRef client_{.client_id = "consumer"};
  int64_t led_to_ = 0;
  common::LogCapture log_;
  GrowingCluster cluster_{sim::TestSeed(), {}};
  Volume durable_;
  uint64_t topic_id_ = 0;
};

TEST_F(SkippedRetriesTest, AReceiveSkipsNoneBeforeTheLogHasItsNote) {
  EXPECT_EQ(Receive("%RETRY%g"), 0U);

  CrashAndUndelete();

  EXPECT_EQ(Receive("t"), 1U);
}

TEST_F(SkippedRetriesTest, APullPassesNoneBeforeTheLogHasItsNote) {
  EXPECT_EQ(PullRetries(), 0);

  FreeDisk();

  EXPECT_EQ(PullRetries(), 1);
}

}  // namespace
}  // namespace fulmar::simulation
