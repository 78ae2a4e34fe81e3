// Goal: a shard whose offset service was restored, or has gone on without it, neither repeats nor skips messages.
// Method: the shortest forms of what the model of losses has found.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "services/broker/state/message_record.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"
#include "services/log/backup/log_copy.h"
#include "tests/simulation/growing_cluster.h"
#include "tests/simulation/switched_link.h"
#include "tests/simulation/volume.h"

namespace fulmar::simulation {
namespace {

class RestoredServiceTest : public testing::Test {
 public:
  RestoredServiceTest(const RestoredServiceTest&) = delete;
  RestoredServiceTest& operator=(const RestoredServiceTest&) = delete;

 protected:
  RestoredServiceTest() : cluster_(sim::TestSeed(), {}) {
    link_.Connect(&cluster_.offsets());
    cluster_.AddShard(&link_, &link_);
    FULMAR_CHECK(cluster_.service().Ensure({.name = "t", .queues = 1}).ok());
    Pass();
  }
  ~RestoredServiceTest() override { cluster_.Kill(0); }

  void Pass() { cluster_.Pass(absl::Seconds(40)); }
  Volume BackUp() { return TakeSnapshot(cluster_.service().files(), cluster_.service().options().log.dir); }
  // The shard does not reach it yet.
  void Restore(const Volume& backup) { StartOn(backup, /*begins_history=*/true); }
  void StartOn(const Volume& folder, bool begins_history) {
    offset::OffsetNode& service = cluster_.service();
    link_.Connect(nullptr);
    service.Kill();
    service.files().KillProcess();
    service.ForgetIndex();
    ReturnTo(folder, service.files(), service.options().log.dir);
    if (begins_history)
      FULMAR_CHECK(log::GoOnAlone(service.files(), service.options().log.dir, {.id = cluster_.random().Next()}).ok());
    FULMAR_CHECK(service.Start().ok());
  }
  void Send() {
    const broker::MessageView view{.type = 1, .message_id = "id", .body = "body"};
    broker::SendCommand command{.client = client_, .topic = "t"};
    command.messages.push_back({EncodeMessageRecord(view), std::string("id"), view.tag_hash});
    using Sent = absl::StatusOr<std::vector<broker::SendOutcome>>;
    ASSERT_TRUE(cluster_.Ask<Sent>([&](auto done) { cluster_.shard(0).Send(std::move(command), done); }).ok());
  }
  // Returns how many messages the group "g" has got.
  size_t Consume(absl::Duration pause = absl::Seconds(40)) {
    const broker::ReceiveCommand command{
        .client = client_, .topic = "t", .group = "g", .max_messages = 32, .invisible_duration = absl::Seconds(10)};
    using Got = absl::StatusOr<std::vector<broker::Delivered>>;
    const Got got = cluster_.Ask<Got>([&](auto done) { cluster_.shard(0).Receive(command, done); });
    if (!got.ok()) return 0;
    broker::AckCommand ack{client_, "t", "g", {}};
    for (const broker::Delivered& message : *got) ack.entries.push_back({message.receipt_handle, ""});
    using Acked = absl::StatusOr<std::vector<absl::Status>>;
    if (!got->empty()) cluster_.Ask<Acked>([&](auto done) { cluster_.shard(0).Ack(ack, done); }).IgnoreError();
    cluster_.Pass(pause);
    return got->size();
  }

  const broker::ClientRef client_{.client_id = "client"};
  common::LogCapture log_;
  GrowingCluster cluster_;
  sim::SimExecutor timers_{cluster_.service().scheduler(), "link"};
  SwitchedLink link_{timers_, "shard-0"};
};

TEST_F(RestoredServiceTest, AClaimThatOnlyAsksForReadersDoesNotHideTheRestore) {
  const Volume backup = BackUp();
  cluster_.KillAndStart(0, absl::Seconds(1));
  Pass();
  using Status = absl::StatusOr<broker::ShardStatus>;
  const broker::ShardStatus shard = cluster_.Ask<Status>([&](auto done) { cluster_.shard(0).Status(done); }).value();
  Restore(backup);
  // These also make the restored log longer than the one that the shard has seen.
  for (int i = 0; i < 20; ++i)
    ASSERT_TRUE(cluster_.service().Claim({"shard-0", shard.log_identity, "shard-0"}, shard.log.term.value).ok());

  link_.Connect(&cluster_.offsets());
  Pass();
  Send();
  ASSERT_EQ(Consume(), 1U);
  cluster_.KillAndStart(0, absl::Seconds(1));

  EXPECT_EQ(Consume(), 0U);
}

TEST_F(RestoredServiceTest, AGroupThatComesBackGetsNoProgressOfAYoungerNamesake) {
  const uint64_t elder = index::IdOf(cluster_.service().EnsureGroup("g").value());
  Pass();
  ASSERT_TRUE(cluster_.service().DeleteGroup("g").ok());
  Pass();
  Send();
  ASSERT_EQ(Consume(), 1U);
  const Volume backup = BackUp();
  const index::Undeletion undeletion{{index::DeletedRef::kGroup, "g", elder}, "g", /*replaces=*/true};
  ASSERT_EQ(cluster_.Ask<absl::Status>([&](auto done) { cluster_.offsets().Undelete(undeletion, done); }),
            absl::OkStatus());
  Pass();

  Restore(backup);
  link_.Connect(&cluster_.offsets());
  Pass();

  EXPECT_EQ(Consume(), 1U);
}

TEST_F(RestoredServiceTest, WhatWasAcknowledgedJustBeforeAStopAndADeletionDoesNotComeAgain) {
  using index::DeletedRef;
  Send();
  ASSERT_EQ(Consume(absl::Milliseconds(200)), 1U);
  cluster_.Kill(0);
  ASSERT_TRUE(cluster_.service().DeleteTopic("t").ok());
  ASSERT_TRUE(cluster_.service().DeleteGroup("g").ok());
  cluster_.Launch(0);
  Pass();

  for (const DeletedRef& what : {DeletedRef{DeletedRef::kTopic, "t"}, DeletedRef{DeletedRef::kGroup, "g"}}) {
    const auto undelete = [&](auto done) { cluster_.offsets().Undelete({what}, done); };
    ASSERT_EQ(cluster_.Ask<absl::Status>(undelete), absl::OkStatus());
  }
  Pass();

  Send();
  EXPECT_EQ(Consume(), 1U);
}

// The operator gives up what the restored service has stored. The old folder knows the shard's term and has the longer
// log, so only its history says that it is another one.
TEST_F(RestoredServiceTest, AShardClaimsAgainWhenTheServiceReturnsToItsOwnFolder) {
  const Volume backup = BackUp();
  for (int i = 0; i < 50; ++i) {
    Send();
    ASSERT_EQ(Consume(absl::Milliseconds(300)), 1U);
  }
  const Volume own = BackUp();
  Restore(backup);
  link_.Connect(&cluster_.offsets());
  Pass();
  const size_t logged = log_.Text().size();

  StartOn(own, /*begins_history=*/false);
  link_.Connect(&cluster_.offsets());
  Pass();
  ASSERT_TRUE(cluster_.service().AcceptLoss("offset").ok());
  Pass();

  EXPECT_THAT(log_.Text().substr(logged), testing::HasSubstr("the shard claims again"));
  Send();
  ASSERT_EQ(Consume(), 1U);
  cluster_.KillAndStart(0, absl::Seconds(1));
  EXPECT_EQ(Consume(), 0U);
}

}  // namespace
}  // namespace fulmar::simulation
