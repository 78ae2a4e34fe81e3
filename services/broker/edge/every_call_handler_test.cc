// What a shard is told of a client and its calls, over a connection: a rule of the shard is worth nothing for real
// clients if the edge does not fill the field that it reads.
#include <string>
#include <thread>
#include <vector>

#include "gmock/gmock.h"
#include "services/broker/edge/client_of.h"
#include "services/broker/testing/every_call_client.h"
#include "services/broker/testing/messaging_test_server.h"

namespace fulmar::broker {
namespace {

using ::testing::Each;
using ::testing::Pair;
using ::testing::UnorderedElementsAre;

class EveryCallTest : public MessagingServerTest {
 protected:
  void Make(const std::string& language) {
    shard_.Peek([](auto& s) { s.group.mode = index::ConsumeMode::kBroadcast; });  // only their clients subscribe
    EveryCall(*stub_, language).Make();
  }
};

TEST_F(EveryCallTest, TheShardHearsTheSameOfAClientWhateverItCalls) {
  for (const std::string language : {"JAVA", "GO", "RUST", "HTTP"}) {
    shard_.Peek([](auto& s) { s.callers.clear(); });
    Make(language);
    while (shard_.Peek([](auto& s) { return s.callers["ClientStream"].size() < 2; }))
      std::this_thread::yield();  // its end comes a little later

    const auto callers = shard_.Peek([](auto& s) { return s.callers; });
    const auto the_client = Each(ClientOf({.client_id = "client", .name_space = "", .language = language}));
    EXPECT_THAT(callers,
                UnorderedElementsAre(Pair("Send", the_client), Pair("Receive", the_client), Pair("Ack", the_client),
                                     Pair("ChangeInvisible", the_client), Pair("ForwardToDeadLetter", the_client),
                                     Pair("Pull", the_client), Pair("UpdateOffset", the_client),
                                     Pair("GetOffset", the_client), Pair("EndTransaction", the_client),
                                     Pair("Subscribe", the_client), Pair("TouchClient", the_client),
                                     Pair("ClientStream", the_client), Pair("ClientProduces", the_client)))
        << language;
  }
}

// Each command is taken apart into all of its fields, so that a new field does not compile here until somebody says how
// a client fills it.
TEST_F(EveryCallTest, EveryFieldOfACommandReachesTheShard) {
  Make("RUST");

  shard_.Peek([](auto& s) {
    const ClientRef rust = ClientOf({.client_id = "client", .name_space = "", .language = "RUST"});
    {
      const auto& [client, topic, type, queue, messages, remaining, arrived, are_copies, is_classic, producer_group,
                   chain, number_in_chain, fence, first_passed_ago] = s.sends.at(0);
      EXPECT_FALSE(first_passed_ago.has_value()) << "only a gateway's repeat has it";
      EXPECT_FALSE(fence.has_value()) << "only our C++ client has one";
      EXPECT_EQ(chain, nullptr);
      EXPECT_EQ(number_in_chain, 0u);
      EXPECT_FALSE(are_copies);
      EXPECT_FALSE(is_classic);
      EXPECT_EQ(producer_group, "");
      EXPECT_EQ(client, rust);
      EXPECT_EQ(topic, "orders");
      EXPECT_EQ(type, pb::NORMAL);
      EXPECT_EQ(queue, -1) << "the server chooses";
      EXPECT_EQ(messages.size(), 1u);  // their fields: ToSendCommandTest
      EXPECT_LE(remaining, absl::Seconds(61));
      EXPECT_EQ(arrived, absl::ZeroDuration()) << "the shard sets it";
    }
    {
      const auto& [client, topic, group, filter, max_messages, auto_renew, invisible_duration, wait, attempt_id,
                   max_bytes, stream, stream_prefetches, makes_handles, reports_failures, starts_at, renews_channels] =
          s.receives.at(0);
      EXPECT_FALSE(renews_channels) << "only Go needs that";
      EXPECT_FALSE(reports_failures);
      EXPECT_FALSE(starts_at.has_value());
      EXPECT_EQ(stream, 0u);
      EXPECT_FALSE(stream_prefetches);
      EXPECT_TRUE(makes_handles);
      EXPECT_EQ(client, rust);
      EXPECT_EQ(topic, "orders");
      EXPECT_EQ(group, "billing");
      EXPECT_FALSE(filter.takes_all());
      EXPECT_EQ(max_messages, 7);
      EXPECT_TRUE(auto_renew);
      EXPECT_EQ(invisible_duration, absl::Seconds(44));
      EXPECT_EQ(wait, absl::Seconds(11));
      EXPECT_EQ(attempt_id, "attempt");
      EXPECT_GT(max_bytes, 4'000'000u);
      EXPECT_LT(max_bytes, 4u * 1024 * 1024);
    }
    {
      const auto& [client, topic, group, entries] = s.acks.at(0);
      EXPECT_EQ(client, rust);
      EXPECT_EQ(topic, "orders");
      EXPECT_EQ(group, "billing");
      EXPECT_EQ(entries.at(0).receipt_handle, "handle-0");
      EXPECT_EQ(entries.at(0).message_id, "m");
    }
    {
      const auto& [client, topic, group, receipt_handle, message_id, invisible_duration, has_failed, is_unseen,
                   pauses] = s.changes.at(0);
      EXPECT_FALSE(pauses) << "only lite consumers say that";
      EXPECT_FALSE(is_unseen) << "only our C++ client says that";
      EXPECT_FALSE(has_failed) << "it may want more time";
      EXPECT_EQ(client, rust);
      EXPECT_EQ(topic, "orders");
      EXPECT_EQ(group, "billing");
      EXPECT_EQ(receipt_handle, "handle-0");
      EXPECT_EQ(message_id, "m");
      EXPECT_EQ(invisible_duration, absl::Seconds(33));
    }
    {
      const auto& [client, topic, group, receipt_handle, message_id, delivery_attempt] = s.forwards.at(0);
      EXPECT_EQ(client, rust);
      EXPECT_EQ(topic, "orders");
      EXPECT_EQ(group, "billing");
      EXPECT_EQ(receipt_handle, "handle-0");
      EXPECT_EQ(message_id, "m");
      EXPECT_EQ(delivery_attempt, 5);
    }
    {
      const auto& [client, topic, group, queue, offset, max_messages, filter, wait, max_bytes, has_queue,
                   refuse_outside, only_looks, lacks_place, archives, filter_is] = s.pulls.at(0);
      EXPECT_EQ(filter_is, PullCommand::FilterIs::kOfReader);
      EXPECT_FALSE(only_looks);
      EXPECT_FALSE(lacks_place);
      EXPECT_FALSE(archives);
      EXPECT_EQ(client, rust);
      EXPECT_EQ(topic, "orders");
      EXPECT_EQ(group, "billing");
      EXPECT_EQ(queue, 3);
      EXPECT_EQ(offset, 1);
      EXPECT_EQ(max_messages, 7);
      EXPECT_FALSE(filter.takes_all());
      EXPECT_EQ(wait, absl::Seconds(11));
      EXPECT_EQ(max_bytes, 0u) << "the shard's own bound";
      EXPECT_FALSE(has_queue);
      EXPECT_FALSE(refuse_outside);
    }
    {
      const auto& [client, topic, transaction_id, resolution, by_number, may_be_answer] = s.ends.at(0);
      EXPECT_TRUE(may_be_answer) << "it names no source";
      EXPECT_FALSE(by_number.has_value());
      EXPECT_EQ(client, rust);
      EXPECT_EQ(topic, "orders");
      EXPECT_EQ(transaction_id, "transaction");
      EXPECT_EQ(resolution, Resolution::kCommit);
    }
  });
}

}  // namespace
}  // namespace fulmar::broker
