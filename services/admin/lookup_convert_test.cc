#include "services/admin/lookup_convert.h"

#include <algorithm>
#include <random>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::admin {
namespace {

using admin::v1::FindMessagesRequest;
using admin::v1::FindMessagesResponse;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

broker::FoundMessage Found(const std::string& id, int64_t store_time_ms, int32_t queue, int64_t offset) {
  broker::MessageView view;
  view.type = 1;
  view.message_id = id;
  const std::string system = absl::StrCat("\x1a", std::string(1, static_cast<char>(id.size())), id);  // SystemProperties.message_id
  view.system = system;
  view.body = "a body";
  return {.topic = "ns%t", .record = common::SharedBytes(broker::EncodeMessageRecord(view)), .queue = queue, .offset = offset,
          .store_time_ms = store_time_ms, .due_ms = std::nullopt};
}

std::vector<std::string> Ids(const FindMessagesResponse& response) {
  std::vector<std::string> ids;
  for (const auto& message : response.messages()) ids.push_back(message.message().system_properties().message_id());
  return ids;
}

TEST(LookupConvertTest, AMessageIsShownAsAConsumerGetsIt) {
  const admin::v1::StoredMessage shown = ToProto("shard-3", Found("m", 1234567890123, 2, 17), 4);
  EXPECT_EQ(shown.shard(), "shard-3");
  EXPECT_EQ(shown.stage(), admin::v1::MESSAGE_STAGE_IN_QUEUE);
  EXPECT_EQ(shown.message().topic().name(), "ns%t");
  EXPECT_EQ(shown.message().system_properties().message_id(), "m");
  EXPECT_EQ(shown.message().system_properties().store_timestamp().nanos(), 123'000'000);
  EXPECT_EQ(shown.message().system_properties().queue_id(), 2);
  EXPECT_EQ(shown.message().system_properties().queue_offset(), 17);
  EXPECT_EQ(shown.message().body(), "a bo");
  EXPECT_EQ(shown.body_bytes(), 6);
}

TEST(LookupConvertTest, WhatCannotBeAskedIsNamed) {
  const auto error = [](auto change) {
    FindMessagesRequest request;
    request.set_topic("t");
    change(request);
    return std::string(FindFrom(request).status().message());
  };
  EXPECT_EQ(error([](FindMessagesRequest&) {}), "");
  EXPECT_THAT(error([](FindMessagesRequest& r) { r.set_max_messages(1001); }), HasSubstr("1 to 1000"));
  EXPECT_THAT(error([](FindMessagesRequest& r) { r.set_max_messages(-1); }), HasSubstr("-1"));
  EXPECT_THAT(error([](FindMessagesRequest& r) { r.set_body_bytes(-1); }), HasSubstr("body_bytes"));
  EXPECT_THAT(error([](FindMessagesRequest& r) { r.set_page("1/2/x/s"); }), HasSubstr("1/2/x/s"));
  EXPECT_THAT(error([](FindMessagesRequest& r) { r.set_message_id("m"), r.set_page("1/2/3/s"); }), HasSubstr("by time"));
  EXPECT_THAT(error([](FindMessagesRequest& r) { r.set_key("k"), r.set_message_id("m"); }), HasSubstr("not both"));
}

// Shards that answer as the core does; each page is asked of all of them and merged.
TEST(LookupConvertTest, PagesOverSeveralShardsMeetEveryMessageOnceInTheOrderOfTime) {
  SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", sim::TestSeed()));
  std::mt19937_64 chance(sim::TestSeed());
  std::vector<std::pair<broker::FindPlace, std::string>> all;
  for (int i = 0; i < 300; ++i) {
    const broker::FindPlace place{static_cast<int64_t>(chance() % 50), absl::StrCat("shard/", chance() % 3), static_cast<int32_t>(chance() % 2), i};
    all.emplace_back(place, absl::StrCat("m", i));
  }
  std::sort(all.begin(), all.end());
  std::vector<std::string> expected;
  for (const auto& [place, id] : all) expected.push_back(id);

  FindMessagesRequest request;
  request.set_topic("t");
  request.set_max_messages(7);
  std::vector<std::string> seen;
  for (int page = 0;; ++page) {
    ASSERT_LT(page, 300);
    const absl::StatusOr<broker::FindCommand> command = FindFrom(request);
    ASSERT_TRUE(command.ok()) << command.status();
    std::vector<FindMessagesResponse> answers;
    for (int shard = 0; shard < 3; ++shard) {
      const std::string name = absl::StrCat("shard/", shard);
      const size_t stops_after = 1 + chance() % 7;  // also for its bytes, not only for the number asked
      broker::FindOutcome outcome;
      for (const auto& [place, id] : all) {
        if (place.shard != name || (command->after && place <= *command->after)) continue;
        if (outcome.messages.size() == stops_after) {
          outcome.more = true;
          break;
        }
        outcome.messages.push_back(Found(id, place.store_time_ms, place.queue, place.offset));
        outcome.reached = place;
      }
      answers.push_back(ToProto(name, outcome, 0));
    }
    const FindMessagesResponse merged = Merge(request, std::move(answers));
    EXPECT_LE(merged.messages_size(), 7);
    for (const std::string& id : Ids(merged)) seen.push_back(id);
    EXPECT_EQ(merged.more(), !merged.next_page().empty());
    if (!merged.more()) break;
    request.set_page(merged.next_page());
  }
  EXPECT_EQ(seen, expected);
}

TEST(LookupConvertTest, ByKeyTheNewestComeFirstAndTheRestIsTold) {
  FindMessagesRequest request;
  request.set_key("k");
  request.set_max_messages(3);
  const auto answer = [](const std::string& shard, std::vector<broker::FoundMessage> messages) {
    return ToProto(shard, {.messages = std::move(messages), .more = false, .reached = std::nullopt}, 0);
  };
  const FindMessagesResponse merged =
      Merge(request, {answer("a", {Found("4", 4, 0, 1), Found("1", 1, 0, 0)}), answer("b", {Found("3", 3, 0, 1), Found("2", 2, 0, 0)})});
  EXPECT_THAT(Ids(merged), ElementsAre("4", "3", "2"));
  EXPECT_TRUE(merged.more());
  EXPECT_NE(merged.next_page(), "");
}

// Each shard has 60 messages, five in each millisecond and in two queues, and its windows end after seven.
TEST(LookupConvertTest, PagesOfAKeyMeetEveryMessageOnceThoughWindowsEndInsideAMillisecond) {
  for (const int page_size : {1, 4, 50}) {
    FindMessagesRequest request;
    request.set_key("k");
    request.set_max_messages(page_size);
    std::vector<std::string> seen;
    do {
      std::vector<FindMessagesResponse> answers;
      for (const std::string shard : {"a", "b"}) {
        const broker::FindCommand command = WindowOfKey(FindFrom(request).value(), request.page(), shard);
        broker::FindOutcome window;
        for (int number = 59; number >= 0 && !window.more; --number) {
          if (absl::FromUnixMillis(number / 5) >= command.to) continue;
          window.more = window.messages.size() == 7;
          if (!window.more) window.messages.push_back(Found(absl::StrCat(shard, number), number / 5, number % 2, number / 2));
        }
        answers.push_back(PageOfKey(request, ToProto(shard, window, 0)));
      }
      const FindMessagesResponse page = Merge(request, std::move(answers));
      for (const std::string& id : Ids(page)) seen.push_back(id);
      ASSERT_EQ(page.more(), !page.next_page().empty());
      ASSERT_LE(seen.size(), 120U);
      request.set_page(page.next_page());
    } while (!request.page().empty());

    std::sort(seen.begin(), seen.end());
    EXPECT_EQ(std::unique(seen.begin(), seen.end()) - seen.begin(), 120) << page_size;
  }
}

// Goal: pages by key lose nothing when windows end by their work. Method: the log of each shard has 200 messages of the key, whose times are in no
// order, as if they had been delayed. Every ninth matches. A window ends after 15 to 30 positions, unless its part has an end.
TEST(LookupConvertTest, PagesOfAKeyMeetEveryMatchOnceThoughWindowsEndByTheirWork) {
  SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", sim::TestSeed()));
  std::mt19937_64 random(sim::TestSeed());
  for (const int page_size : {1, 2, 50}) {
    FindMessagesRequest request;
    request.set_key("k");
    request.set_max_messages(page_size);
    std::vector<std::string> seen;
    int pages = 0;
    do {
      std::vector<FindMessagesResponse> answers;
      for (const auto& [shard, top] : {std::pair<std::string, int64_t>{"a", 200}, {"b", 10}, {"c", 100}}) {
        const broker::FindCommand command = WindowOfKey(FindFrom(request).value(), request.page(), shard);
        const int64_t below = std::min(command.part->below.value, top + 1);
        const int64_t from = command.part->from.value > 0 ? command.part->from.value : below - 15 - static_cast<int64_t>(random() % 16);
        broker::FindOutcome window;
        for (int64_t position = below - 1; position >= std::max<int64_t>(from, 1); --position) {
          const int64_t time_ms = position * 37 % 101;
          if (position % 9 == 0 && absl::FromUnixMillis(time_ms) < command.to) window.messages.push_back(Found(absl::StrCat(shard, position), time_ms, 0, position));
        }
        if (from > 1) window.rest_below = LogPosition{from};
        answers.push_back(PageOfKey(request, ToProto(shard, window, 0)));
      }
      const FindMessagesResponse page = Merge(request, std::move(answers));
      for (const std::string& id : Ids(page)) seen.push_back(id);
      ASSERT_EQ(page.more(), !page.next_page().empty());
      ASSERT_LT(++pages, 100);
      request.set_page(page.next_page());
    } while (!request.page().empty());

    EXPECT_EQ(seen.size(), 22U + 1 + 11) << page_size;
    std::ranges::sort(seen);
    EXPECT_EQ(std::ranges::adjacent_find(seen), seen.end()) << page_size;
  }
}

broker::FoundMessage Timer(const std::string& id, int64_t number) {
  broker::FoundMessage timer = Found(id, 1, 0, 0);
  timer.stage = broker::MessageStage::kTimer;
  timer.due_ms = 5000;
  timer.held = number;
  return timer;
}

TEST(LookupConvertTest, APageOfDelayedMessagesMayEndAmongThoseThatAreDueTogether) {
  FindMessagesRequest request;
  request.set_max_messages(3);
  const auto merge = [&request](int64_t number_on_b) {
    return Merge(request, {ToProto("a", {.messages = {Timer("a7", 7), Timer("a8", 8)}}, 0), ToProto("b", {.messages = {Timer("b", number_on_b), Timer("b9", 9)}}, 0)},
                 ListOrder::kNextDueFirst);
  };

  const FindMessagesResponse page = merge(3), with_older_shard = merge(0);

  EXPECT_THAT(Ids(page), ElementsAre("a7", "a8", "b"));
  request.set_page(page.next_page());
  EXPECT_EQ(FindFrom(request).value().after, (broker::FindPlace{5000, "b", 0, 3}));
  EXPECT_TRUE(with_older_shard.more());
  EXPECT_EQ(with_older_shard.next_page(), "");
}

}  // namespace
}  // namespace fulmar::admin
