// RaftCore against messages that come at a moment which no TestGroup would think of. So they are made by hand, as a
// peer would encode them.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "services/common/encoding/wire_writer.h"
#include "services/log/raft/raft_core.h"

namespace fulmar::log {
namespace {

using ::testing::IsEmpty;

// The fields of raft-rs's Message that are used here, for node 3.
struct PeerMessage {
  enum Type { kAppend = 3, kVote = 5, kVoteResponse = 6, kHeartbeat = 8, kPreVote = 17, kPreVoteResponse = 18 };
  Type type;
  int64_t from;
  int64_t term;
  int64_t index = 0;                    // of the entry before `entries`, or the sender's last one
  int64_t log_term = 0;                 // of that entry
  std::vector<RaftEntry> entries = {};  // term starts
  int64_t commit = 0;
  bool reject = false;

  std::string Encode() const {
    std::string bytes;
    wire::Writer out(bytes);
    const std::pair<uint32_t, int64_t> numbers[] = {{1, type},     {2, 3},     {3, from},   {4, term},
                                                    {5, log_term}, {6, index}, {8, commit}, {10, reject ? 1 : 0}};
    for (const auto& [field, value] : numbers) out.NumberIfSet(field, value);
    for (const RaftEntry& entry : entries)
      out.Message(7, [&] {
        out.Number(2, entry.term.value);
        out.Number(3, entry.index.value);
      });
    return bytes;
  }
};

RaftEntry TermStart(int64_t index, int64_t term) { return {{index}, {term}, RaftEntryKind::kTermStart, {}, ""}; }

// Node 3 of three, with one durable entry of term 1.
class RaftCoreLateTest : public ::testing::Test {
 protected:
  RaftCoreLateTest() {
    RaftStored stored;
    stored.conf_state.voters = {1, 2, 3};
    stored.hard_state = {{1}, 1, {0}};
    stored.entries = {TermStart(1, 1)};
    core = *RaftCore::Open({.node_id = 3}, stored);
  }
  void Step(const PeerMessage& message) { core->Step(message.Encode()).IgnoreError(); }
  void PersistAll() {
    while (core->HasReady()) {
      const RaftReady ready = core->TakeReady();
      if (ready.must_persist) core->OnPersistReady(ready.number);
    }
  }
  // What was handed out as committed since the last time.
  std::vector<RaftEntry> Committed() {
    std::vector<RaftEntry> committed;
    while (core->HasReady())
      for (const RaftEntry& entry : core->TakeReady().committed) committed.push_back(entry);
    return committed;
  }

  std::unique_ptr<RaftCore> core;
};

// Goal: a leader that was heard may rely on this node, whatever else arrives. Method: a rejection of an old request for
// a pre-vote makes raft-rs forget the leader; then another node asks for a vote.
TEST_F(RaftCoreLateTest, ALeaderThatWasHeardIsNotForgotten) {
  Step({.type = PeerMessage::kHeartbeat, .from = 1, .term = 1});
  PersistAll();
  ASSERT_EQ(core->Status().leader, 1u);

  Step({.type = PeerMessage::kPreVoteResponse, .from = 2, .term = 2, .index = 1, .log_term = 1, .reject = true});
  Step({.type = PeerMessage::kVote, .from = 2, .term = 2, .index = 1, .log_term = 1});
  Step({.type = PeerMessage::kVote, .from = 2, .term = 3, .index = 1, .log_term = 1});
  PersistAll();
  EXPECT_EQ(core->Status().vote, 0u) << "node 1 may believe that nobody else leads";

  for (int tick = 0; tick < 10; ++tick) core->Tick();
  Step({.type = PeerMessage::kVote, .from = 2, .term = 4, .index = 1, .log_term = 1});
  PersistAll();
  EXPECT_EQ(core->Status().vote, 2u);
}

// Goal: each replica of a new log is a founder, so any two can elect the next leader. Method: one vote comes late.
TEST_F(RaftCoreLateTest, TheFirstLeaderWaitsForEveryVote) {
  RaftStored stored;
  stored.conf_state.voters = {1, 2, 3};
  core = *RaftCore::Open({.node_id = 3}, stored);
  for (int tick = 0; tick < 100; ++tick) core->Tick();
  for (const int64_t from : {1, 2}) Step({.type = PeerMessage::kPreVoteResponse, .from = from, .term = 1});
  PersistAll();

  Step({.type = PeerMessage::kVoteResponse, .from = 1, .term = 1});
  PersistAll();
  EXPECT_EQ(core->Status().leader, 0u);

  Step({.type = PeerMessage::kVoteResponse, .from = 2, .term = 1});
  PersistAll();
  EXPECT_EQ(core->Status().leader, 3u);
}

// Goal: a first leader whose entry has reached nobody can be elected again, but never by a node that has lost its disk.
// Method: a node without an entry hears of a new term in each way, and restarts with nothing but term and vote.
TEST_F(RaftCoreLateTest, OnlyANodeThatHasVotedBeforeStaysAFounderThroughNewTermsAndRestarts) {
  const PeerMessage news[] = {
      {.type = PeerMessage::kPreVoteResponse, .from = 1, .term = 2, .reject = true},
      {.type = PeerMessage::kHeartbeat, .from = 1, .term = 2},
      {.type = PeerMessage::kAppend, .from = 1, .term = 2, .entries = {TermStart(1, 1)}},
  };
  for (const uint64_t first_vote : {1u, 0u}) {
    for (const PeerMessage& message : news) {
      RaftStored stored;
      stored.conf_state.voters = {1, 2, 3};
      stored.hard_state = {{1}, first_vote, {0}};
      core = *RaftCore::Open({.node_id = 3}, stored);
      Step(message);
      stored.hard_state = core->TakeReady().hard_state.value_or(stored.hard_state);

      core = *RaftCore::Open({.node_id = 3}, stored);
      for (int tick = 0; tick < 10; ++tick) core->Tick();
      Step({.type = PeerMessage::kVote, .from = 1, .term = 3, .index = 1, .log_term = 1});
      EXPECT_EQ(core->Status().vote, first_vote) << "after a message of type " << message.type;
    }
  }
}

TEST_F(RaftCoreLateTest, AnAnswerToAHeartbeatWaitsForItsTermToBeDurable) {
  Step({.type = PeerMessage::kHeartbeat, .from = 1, .term = 5});
  const RaftReady ready = core->TakeReady();
  ASSERT_TRUE(ready.must_persist);
  EXPECT_THAT(ready.messages, IsEmpty());

  core->OnPersistReady(ready.number);

  EXPECT_THAT(core->TakeReady().messages, ::testing::SizeIs(1));
}

// Goal: what is committed here is durable here. Method: while the disk stands still, entry 2 comes from one leader,
// another one replaces it, and a third one brings the first again; then the disk finishes one write after the other.
TEST_F(RaftCoreLateTest, AnEntryThatIsWrittenTwiceIsDurableAfterTheSecondTime) {
  std::vector<uint64_t> writes;
  const auto append = [&](int64_t from, int64_t term, std::vector<RaftEntry> entries, int64_t commit) {
    Step({.type = PeerMessage::kAppend,
          .from = from,
          .term = term,
          .index = 1,
          .log_term = 1,
          .entries = std::move(entries),
          .commit = commit});
    const RaftReady ready = core->TakeReady();
    ASSERT_TRUE(ready.must_persist);
    writes.push_back(ready.number);
  };
  append(1, 1, {TermStart(2, 1)}, 1);
  append(2, 2, {TermStart(2, 2)}, 1);
  append(1, 3, {TermStart(2, 1), TermStart(3, 3)}, 3);
  (void)Committed();

  core->OnPersistReady(writes[0]);
  EXPECT_THAT(Committed(), IsEmpty()) << "the second write takes it away again";
  core->OnPersistReady(writes[1]);
  EXPECT_THAT(Committed(), IsEmpty());
  core->OnPersistReady(writes[2]);
  EXPECT_THAT(Committed(), ::testing::ElementsAre(TermStart(2, 1), TermStart(3, 3)));
}

}  // namespace
}  // namespace fulmar::log
