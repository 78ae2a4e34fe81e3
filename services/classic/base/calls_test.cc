#include "services/classic/base/calls.h"

#include <gtest/gtest.h>

#include <optional>

#include "absl/strings/escaping.h"
#include "services/classic/base/calls_testing.h"
#include "services/classic/wire/signed_text.h"
#include "services/common/base/errors.h"

namespace fulmar::classic {
namespace {

TEST_F(CallsTest, TheAnswerHasTheNumberAndFormOfItsRequest) {
  calls_.Add(kGetMaxOffset, [](Call call, Reply reply) {
    Answer answer;
    answer.fields.Add("offset", *call.fields().Number("queueId") + 1);
    std::move(reply)(std::move(answer));
  });
  Frame request{.code = kGetMaxOffset, .opaque = 12, .form = HeaderForm::kBinary};
  request.fields.Add("queueId", int64_t{4});

  const std::optional<Frame> answer = Serve(request);

  ASSERT_TRUE(answer.has_value());
  EXPECT_TRUE(answer->is_answer);
  EXPECT_EQ(answer->opaque, 12);
  EXPECT_EQ(answer->form, HeaderForm::kBinary);
  EXPECT_EQ(answer->fields.Text("offset"), "5");
  request.is_one_way = true;
  EXPECT_FALSE(Serve(request).has_value());
}

TEST_F(CallsTest, AnUnknownRequestIsRefusedByName) {
  const std::optional<Frame> answer = Serve({.code = 3001});

  ASSERT_TRUE(answer.has_value());
  EXPECT_EQ(answer->code, kRequestCodeNotSupported);
  EXPECT_EQ(answer->remark, "Fulmar does not support the request code 3001 of classic clients");
  EXPECT_FALSE(Serve({.code = 3001, .is_one_way = true}).has_value());
}

TEST_F(CallsTest, TheSignatureSaysWhoCalls) {
  access_.Use(*security::Acl::Parse("users: {app: {secret: a-good-secret, pub: [out]}}", "acl.yaml"));
  calls_.Add(kSendMessage, [](Call call, Reply reply) {
    std::move(reply)(ErrorAnswer(call.caller.CheckPub(call.fields().Text("topic"))));
  });
  Frame request{.code = kSendMessage};
  request.fields.Add("topic", "out");
  request.body = common::SharedBytes("hello");
  EXPECT_EQ(Serve(request)->code, kNoPermission);

  request.fields.Add("AccessKey", "app");
  const security::Mac mac = security::Sign("a-good-secret", SignedText(request));
  Frame signed_request = request, changed = request;
  signed_request.fields.Add("Signature", absl::Base64Escape(std::string(mac.begin(), mac.end())));
  changed.fields.Add("Signature", absl::Base64Escape(std::string(mac.begin(), mac.end())));
  changed.body = common::SharedBytes("hallo");

  EXPECT_EQ(Serve(signed_request)->code, kSuccess);
  EXPECT_EQ(Serve(changed)->code, kNoPermission);
}

TEST_F(CallsTest, NoHandlerHearsOfWhoCannotShowWhoHeIs) {
  access_.Use(*security::Acl::Parse("users: {app: {secret: a-good-secret}}", "acl.yaml"));
  bool is_heard = false;
  calls_.Add(kHeartBeat, [&is_heard](const Call&, Reply reply) {
    is_heard = true;
    std::move(reply)({});
  });

  EXPECT_EQ(Serve({.code = kHeartBeat})->code, kNoPermission);
  EXPECT_FALSE(is_heard);
}

// Whoever opens a new connection for each guess waits all the same, and nobody else does.
TEST_F(CallsTest, GuessesOfASecretAreAnsweredInTurn) {
  access_.Use(*security::Acl::Parse("users: {app: {secret: a-good-secret}}", "acl.yaml"));
  int wrong = 0, right = 0;
  const auto call = [this](std::string_view secret, int& answers) {
    Frame request{.code = kGetMaxOffset};
    request.fields.Add("AccessKey", "app");
    const security::Mac mac = security::Sign(secret, SignedText(request));
    request.fields.Add("Signature", absl::Base64Escape(std::string(mac.begin(), mac.end())));
    const auto session =
        std::make_shared<Session>(Host::Of("10.0.0.9", 4711), Host::Of("10.0.0.1", 8081), loop_, [](const Frame&) {});
    loop_.Invoke([&] { calls_.Serve(session, std::move(request), [&answers](const Frame&) { ++answers; }); });
  };
  constexpr int kAtOnce = security::AccessOptions().guesses_per_second;

  call("a-good-secret", right);
  for (int i = 0; i < 5 * kAtOnce; ++i) call("another-secret", wrong);
  call("a-good-secret", right);

  EXPECT_EQ(right, 2);
  EXPECT_LE(wrong, kAtOnce);
  scheduler_.RunFor(absl::Seconds(2));
  EXPECT_LE(wrong, 3 * kAtOnce);
  scheduler_.RunFor(absl::Seconds(10));
  EXPECT_EQ(wrong, 5 * kAtOnce);
}

// Otherwise large requests on connections that are closed at once would fill the memory.
TEST_F(CallsTest, ARequestThatWaitsForItsTurnGoesWithItsConnection) {
  access_.Use(*security::Acl::Parse("users: {app: {secret: a-good-secret}}", "acl.yaml"));
  Frame request{.code = kGetMaxOffset};
  request.fields.Add("AccessKey", "app");
  request.fields.Add("Signature", absl::Base64Escape(std::string(20, 'x')));
  EXPECT_EQ(Serve(request)->code, kNoPermission);  // from now on, the connection waits
  auto memory = std::make_shared<int>();
  const std::weak_ptr<int> is_held = memory;

  loop_.Invoke([&] { calls_.Serve(session_, std::move(request), [memory = std::move(memory)](const Frame&) {}); });
  EXPECT_FALSE(is_held.expired());
  loop_.Invoke([&] { session_->End(); });

  EXPECT_TRUE(is_held.expired());
}

TEST(ErrorAnswerTest, ChoosesTheCodeByWhatTheClientShallDo) {
  EXPECT_EQ(ErrorAnswer(errors::TopicNotFound("x")).code, kTopicNotExist);
  EXPECT_EQ(ErrorAnswer(errors::TooManyRequests("x")).code, kSystemBusy);
  EXPECT_EQ(ErrorAnswer(errors::HaNotAvailable("x")).code, kServiceNotAvailable);
  EXPECT_EQ(ErrorAnswer(errors::MessageBodyTooLarge("x")).code, kMessageIllegal);
  EXPECT_EQ(ErrorAnswer(errors::Unsupported("x")).code, kRequestCodeNotSupported);
  EXPECT_EQ(ErrorAnswer(absl::InvalidArgumentError("x")).code, kInvalidParameter);
  EXPECT_EQ(ErrorAnswer(absl::InternalError("why")).remark, "why");
  EXPECT_EQ(ErrorAnswer(absl::OkStatus()).code, kSuccess);
}

}  // namespace
}  // namespace fulmar::classic
