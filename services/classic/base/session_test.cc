#include "services/classic/base/session.h"

#include <gtest/gtest.h>

#include <memory>
#include <vector>

#include "services/common/sim/sim_clock.h"
#include "services/common/sim/sim_executor.h"

namespace fulmar::classic {
namespace {

struct SessionTest : testing::Test {
  sim::SimClock clock;
  sim::SimScheduler scheduler{clock};
  sim::SimExecutor loop{scheduler, "loop"};
  std::vector<Frame> written;
  std::shared_ptr<Session> session =
      std::make_shared<Session>(Host::Of("10.0.0.9", 4711), Host::Of("10.0.0.1", 8081), loop,
                                [this](Frame frame) { written.push_back(std::move(frame)); });

  absl::Status asked = absl::UnknownError("not answered");
  void Ask() {
    loop.Invoke([this] {
      session->Ask({.code = 326}, absl::Seconds(10),
                   [this](const absl::StatusOr<Frame>& answer) { asked = answer.status(); });
    });
  }
  void TakeAnswer(int32_t opaque) {
    loop.Invoke([&] { session->TakeAnswer({.opaque = opaque, .is_answer = true}); });
  }
};

TEST_F(SessionTest, HasAClientIdBeforeItsFirstHeartbeat) {
  EXPECT_EQ(session->client_id(), "unnamed@0a000009:4711");
  session->Take({.client_id = "c"});
  EXPECT_EQ(session->client().client_id, "c");
}

TEST_F(SessionTest, AsksInTheFormOfTheClient) {
  session->TakeForm({.form = HeaderForm::kBinary});
  Ask();
  session->Tell({.code = 40});

  ASSERT_EQ(written.size(), 2u);
  EXPECT_EQ(written[0].form, HeaderForm::kBinary);
  EXPECT_FALSE(written[0].is_one_way);
  EXPECT_TRUE(written[1].is_one_way);
  EXPECT_NE(written[0].opaque, written[1].opaque);
}

TEST_F(SessionTest, GivesEachAnswerToItsQuestion) {
  Ask();
  TakeAnswer(written[0].opaque + 1);
  EXPECT_EQ(asked.message(), "not answered");
  TakeAnswer(written[0].opaque);
  EXPECT_TRUE(asked.ok());
}

TEST_F(SessionTest, GivesUpAfterTheTime) {
  Ask();
  scheduler.RunFor(absl::Seconds(9));
  EXPECT_EQ(asked.message(), "not answered");
  scheduler.RunFor(absl::Seconds(2));
  EXPECT_EQ(asked.code(), absl::StatusCode::kDeadlineExceeded);
}

TEST_F(SessionTest, AnswersEverybodyWhenItEnds) {
  int ends = 0;
  session->OnEnd([&] { ++ends; });
  Ask();
  loop.Invoke([&] {
    session->End();
    session->End();
  });
  EXPECT_EQ(ends, 1);
  EXPECT_EQ(asked.code(), absl::StatusCode::kUnavailable);

  session->OnEnd([&] { ++ends; });
  EXPECT_EQ(ends, 2);
  asked = absl::OkStatus();
  Ask();
  session->Tell({.code = 40});
  scheduler.RunFor(absl::Seconds(1));
  EXPECT_EQ(asked.code(), absl::StatusCode::kUnavailable);
  EXPECT_EQ(written.size(), 1u);
}

}  // namespace
}  // namespace fulmar::classic
