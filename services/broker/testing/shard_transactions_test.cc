// Transactional messages from outside: a whole shard on simulated time, with producers that answer its questions or do not.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/broker/testing/shard_transactions_testing.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::SizeIs;
using testing::UnorderedElementsAre;

constexpr int kInvalidTransactionId = 40008, kNotFound = 40400, kPreconditionFailed = 42800;

// ---- ends

TEST_F(ShardTransactionsTest, AHalfMessageComesWhenItIsCommittedWithAllItsParts) {
  const auto id = SendHalf("a");
  ASSERT_TRUE(id.ok()) << id.status();
  EXPECT_FALSE(id->empty());
  EXPECT_THAT(Drain(), IsEmpty());

  ASSERT_TRUE(Commit(*id).ok());

  const auto received = world.Receive("money", "g");
  ASSERT_TRUE(received.ok()) << received.status();
  const auto message = ParseMessageRecord(received->front().record.view());
  EXPECT_EQ(message->body, "a");
  EXPECT_EQ(message->message_id, "id-a");
  EXPECT_EQ(message->tag, "tag");
  EXPECT_EQ(message->offset, received->front().offset);
}

TEST_F(ShardTransactionsTest, ARolledBackMessageNeverComesAndKeepsItsBytes) {
  const auto id = SendHalf("a");
  ASSERT_TRUE(Rollback(*id).ok());
  world.scheduler.RunFor(absl::Minutes(30));
  EXPECT_THAT(Drain(), IsEmpty());

  FindCommand find;
  find.topic = "money";
  find.message_id = "id-a";
  std::optional<absl::StatusOr<FindOutcome>> found;
  world.shard->FindMessages(find, [&](absl::StatusOr<FindOutcome> result) { found = std::move(result); });
  const auto outcome = world.Await(found);
  ASSERT_THAT(outcome->messages, SizeIs(1));
  EXPECT_EQ(outcome->messages[0].stage, MessageStage::kRolledBack);
  EXPECT_EQ(ParseMessageRecord(outcome->messages[0].record.view())->body, "a");
}

TEST_F(ShardTransactionsTest, TheFirstEndIsFinalAlsoBehindACrash) {
  const std::string committed = SendHalf("a").value(), rolled_back = SendHalf("b").value();
  ASSERT_TRUE(Commit(committed).ok());
  ASSERT_TRUE(Rollback(rolled_back).ok());
  for (int life = 0; life < 3; ++life) {
    EXPECT_TRUE(Commit(committed).ok());
    EXPECT_TRUE(Rollback(rolled_back).ok());
    const absl::Status late = Rollback(committed);
    EXPECT_EQ(V2CodeOf(late), kInvalidTransactionId);
    EXPECT_THAT(late.message(), HasSubstr("message 'id-a' was committed before"));
    EXPECT_EQ(V2CodeOf(Commit(rolled_back)), kInvalidTransactionId);
    if (life == 0) world.LosePower();
    else world.Kill();
    world.Start();
  }
  EXPECT_EQ(world.counts.committed, 1u);
  EXPECT_EQ(world.counts.rolled_back, 1u);
  EXPECT_THAT(Drain(), ElementsAre("a"));
}

TEST_F(ShardTransactionsTest, OfACommitAndARollbackThatMeetOneWins) {
  for (int i = 0; i < 50; ++i) {
    const std::string body = absl::StrCat("m", i), id = SendHalf(body).value();
    std::vector<std::pair<Resolution, std::optional<absl::Status>>> ends;
    for (int n = 0; n < 6; ++n) ends.emplace_back(world.random.Next() % 2 == 0 ? Resolution::kCommit : Resolution::kRollback, std::nullopt);
    for (auto& [resolution, answer] : ends) {
      world.shard->EndTransaction({.client = {.client_id = "producer"}, .topic = "money", .transaction_id = id, .resolution = resolution},
                                  [&answer = answer](const absl::Status& status) { answer = status; });
    }
    world.scheduler.RunFor(absl::Seconds(1));
    for (const auto& [resolution, answer] : ends) {
      ASSERT_TRUE(answer.has_value());
      EXPECT_EQ(answer->ok(), resolution == ends.front().first) << *answer;
    }
    if (ends.front().first == Resolution::kCommit) EXPECT_THAT(Drain(), ElementsAre(body));
    else EXPECT_THAT(Drain(), IsEmpty());
  }
}

TEST_F(ShardTransactionsTest, UnknownIsNeverARollBack) {
  const std::string id = SendHalf("a").value();
  EXPECT_TRUE(End(id, Resolution::kUnknown).ok());
  EXPECT_THAT(List().transactions, SizeIs(1));
  EXPECT_TRUE(Commit(id).ok());
  EXPECT_TRUE(End(id, Resolution::kUnknown).ok());
  EXPECT_THAT(Drain(), ElementsAre("a"));
}

TEST_F(ShardTransactionsTest, OnlyTheIdItselfEndsATransaction) {
  const std::string id = SendHalf("a").value();
  Topic("other", index::TopicType::kTransaction);
  std::string bytes;
  ASSERT_TRUE(absl::WebSafeBase64Unescape(id, &bytes));
  std::vector<std::string> wrong = {"", "nonsense", "shard-a:1"};
  for (size_t i = 0; i < bytes.size(); ++i) {
    std::string forged = bytes;
    forged[i] = static_cast<char>(forged[i] ^ 1);
    wrong.push_back(absl::WebSafeBase64Escape(forged));
  }
  for (const std::string& one : wrong) EXPECT_EQ(V2CodeOf(Commit(one)), kInvalidTransactionId) << one;
  EXPECT_EQ(V2CodeOf(End(id, Resolution::kCommit, "other")), kInvalidTransactionId);
  EXPECT_EQ(V2CodeOf(End(id, Resolution::kCommit, "nowhere")), kTopicNotFound);
  EXPECT_THAT(Drain(), IsEmpty());
  EXPECT_TRUE(Commit(id).ok());
}

TEST_F(ShardTransactionsTest, ARecallHandleIsNoTransactionId) {
  SendCommand delayed = ShardWorld::MakeSend("mixed", {"later"}, "");
  delayed.type = 3;
  delayed.messages[0].delivery_ms = absl::ToUnixMillis(world.clock.Now() + absl::Hours(1));
  std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
  world.shard->Send(std::move(delayed), [&](absl::StatusOr<std::vector<SendOutcome>> result) { answer = std::move(result); });
  const std::string handle = world.Await(answer)->front().recall_handle;
  EXPECT_EQ(V2CodeOf(End(handle, Resolution::kCommit, "mixed")), kInvalidTransactionId);

  const std::string id = SendHalf("a", {}, "mixed").value();
  std::optional<absl::StatusOr<std::string>> recalled;
  world.shard->Recall("mixed", id, [&](absl::StatusOr<std::string> result) { recalled = std::move(result); });
  EXPECT_FALSE(world.Await(recalled).ok());
}

TEST_F(ShardTransactionsTest, OnlyTopicsForThemTakeHalfMessages) {
  EXPECT_EQ(V2CodeOf(SendHalf("a", {}, "plain").status()), kConflict);
  EXPECT_TRUE(SendHalf("a", {}, "mixed").ok());
  EXPECT_EQ(V2CodeOf(world.Send("money", {"a"}).status()), kConflict);
}

// ---- checks

TEST_F(ShardTransactionsTest, AnOrphanIsCheckedSoOftenThenParked) {
  Connect("producer");
  const absl::Time sent = world.clock.Now();
  const std::string id = SendHalf("a").value();
  world.scheduler.RunFor(absl::Minutes(30));

  ASSERT_THAT(questions, SizeIs(15));
  for (size_t i = 0; i < questions.size(); ++i) {
    EXPECT_EQ(questions[i].transaction_id, id);
    EXPECT_EQ(questions[i].body, "a");
    EXPECT_EQ(questions[i].topic, "money");
    const absl::Duration late = questions[i].at - (sent + absl::Seconds(6) + static_cast<int>(i) * absl::Seconds(30));
    EXPECT_GE(late, -absl::Milliseconds(1)) << i;
    EXPECT_LT(late, absl::Seconds(1)) << i;
  }
  EXPECT_EQ(world.Status().parked_transactions, 1);
  EXPECT_EQ(world.Status().undecided_transactions, 0);
  EXPECT_EQ(world.counts.asked, 15u);
  EXPECT_TRUE(Commit(id).ok());  // its producer may still know
  EXPECT_EQ(world.Status().parked_transactions, 0);
  EXPECT_THAT(Drain(), ElementsAre("a"));
}

TEST_F(ShardTransactionsTest, AMessageMayWantAnotherTimeForItsFirstCheck) {
  Connect("producer");
  const absl::Time sent = world.clock.Now();
  ASSERT_TRUE(SendHalf("soon", absl::Seconds(1)).ok());
  ASSERT_TRUE(SendHalf("late", absl::Hours(1)).ok());
  world.scheduler.RunFor(absl::Seconds(3));
  ASSERT_THAT(questions, SizeIs(1));
  EXPECT_EQ(questions[0].body, "soon");
  while (questions.back().body != "late") world.scheduler.RunFor(absl::Seconds(10));
  EXPECT_GE(questions.back().at, sent + absl::Hours(1) - absl::Milliseconds(1));
}

TEST_F(ShardTransactionsTest, TheOverdueChecksOfOneTopicDoNotHoldUpThoseOfAnother) {
  Connect("producer");
  for (int i = 0; i < 500; ++i) ASSERT_TRUE(SendHalf(absl::StrCat(i), absl::Minutes(1)).ok());
  ASSERT_TRUE(SendHalf("other", absl::Minutes(2), "mixed").ok());

  world.clock.JumpWall(absl::Minutes(3));
  world.scheduler.RunFor(absl::Seconds(5));

  ASSERT_THAT(questions, SizeIs(501));
  EXPECT_LT(std::ranges::find(questions, "other", &Question::body) - questions.begin(), 40);
}

TEST_F(ShardTransactionsTest, TheListHasTheTransactionsOfAllTopicsInTheOrderOfTheirChecks) {
  for (const int minutes : {3, 6, 1, 4, 2, 5})
    ASSERT_TRUE(SendHalf(absl::StrCat(minutes), absl::Minutes(minutes), minutes % 2 == 0 ? "money" : "mixed").ok());

  EXPECT_THAT(Bodies(List()), ElementsAre("1", "2", "3", "4", "5", "6"));
}

TEST_F(ShardTransactionsTest, AnEndedTransactionIsNotChecked) {
  Connect("producer");
  ASSERT_TRUE(Commit(SendHalf("a").value()).ok());
  ASSERT_TRUE(Rollback(SendHalf("b").value()).ok());
  world.scheduler.RunFor(absl::Minutes(10));
  EXPECT_THAT(questions, IsEmpty());
}

TEST_F(ShardTransactionsTest, WithoutAProducerNothingCountsAndTheFirstThatComesIsAsked) {
  ASSERT_TRUE(SendHalf("a").ok());
  const uint64_t records = world.Status().log.appended_records;
  world.scheduler.RunFor(absl::Hours(1));
  EXPECT_THAT(questions, IsEmpty());
  EXPECT_EQ(world.Status().log.appended_records, records) << "waiting for a producer costs records";
  ASSERT_THAT(List().transactions, SizeIs(1));
  EXPECT_EQ(List().transactions[0].checks, 0u);

  world.shard->ClientProduces({.client_id = "another"}, {"money"});
  Connect("another");
  world.scheduler.RunFor(absl::Seconds(3));

  ASSERT_THAT(questions, SizeIs(1));
  EXPECT_EQ(questions[0].client, "another");
}

TEST_F(ShardTransactionsTest, BehindACrashWhoSentItIsAskedAlsoWhenItNeverNamedTheTopic) {
  Connect("producer");
  ASSERT_TRUE(SendHalf("a").ok());
  world.Kill();
  world.Start();
  world.shard->ClientStream({.client_id = "stranger"}, +1);
  world.scheduler.RunFor(absl::Minutes(1));
  EXPECT_THAT(questions, IsEmpty());

  world.shard->ClientStream({.client_id = "producer"}, +1);  // the same process has connected again
  world.scheduler.RunFor(absl::Seconds(3));

  ASSERT_THAT(questions, SizeIs(1));
  EXPECT_EQ(questions[0].client, "producer");
  ExpectRebuildsAlike();
}

TEST_F(ShardTransactionsTest, ClientsOfOtherTopicsAreNotAsked) {
  Connect("consumer");
  Connect("other");
  world.shard->TouchClient({.client_id = "consumer"}, "g");
  world.shard->ClientProduces({.client_id = "other"}, {"mixed"});
  ASSERT_TRUE(SendHalf("a").ok());
  world.scheduler.RunFor(absl::Minutes(5));
  EXPECT_THAT(questions, IsEmpty());
}

TEST_F(ShardTransactionsTest, AQuestionThatNobodyTakesDoesNotCount) {
  Connect("producer");
  reading.erase("producer");  // its stream is broken, and nobody has noticed
  ASSERT_TRUE(SendHalf("a").ok());
  world.scheduler.RunFor(absl::Hours(1));
  EXPECT_THAT(questions, IsEmpty());
  EXPECT_GT(world.counts.not_taken, 0u);
  EXPECT_EQ(List().transactions.at(0).checks, 0u);

  Connect("second");  // with both there, the one that reads gets it at once
  world.shard->ClientProduces({.client_id = "second"}, {"money"});
  world.scheduler.RunFor(absl::Seconds(31));
  ASSERT_THAT(questions, SizeIs(1));
  EXPECT_EQ(questions[0].client, "second");
}

TEST_F(ShardTransactionsTest, AClientThatNeverAnswersForItsStreamHoldsUpNobody) {
  Connect("producer");
  world.shard->AskProducersBy([](const std::string&, OrphanedTransaction, absl::AnyInvocable<void(bool) &&> done) {
    static auto& kept = *new std::vector<absl::AnyInvocable<void(bool) &&>>;
    kept.push_back(std::move(done));
  });
  const std::string id = SendHalf("a").value();
  world.scheduler.RunFor(absl::Seconds(8));  // asked, not taken yet
  EXPECT_TRUE(Commit(id).ok());
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(SendHalf(absl::StrCat("m", i)).ok());
  world.scheduler.RunFor(absl::Minutes(5));
  EXPECT_GE(world.counts.not_taken, 100u);
}

TEST_F(ShardTransactionsTest, ChecksGoOnBehindACrashWhereTheyWere) {
  Connect("producer");
  world.shard->ClientProduces({.client_id = "producer"}, {"money"});
  ASSERT_TRUE(SendHalf("a").ok());
  for (int i = 0; i < 40; ++i) {
    world.scheduler.RunFor(absl::Seconds(17) + absl::Milliseconds(world.random.Next() % 1000));
    Restart();
    world.shard->ClientProduces({.client_id = "producer"}, {"money"});
  }
  world.scheduler.RunFor(absl::Minutes(10));
  EXPECT_EQ(world.Status().parked_transactions, 1);
  EXPECT_GE(questions.size(), 15u);
  EXPECT_LE(questions.size(), 17u);  // one more for a crash between question and record
}

TEST_F(ShardTransactionsTest, AnAnswerAtTheVeryMomentOfTheNextCheckCounts) {
  Connect("producer");
  for (int i = 0; i < 40; ++i) {
    const std::string body = absl::StrCat("m", i), id = SendHalf(body, absl::Seconds(1)).value();
    world.scheduler.RunFor(absl::Seconds(1) - absl::Microseconds(500) + absl::Microseconds(i * 50));
    ASSERT_TRUE((i % 2 == 0 ? Commit(id) : Rollback(id)).ok());
    const size_t asked = questions.size();
    world.scheduler.RunFor(absl::Minutes(2));
    EXPECT_LE(questions.size(), asked + 1);
    if (i % 2 == 0) EXPECT_THAT(Drain(), ElementsAre(body));
    else EXPECT_THAT(Drain(), IsEmpty());
  }
}

TEST_F(ShardTransactionsTest, VeryManyOrphansAreAllChecked) {
  Connect("producer");
  std::set<std::string> all;
  for (int i = 0; i < 3000; ++i) {
    ASSERT_TRUE(SendHalf(absl::StrCat("m", i), absl::Minutes(1)).ok());
    all.insert(absl::StrCat("m", i));
  }
  world.scheduler.RunFor(absl::Seconds(70));
  std::set<std::string> asked;
  for (const Question& question : questions) asked.insert(question.body);
  EXPECT_EQ(asked, all);
}

// ---- operators

TEST_F(ShardTransactionsTest, OperatorsEndAndResumeWhatIsParked) {
  world.Stop();
  world.options.transaction_max_checks = 1;
  world.Start();
  Connect("producer");
  for (const char* body : {"commit", "roll back", "resume"}) ASSERT_TRUE(SendHalf(body).ok());
  world.scheduler.RunFor(absl::Minutes(2));
  const TransactionList parked = List({.topic = "money", .parked_only = true});
  ASSERT_THAT(Bodies(parked), ElementsAre("commit", "roll back", "resume"));
  EXPECT_EQ(parked.transactions[0].checks, 1u);
  EXPECT_EQ(parked.transactions[0].topic, "money");
  questions.clear();

  EXPECT_TRUE(Resolve(NameOf(parked.transactions[0]), Resolution::kCommit).ok());
  EXPECT_TRUE(Resolve(parked.transactions[1].transaction_id, Resolution::kRollback).ok());
  EXPECT_TRUE(Resolve(NameOf(parked.transactions[2]), Resolution::kCheckAgain).ok());
  world.scheduler.RunFor(absl::Seconds(1));

  EXPECT_THAT(Drain(), ElementsAre("commit"));
  ASSERT_THAT(questions, SizeIs(1));
  EXPECT_EQ(questions[0].body, "resume");
  EXPECT_THAT(Bodies(List()), ElementsAre("resume"));
  EXPECT_TRUE(Resolve(NameOf(parked.transactions[0]), Resolution::kCommit).ok());
  EXPECT_EQ(V2CodeOf(Resolve(NameOf(parked.transactions[0]), Resolution::kRollback)), kPreconditionFailed);
  EXPECT_EQ(V2CodeOf(Resolve(NameOf(parked.transactions[1]), Resolution::kCheckAgain)), kPreconditionFailed);
  for (const char* id : {"shard-a:999999", "shard-b:1", "shard-a:x", "nonsense", ""}) EXPECT_EQ(V2CodeOf(Resolve(id, Resolution::kCommit)), kNotFound) << id;
}

TEST_F(ShardTransactionsTest, AResumedMessageIsAskedAboutAlsoWhenAnEarlierQuestionIsStillOpen) {
  Connect("producer");
  const auto open = std::make_shared<std::vector<absl::AnyInvocable<void(bool) &&>>>();
  world.shard->AskProducersBy([open](const std::string&, OrphanedTransaction, absl::AnyInvocable<void(bool) &&> done) { open->push_back(std::move(done)); });
  const std::string id = SendHalf("a").value();
  world.scheduler.RunFor(absl::Seconds(7));
  ASSERT_THAT(*open, SizeIs(1));

  ASSERT_TRUE(Resolve(id, Resolution::kCheckAgain).ok());
  world.scheduler.RunFor(absl::Seconds(1));
  std::move(open->front())(true);
  world.scheduler.RunFor(absl::Seconds(1));

  EXPECT_THAT(*open, SizeIs(2));
}

TEST_F(ShardTransactionsTest, AListHasPagesAndKnowsTopics) {
  world.Stop();
  world.options.transaction_max_checks = 1;
  world.Start();
  Connect("producer");
  std::vector<std::string> all;
  for (int i = 0; i < 100; ++i) {
    ASSERT_TRUE(SendHalf(all.emplace_back(absl::StrCat("p", i))).ok());
    ASSERT_TRUE(SendHalf("other", {}, "mixed").ok());
  }
  world.scheduler.RunFor(absl::Minutes(2));
  for (int i = 0; i < 50; ++i) ASSERT_TRUE(SendHalf(all.emplace_back(absl::StrCat("u", i)), absl::Hours(1)).ok());

  std::vector<std::string> seen;
  ListTransactionsCommand command{.topic = "money", .max = 7};
  int pages = 0;
  do {
    const TransactionList page = List(command);
    for (std::string& body : Bodies(page)) seen.push_back(std::move(body));
    command.after = page.next;
    ++pages;
  } while (command.after);

  EXPECT_THAT(seen, testing::UnorderedElementsAreArray(all));
  EXPECT_EQ(pages, 22);
  EXPECT_THAT(List({.max = 1000}).transactions, SizeIs(250));
  EXPECT_THAT(List({.parked_only = true, .max = 1000}).transactions, SizeIs(200));
}

TEST_F(ShardTransactionsTest, AListShowsTransactionsThatChecksMoveMeanwhile) {
  world.Stop();
  world.options.transaction_max_checks = 1000;
  world.Start();
  Connect("producer");
  std::set<std::string> all;
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(SendHalf(*all.insert(absl::StrCat("m", i)).first).ok());

  for (int tasks = 0; tasks < 100; ++tasks) {
    const size_t asked = questions.size();
    ASSERT_TRUE(world.scheduler.RunUntil([&] { return questions.size() > asked; }, absl::Minutes(1)));
    for (int i = 0; i < tasks; ++i) world.scheduler.RunOne();
    const std::vector<std::string> listed = Bodies(List({.max = 1000}));
    ASSERT_EQ(std::set(listed.begin(), listed.end()), all) << tasks << " tasks after the first question";
    world.scheduler.RunFor(absl::Seconds(1));
  }
}

// ---- windows, time to live, deleted topics

TEST_F(ShardTransactionsTest, InADedupWindowARepeatedHalfMessageIsTheSameTransaction) {
  Topic("once", index::TopicType::kMixed).dedup_window = absl::Minutes(10);
  const std::string first = SendHalf("a", {}, "once").value();
  EXPECT_EQ(SendHalf("a", {}, "once").value(), first);
  ASSERT_TRUE(End(first, Resolution::kCommit, "once").ok());
  world.LosePower();
  world.Start();
  EXPECT_EQ(SendHalf("a", {}, "once").value(), first);
  EXPECT_TRUE(world.Send("once", {"a"}).ok());  // another kind is another message
  EXPECT_THAT(Drain("once"), UnorderedElementsAre("a", "a"));
  EXPECT_EQ(world.counts.deduplicated, 2u);
  ExpectRebuildsAlike();
}

TEST_F(ShardTransactionsTest, TheTimeToLiveBeginsWithTheCommit) {
  Topic("short", index::TopicType::kTransaction).message_ttl = absl::Minutes(1);
  const std::string id = SendHalf("a", {}, "short").value();
  world.scheduler.RunFor(absl::Minutes(10));
  ASSERT_TRUE(End(id, Resolution::kCommit, "short").ok());
  EXPECT_THAT(Drain("short"), ElementsAre("a"));
}

TEST_F(ShardTransactionsTest, HalfMessagesOfADeletedTopicAreDropped) {
  Connect("producer");
  const std::string id = SendHalf("a").value();
  ASSERT_TRUE(SendHalf("b").ok());
  world.definitions.DeleteTopic("money", [](const absl::Status&) {});
  world.scheduler.RunFor(absl::Milliseconds(100));
  EXPECT_EQ(V2CodeOf(Commit(id)), kTopicNotFound);
  world.scheduler.RunFor(absl::Minutes(1));
  EXPECT_THAT(questions, IsEmpty());
  EXPECT_EQ(world.Status().undecided_transactions, 0);
  ExpectRebuildsAlike();
}

// ---- retention and rebuilding

TEST_F(ShardTransactionsTest, WhatIsUndecidedOutlivesItsSegments) {
  world.Stop();
  world.options.transaction_max_checks = 2;
  world.Start();
  const std::string undecided = SendHalf("undecided").value(), undone = SendHalf("undone").value();
  const std::string parked = SendHalf("parked", absl::ZeroDuration(), "mixed").value();
  Connect("clerk");
  world.shard->ClientProduces({.client_id = "clerk"}, {"mixed"});
  world.scheduler.RunFor(absl::Minutes(2));
  ASSERT_EQ(world.Status().parked_transactions, 1);
  for (int i = 0; i < 2; ++i) {
    const LogPosition begin = world.Status().log.begin;
    Fill(2);
    world.scheduler.RunFor(absl::Minutes(150));
    ASSERT_GT(world.Status().log.begin, begin);
    ExpectRebuildsAlike();
  }
  EXPECT_THAT(List({.max = 9}).transactions, SizeIs(3));
  EXPECT_TRUE(Commit(undecided).ok());
  EXPECT_TRUE(Rollback(undone).ok());
  EXPECT_TRUE(End(parked, Resolution::kCommit, "mixed").ok());
  EXPECT_THAT(Drain(), ElementsAre("undecided"));
  EXPECT_THAT(Drain("mixed"), ElementsAre("parked"));

  Fill(2);
  world.scheduler.RunFor(absl::Hours(3));
  Fill(2);
  world.scheduler.RunFor(absl::Hours(3));
  for (const auto& [key, value] : Contents()) EXPECT_FALSE(key.starts_with("w")) << absl::CEscape(key);
  EXPECT_EQ(V2CodeOf(Commit(undecided)), kInvalidTransactionId);  // so long ago that nothing is known of it
  ExpectRebuildsAlike();
}

TEST_F(ShardTransactionsTest, AParkedMessageOfADeletedTopicGoesWithItsSegment) {
  world.Stop();
  world.options.transaction_max_checks = 1;
  world.Start();
  Connect("producer");
  ASSERT_TRUE(SendHalf("a").ok());
  world.scheduler.RunFor(absl::Minutes(2));
  ASSERT_EQ(world.Status().parked_transactions, 1);
  world.definitions.DeleteTopic("money", [](const absl::Status&) {});
  Fill(2);
  world.scheduler.RunFor(absl::Hours(3));
  EXPECT_EQ(world.Status().parked_transactions, 0);
  ExpectRebuildsAlike();
}

}  // namespace
}  // namespace fulmar::broker
