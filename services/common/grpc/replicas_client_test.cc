// Calls to several replicas, of which at most one leads.
#include "services/common/grpc/replicas_client.h"

#include <grpcpp/create_channel.h>
#include <grpcpp/security/credentials.h>

#include <array>
#include <atomic>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "absl/synchronization/notification.h"
#include "gtest/gtest.h"
#include "services/common/grpc/grpc_server.h"
#include "services/common/grpc/rpc_testing.h"
#include "services/common/threads/thread_executor.h"

namespace fulmar::common {
namespace {

using Patience = ReplicasClient::Patience;

constexpr absl::Duration kLong = absl::Seconds(60);  // never waited for unless something hangs

// How often replicas were asked, together.
class Asks {
 public:
  void Add() {
    absl::MutexLock lock(&mutex_);
    ++count_;
  }
  int count() const {
    absl::MutexLock lock(&mutex_);
    return count_;
  }
  void AwaitAtLeast(int count) const {
    absl::MutexLock lock(&mutex_);
    const auto reached = [this, count] {
      mutex_.AssertHeld();
      return count_ >= count;
    };
    mutex_.Await(absl::Condition(&reached));
  }

 private:
  mutable absl::Mutex mutex_;
  int count_ ABSL_GUARDED_BY(mutex_) = 0;
};

// A replica that answers with its name while it leads, and otherwise that it does not.
class Replica final : public RpcService {
 public:
  Replica(std::string name, Asks& asks) : RpcService("test.Replica", For::kEverybody), name_(std::move(name)), asks_(asks) {
    AddUnary("Ask", &Replica::Ask);
  }

  std::atomic<bool> leads = false, silent = false, broken = false;

  void AnswerParked() {
    absl::MutexLock lock(&mutex_);
    for (UnaryCall* call : parked_) call->Finish(grpc::Status::CANCELLED);
    parked_.clear();
  }

 private:
  void Ask(UnaryCall* call, const Text*, Text* answer) {
    asks_.Add();
    if (silent) {
      absl::MutexLock lock(&mutex_);
      return parked_.push_back(call);
    }
    if (broken) return call->Finish(grpc::Status(grpc::StatusCode::DATA_LOSS, "the disk of " + name_ + " failed"));
    answer->set_value(name_);
    call->Finish(leads ? grpc::Status::OK : grpc::Status(grpc::StatusCode::UNAVAILABLE, name_ + " does not lead"));
  }

  const std::string name_;
  Asks& asks_;
  absl::Mutex mutex_;
  std::vector<UnaryCall*> parked_ ABSL_GUARDED_BY(mutex_);
};

class ReplicasClientTest : public ::testing::Test {
 protected:
  ReplicasClientTest() {
    std::vector<std::shared_ptr<grpc::Channel>> channels;
    for (Replica& replica : replicas_) {
      servers_.push_back(MakeServer());
      servers_.back()->AddService(replica);
      EXPECT_TRUE(servers_.back()->Start().ok());
      channels.push_back(grpc::CreateChannel(absl::StrCat("127.0.0.1:", servers_.back()->port()), grpc::InsecureChannelCredentials()));
    }
    caller_ = MakeServer();
    EXPECT_TRUE(caller_->Start().ok());
    client_ = std::make_shared<ReplicasClient>(caller_->clients(), channels, "test.Replica", timers_);
  }
  ~ReplicasClientTest() override {
    client_->Close();
    caller_->Shutdown(absl::ZeroDuration());
    for (Replica& replica : replicas_) replica.AnswerParked();
    for (std::unique_ptr<GrpcServer>& server : servers_) server->Shutdown(absl::Seconds(5));
    timers_.Stop();
  }
  std::unique_ptr<GrpcServer> MakeServer() {
    GrpcServerOptions options;
    options.listen = "127.0.0.1:0";
    return *GrpcServer::Create(options, metrics_);
  }

  // The answer of one call.
  struct Answer {
    grpc::Status status;
    std::string from;
    absl::Notification there;
  };
  void Ask(Answer& answer, absl::Duration timeout, Patience patience) {
    client_->Unary<Text>("Ask", Text(), timeout, patience, [&answer](const grpc::Status& status, const grpc::ClientContext&, Text& text) {
      answer.status = status;
      answer.from = text.value();
      answer.there.Notify();
    });
  }
  std::string AnswerOf(absl::Duration timeout, Patience patience) {
    Answer answer;
    Ask(answer, timeout, patience);
    answer.there.WaitForNotification();
    return answer.status.ok() ? answer.from : absl::StrCat("error ", answer.status.error_code(), ": ", answer.status.error_message());
  }

  Metrics metrics_;
  ThreadExecutor timers_{"timers"};
  Asks asks_;
  std::array<Replica, 3> replicas_{{{"a", asks_}, {"b", asks_}, {"c", asks_}}};
  std::vector<std::unique_ptr<GrpcServer>> servers_;
  std::unique_ptr<GrpcServer> caller_;
  std::shared_ptr<ReplicasClient> client_;
};

TEST_F(ReplicasClientTest, TheOneThatLeadsIsFoundAndThenAskedFirst) {
  replicas_[2].leads = true;
  EXPECT_EQ(AnswerOf(kLong, Patience::kNone), "c");
  EXPECT_EQ(asks_.count(), 3);
  EXPECT_EQ(AnswerOf(kLong, Patience::kNone), "c");
  EXPECT_EQ(asks_.count(), 4);
  // Another one leads now, and the old one is gone.
  servers_[2]->Shutdown(absl::ZeroDuration());
  replicas_[1].leads = true;
  EXPECT_EQ(AnswerOf(kLong, Patience::kNone), "b");
}

TEST_F(ReplicasClientTest, WithoutALeaderTheCallerIsToldOrWaitsForTheNext) {
  EXPECT_EQ(AnswerOf(kLong, Patience::kNone), "error 14: c does not lead");
  EXPECT_EQ(asks_.count(), 3);

  Answer answer;
  Ask(answer, kLong, Patience::kUntilTimeout);
  asks_.AwaitAtLeast(10);
  EXPECT_FALSE(answer.there.HasBeenNotified());
  replicas_[1].leads = true;
  answer.there.WaitForNotification();
  EXPECT_EQ(answer.from, "b");

  replicas_[1].leads = false;
  EXPECT_TRUE(AnswerOf(absl::Milliseconds(250), Patience::kUntilTimeout).starts_with("error 14: "));
}

TEST_F(ReplicasClientTest, ASilentReplicaIsPassedOver) {
  replicas_[0].silent = true;
  replicas_[1].leads = true;
  EXPECT_EQ(AnswerOf(kLong, Patience::kNone), "b");
  EXPECT_EQ(asks_.count(), 2);
  EXPECT_EQ(AnswerOf(kLong, Patience::kNone), "b");
  EXPECT_EQ(asks_.count(), 3) << "the silent one is not asked first any more";
}

TEST_F(ReplicasClientTest, ASilentReplicaIsLeftOutWhileTheOthersElectAndAskedAgainLater) {
  replicas_[0].silent = true;
  EXPECT_EQ(AnswerOf(kLong, Patience::kNone), "error 14: c does not lead");

  replicas_[1].leads = true;
  EXPECT_EQ(AnswerOf(kLong, Patience::kNone), "b");
  EXPECT_EQ(asks_.count(), 4);

  replicas_[0].silent = replicas_[1].leads = false;
  replicas_[0].leads = true;
  EXPECT_EQ(AnswerOf(kLong, Patience::kUntilTimeout), "a");
}

TEST_F(ReplicasClientTest, AReplicaWhoseDiskFailedIsPassedOver) {
  replicas_[0].broken = true;
  replicas_[1].leads = true;
  EXPECT_EQ(AnswerOf(kLong, Patience::kNone), "b");
  EXPECT_EQ(AnswerOf(kLong, Patience::kNone), "b");
  EXPECT_EQ(asks_.count(), 3) << "the broken one is not asked first any more";
}

TEST_F(ReplicasClientTest, CloseEndsACallThatWaits) {
  Answer answer;
  Ask(answer, kLong, Patience::kUntilTimeout);
  asks_.AwaitAtLeast(3);
  client_->Close();
  answer.there.WaitForNotification();
  EXPECT_FALSE(answer.status.ok());
}

}  // namespace
}  // namespace fulmar::common
