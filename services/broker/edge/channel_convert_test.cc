#include "services/broker/edge/channel_convert.h"

#include <string>
#include <string_view>

#include "gmock/gmock.h"
#include "google/protobuf/text_format.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {
namespace {

using ::testing::ElementsAre;
using ::testing::FieldsAre;

absl::StatusOr<SubscribeChannelsCommand> ConvertSync(const std::string& fields, std::string_view language = "JAVA") {
  apache::rocketmq::v2::SyncLiteSubscriptionRequest request;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString("topic {name: 't'} group {name: 'g'} " + fields, &request));
  return ToSubscribeCommand(request, {.client_id = "c", .name_space = "shop", .language = language, .nonce = 7});
}

TEST(ToSubscribeCommandTest, NamesTheClientAndTheWholeTopicAndGroup) {
  const SubscribeChannelsCommand command = *ConvertSync("lite_topic_set: ['a', 'b']");

  EXPECT_EQ(command.client.client_id, "c");
  EXPECT_EQ(command.client.nonce, 7U);
  EXPECT_EQ(command.topic, "shop%t");
  EXPECT_EQ(command.group, "shop%g");
  EXPECT_THAT(command.channels, ElementsAre("a", "b"));
}

TEST(ToSubscribeCommandTest, KnowsEveryActionAndRefusesOthers) {
  using Action = SubscribeChannelsCommand::Action;
  EXPECT_EQ(ConvertSync("action: PARTIAL_ADD")->action, Action::kAdd);
  EXPECT_EQ(ConvertSync("action: PARTIAL_REMOVE")->action, Action::kRemove);
  EXPECT_EQ(ConvertSync("action: COMPLETE_ADD")->action, Action::kReplace);
  EXPECT_EQ(ConvertSync("action: COMPLETE_REMOVE")->action, Action::kRemoveAll);
  EXPECT_EQ(V2CodeOf(ConvertSync("action: 9").status()), 40000);
}

TEST(ToSubscribeCommandTest, KnowsEveryStartAndRefusesOthers) {
  using At = ChannelStart::At;
  EXPECT_THAT(ConvertSync("")->start, FieldsAre(At::kPosition, 0));
  EXPECT_THAT(ConvertSync("offset_option {policy: MIN}")->start, FieldsAre(At::kFirst, 0));
  EXPECT_THAT(ConvertSync("offset_option {policy: MAX}")->start, FieldsAre(At::kEnd, 0));
  EXPECT_THAT(ConvertSync("offset_option {offset: 0}")->start, FieldsAre(At::kOffset, 0));
  EXPECT_THAT(ConvertSync("offset_option {tail_n: 3}")->start, FieldsAre(At::kTail, 3));
  EXPECT_THAT(ConvertSync("offset_option {timestamp: 5}")->start, FieldsAre(At::kTime, 5));
  EXPECT_EQ(V2CodeOf(ConvertSync("offset_option {policy: 9}").status()), 40000);
}

TEST(ToSubscribeCommandTest, JoinsOnlyTheNameThatPythonSpells) {
  EXPECT_THAT(ConvertSync("lite_topic_set: ['a', 'b', 'a']", "PYTHON")->channels, ElementsAre("aba"));
  EXPECT_THAT(ConvertSync("lite_topic_set: ['ab', 'c']", "PYTHON")->channels, ElementsAre("ab", "c"));
  EXPECT_THAT(ConvertSync("action: COMPLETE_ADD lite_topic_set: ['a', 'b']", "PYTHON")->channels,
              ElementsAre("a", "b"));
}

}  // namespace
}  // namespace fulmar::broker
