#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "gtest/gtest.h"
#include "services/common/grpc/rpc_service.h"
#include "services/common/threads/run_and_wait.h"
#include "services/gateway/link/shard_call.h"

namespace fulmar::gateway {
namespace {

struct Seen {
  std::vector<common::SharedBytes> requests;
  int writes_done = 0;
  bool was_cancelled = false;
  std::optional<bool> is_complete;  // once the call is over
};

// Answers each request with the same bytes. It reads the next one when that answer is taken. "end" ends the call with
// its answer, and "fail" without one.
class Mirror final : public common::ServerReactor {
 public:
  Mirror(common::ServerCall& call, Seen& seen) : ServerReactor(call), seen_(seen) { call.Read(); }

 private:
  bool Take(std::string_view request) override {
    seen_.requests.push_back(Own());
    if (request == "fail") {
      context().AddTrailingMetadata("fulmar-v2-code", "40402");
      Finish({grpc::StatusCode::NOT_FOUND, "no such topic"});
    }
    call().Write({.head = {}, .body = Own()});
    if (request == "end") Finish(grpc::Status::OK);
    return true;
  }
  void OnWriteDone(bool ok) override {
    seen_.writes_done += ok ? 1 : 0;
    call().Read();
  }
  void OnCancel() override {
    seen_.was_cancelled = true;
    Finish(grpc::Status::CANCELLED);
  }
  void OnDone() override {
    seen_.is_complete = call().is_complete();
    delete this;
  }

  Seen& seen_;
};

class OwnCallTest : public testing::Test, private common::RpcService {
 protected:
  OwnCallTest() : RpcService("test.Broker") {
    AddBidi("Mirror", &OwnCallTest::BeginMirror);
    AddRaw("Keep", [this](common::ServerCall& call, std::string_view /*request*/) { kept_ = &call; });
    dispatcher_.Add(*this);
    dispatcher_.CountAbandonedCallsIn(held_);
    loop_.Start();
  }
  ~OwnCallTest() override {
    Run([this] { call_->Leave(); });
    dispatcher_.WaitUntilEmpty(absl::InfiniteDuration());
    loop_.Stop();
  }

  // Returns when the tasks that `step` has caused have run too.
  void Run(const std::function<void()>& step) {
    common::RunAndWait(loop_, step);
    for (int turn = 0; turn < 5; ++turn) common::RunAndWait(loop_, [] {});
  }
  void Ask(ShardLink& link, const std::vector<common::SharedBytes>& requests,
           absl::Duration timeout = absl::InfiniteDuration()) {
    Run([&] {
      call_ = ShardCall::Start(link, {.service = "test.Broker", .method = "Mirror", .timeout = timeout},
                               [this](ShardCall&) { ++wakes_; });
      for (const common::SharedBytes& request : requests) call_->Write({.head = {}, .body = request});
    });
  }

  const common::SharedBytes hello_{"hello"}, end_{"end"};
  Seen seen_;
  int wakes_ = 0;
  common::ServerCall* kept_ = nullptr;
  common::HeldBytes held_;
  common::EventLoop loop_{"server"};
  common::RpcDispatcher dispatcher_{loop_, {}};
  const LinkEnv env_{.loop = loop_, .own_broker = "peer:1", .dispatcher = &dispatcher_};
  ShardLink calls_{env_, loop_, {"peer", 1}, Lane::kCalls}, offers_{env_, loop_, {"peer", 1}, Lane::kOffers};
  std::shared_ptr<ShardCall> call_;

 private:
  friend class common::RpcService;
  void BeginMirror(common::ServerCall* call) { new Mirror(*call, seen_); }
};

TEST_F(OwnCallTest, NeitherARequestNorItsAnswerIsCopied) {
  Ask(calls_, {end_});

  EXPECT_EQ(seen_.requests.at(0).view().data(), end_.view().data());
  EXPECT_EQ(call_->front().data(), end_.view().data());
  EXPECT_EQ(call_->end(), absl::OkStatus());
  EXPECT_EQ(seen_.is_complete, true);
}

TEST_F(OwnCallTest, TheBrokerWaitsWhileItsAnswerIsNotTakenOrTheCallIsHeld) {
  Ask(calls_, {hello_, hello_});
  EXPECT_EQ(call_->unsent_bytes(), hello_.size());

  Run([this] {
    call_->Hold();
    EXPECT_EQ(call_->NextRun()->view(), PrefixOf(hello_.size()) + "hello");
  });
  EXPECT_EQ(seen_.writes_done, 0);

  Run([this] { call_->GoOn(); });
  EXPECT_EQ(seen_.writes_done, 1);
  EXPECT_EQ(call_->unsent_bytes(), 0u);
}

TEST_F(OwnCallTest, AnOfferThatIsLeftCountsAsNotDelivered) {
  Ask(offers_, {end_});
  EXPECT_EQ(wakes_, 1);
  EXPECT_FALSE(call_->end().has_value());

  Run([this] { call_->Leave(); });

  EXPECT_EQ(seen_.is_complete, false);
}

TEST_F(OwnCallTest, AnOfferThatIsChosenIsDelivered) {
  Ask(offers_, {end_});

  Run([this] { call_->GoOn(); });

  EXPECT_EQ(wakes_, 2);
  EXPECT_EQ(call_->end(), absl::OkStatus());
  EXPECT_EQ(seen_.is_complete, true);
}

TEST_F(OwnCallTest, TheBrokersErrorComesWithItsCode) {
  Ask(calls_, {common::SharedBytes("fail")});

  EXPECT_EQ(call_->end(), absl::NotFoundError("no such topic"));
  EXPECT_EQ(call_->v2_code(), 40402);
}

TEST_F(OwnCallTest, ARequestThatTheBrokerKeepsCountsAsMemoryOnceItsClientHasGone) {
  Run([this] {
    call_ = ShardCall::Start(calls_, {.service = "test.Broker", .method = "Keep"}, [](ShardCall&) {});
    call_->Write({.head = std::string(100'000, 'x'), .body = {}});
  });
  EXPECT_EQ(held_.bytes(), 0u);

  Run([this] { call_->Leave(); });
  EXPECT_GT(held_.bytes(), 100'000u);

  Run([this] { kept_->Finish(grpc::Status::OK); });
  EXPECT_EQ(held_.bytes(), 0u);
}

TEST_F(OwnCallTest, TheDeadlineCancelsTheCallAtTheBroker) {
  Ask(calls_, {}, absl::Milliseconds(1));

  dispatcher_.WaitUntilEmpty(absl::InfiniteDuration());

  Run([this] { EXPECT_TRUE(absl::IsDeadlineExceeded(call_->end().value())); });
  EXPECT_TRUE(seen_.was_cancelled);
}

}  // namespace
}  // namespace fulmar::gateway
