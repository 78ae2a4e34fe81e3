// Two brokers' ends of lines, a registry's end before them, and a classic client before that.
#include "services/gateway/classic_client.h"

#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "absl/synchronization/notification.h"
#include "gtest/gtest.h"
#include "services/common/grpc/grpc_server.h"
#include "services/common/system/system_clock.h"
#include "services/gateway/classic_lines_handler.h"
#include "services/gateway/classic_shards.h"

namespace fulmar::gateway {
namespace {

constexpr absl::Duration kPatience = absl::Seconds(20);

std::unique_ptr<common::GrpcServer> Listen(common::Metrics& metrics) {
  common::GrpcServerOptions options;
  options.listen = "127.0.0.1:0";
  return *common::GrpcServer::Create(options, metrics);
}

// Answers pulls with its name, once it may; knows who has sent a heartbeat, and who has gone.
class Broker final : public classic::ConsumerWatcher {
 public:
  explicit Broker(std::string name) : name_(std::move(name)) {
    calls_.AddWatcher(*this);
    calls_.Add(classic::kPullMessage, [this](const classic::Call& call, classic::Reply reply) {
      Note(absl::StrCat("pull from ", call.session->peer().ToText(), " at ", call.session->local().port));
      if (holds) return held_.push_back(std::move(reply));
      std::move(reply)({.code = classic::kSuccess, .remark = name_, .fields = {}, .body = std::string(100'000, 'x')});
    });
    calls_.Add(classic::kSendMessage, [this](const classic::Call& call, classic::Reply reply) {
      Note(call.request.first_passed_ago ? "repeated send" : "send");
      if (holds) return held_.push_back(std::move(reply));
      std::move(reply)({.code = leads ? classic::kSuccess : classic::kServiceNotAvailable,
                        .remark = name_,
                        .fields = {},
                        .body = {}});
    });
    calls_.Add(classic::kHeartBeat, [this](const classic::Call& call, classic::Reply reply) {
      Note("heartbeat");
      call.session->Tell({.code = classic::kNotifyConsumerIdsChanged});
      std::move(reply)({});
    });
    calls_.Add(classic::kUnregisterClient, [this](const classic::Call&, classic::Reply reply) {
      Note("leaves");
      std::move(reply)({});
    });
    calls_.AddForOthers([this](const classic::Call&, classic::Reply reply) {
      std::move(reply)(
          {.code = finds ? classic::kSuccess : classic::kQueryNotFound, .remark = name_, .fields = {}, .body = {}});
    });
    server_->AddService(lines_);
    EXPECT_TRUE(server_->Start().ok());
  }
  ~Broker() override {
    lines_.Stop();
    server_->Shutdown(absl::Seconds(5));
  }
  void OnHeartbeat(classic::Session&) override {}
  void OnLeave(classic::Session&, const std::string&) override {}
  void OnEnd(classic::Session&) override { Note("gone"); }

  int port() const { return server_->port(); }
  void Await(const std::string& what) {
    const auto has = [this, &what]() ABSL_SHARED_LOCKS_REQUIRED(mutex_) {
      return std::find(heard_.begin(), heard_.end(), what) != heard_.end();
    };
    absl::MutexLock lock(&mutex_);
    EXPECT_TRUE(mutex_.AwaitWithTimeout(absl::Condition(&has), kPatience)) << name_ << " never heard: " << what;
  }

  std::atomic<bool> holds = false, leads = true, finds = true;

 private:
  void Note(std::string what) {
    absl::MutexLock lock(&mutex_);
    heard_.push_back(std::move(what));
  }

  const std::string name_;
  common::SystemClock clock_;
  common::Metrics metrics_;
  std::unique_ptr<common::GrpcServer> server_ = Listen(metrics_);
  classic::CallTable calls_{server_->data_plane(), clock_, nullptr};
  ClassicLinesHandler lines_{[this]() -> classic::CallTable& { return calls_; }};
  std::vector<classic::Reply> held_;
  absl::Mutex mutex_;
  std::vector<std::string> heard_ ABSL_GUARDED_BY(mutex_);
};

class ClassicClientTest : public testing::Test {
 protected:
  ClassicClientTest() {
    EXPECT_TRUE(server_->Start().ok());
    Announce(first_.port(), 1);
  }
  ~ClassicClientTest() override {
    OnLoop([this] {
      session_->End();
      clients_->Stop();
    });
    server_->Shutdown(absl::Seconds(5));
  }
  void OnLoop(absl::AnyInvocable<void() &&> run) {
    absl::Notification done;
    server_->data_plane().Post([&] {
      std::move(run)();
      done.Notify();
    });
    done.WaitForNotification();
  }
  void Announce(int port, uint64_t term, const std::string& shard = "shard-0") {
    registry::Announcement announcement{.shard = shard, .replica = term, .term = term, .leader = true, .serving = true};
    announcement.lease = absl::Hours(1);
    announcement.endpoint = {.host = "127.0.0.1", .port = port};
    table_.Announce(announcement);
  }
  struct Asked {
    absl::Notification done;
    classic::Answer answer;
  };
  std::shared_ptr<Asked> Ask(classic::RequestCode code) {
    auto asked = std::make_shared<Asked>();
    OnLoop([&] {
      clients_->Pass("shard-0", {.request = {.code = code}, .session = session_, .caller = {}},
                     [asked](classic::Answer answer) {
                       asked->answer = std::move(answer);
                       asked->done.Notify();
                     });
    });
    return asked;
  }
  static const classic::Answer& Await(Asked& asked) {
    EXPECT_TRUE(asked.done.WaitForNotificationWithTimeout(kPatience));
    return asked.answer;
  }

  common::SystemClock clock_;
  common::Metrics metrics_;
  registry::RouteTable table_{clock_};
  Broker first_{"first"}, second_{"second"};
  std::unique_ptr<common::GrpcServer> server_ = Listen(metrics_);
  std::unique_ptr<ShardsClient> shards_ =
      std::make_unique<ShardsClient>(LinkEnv{.loop = server_->data_plane()}, table_);
  std::unique_ptr<ClassicClients> clients_ = std::make_unique<ClassicClients>(*shards_, server_->data_plane(), clock_);
  absl::Notification told_;
  std::shared_ptr<classic::Session> session_ = std::make_shared<classic::Session>(
      classic::Host::Of("10.0.0.9", 4711), classic::Host::Of("10.0.0.1", 8081), server_->data_plane(),
      [this](const classic::Frame& frame) {
        if (frame.code == classic::kNotifyConsumerIdsChanged && !told_.HasBeenNotified()) told_.Notify();
      });
};

TEST_F(ClassicClientTest, WithoutALeaderALockIsRefusedWhileOtherCallsStillWait) {
  Announce(Listen(metrics_)->port(), 2);  // nobody listens there
  const std::shared_ptr<Asked> send = Ask(classic::kSendMessage);
  const std::shared_ptr<Asked> lock = Ask(classic::kLockBatchMessageQueue);

  EXPECT_EQ(Await(*lock).code, classic::kServiceNotAvailable);
  EXPECT_FALSE(send->done.HasBeenNotified());
}

TEST_F(ClassicClientTest, TheShardSeesTheClientAsIfItHadConnectedThere) {
  const std::shared_ptr<Asked> pull = Ask(classic::kPullMessage);

  EXPECT_EQ(Await(*pull).remark, "first");
  EXPECT_EQ(pull->answer.body.size(), 100'000);
  first_.Await("pull from 10.0.0.9 at 8081");

  Await(*Ask(classic::kHeartBeat));
  EXPECT_TRUE(told_.WaitForNotificationWithTimeout(kPatience));

  OnLoop([this] { session_->End(); });
  first_.Await("gone");
}

TEST_F(ClassicClientTest, ANewLeaderHearsWhoIsThereAndGetsWhatWasNotAnswered) {
  Await(*Ask(classic::kHeartBeat));
  first_.holds = true;
  const std::shared_ptr<Asked> send = Ask(classic::kSendMessage), pull = Ask(classic::kPullMessage);
  first_.Await("send");
  first_.Await("pull from 10.0.0.9 at 8081");

  Announce(second_.port(), 2);

  EXPECT_EQ(Await(*send).remark, "second");
  EXPECT_EQ(Await(*pull).code, classic::kPullNotFound);  // the client asks again, with all its time before it
  second_.Await("heartbeat");
  second_.Await("repeated send");
  first_.Await("gone");
}

TEST_F(ClassicClientTest, AServerThatLeadsNoMoreIsAskedAgainUntilTheClientWouldGiveUp) {
  first_.leads = false;
  const std::shared_ptr<Asked> send = Ask(classic::kSendMessage);
  first_.Await("send");
  Announce(second_.port(), 2);
  EXPECT_EQ(Await(*send).remark, "second");

  second_.leads = false;
  EXPECT_EQ(Await(*Ask(classic::kSendMessage)).code, classic::kServiceNotAvailable);
}

TEST_F(ClassicClientTest, ANewLeaderHearsWhichGroupsTheClientHasLeftSinceItsHeartbeat) {
  Await(*Ask(classic::kHeartBeat));
  Await(*Ask(classic::kUnregisterClient));

  Announce(second_.port(), 2);

  second_.Await("heartbeat");
  second_.Await("leaves");
}

// The second broker is a shard of its own.
class ClassicShardsTest : public ClassicClientTest, public registry::ShardDirectory {
 protected:
  ~ClassicShardsTest() override {
    OnLoop([this] { session_->End(); });
  }
  void FindTopic(const std::string&, index::MayCreate,
                 absl::AnyInvocable<void(absl::StatusOr<index::TopicDefinition>) &&>) override {}
  std::vector<registry::ShardPlace> Shards(const std::vector<std::string>& names) override {
    return table_.Places(names);
  }

  void AddShard() { Announce(second_.port(), 1, "shard-1"); }
  classic::Answer Pass(classic::Frame request, const std::string& field = "", const std::string& value = "") {
    return Await(*Begin(chooser_, std::move(request), field, value));
  }
  std::shared_ptr<Asked> Begin(ClassicShards& chooser, classic::Frame request, const std::string& field,
                               const std::string& value) {
    if (!field.empty()) request.fields.Add(field, value);
    auto asked = std::make_shared<Asked>();
    OnLoop([&] {
      chooser.Pass({.request = std::move(request), .session = session_, .caller = {}}, [asked](classic::Answer answer) {
        asked->answer = std::move(answer);
        asked->done.Notify();
      });
    });
    return asked;
  }

  classic::CallTable calls_{server_->data_plane(), clock_, nullptr};
  ClassicShards chooser_{calls_, *clients_, *shards_, *this};
  ClassicShards starting_{calls_, *clients_, *shards_, *this, /*all_heard=*/absl::InfiniteDuration()};
};

TEST_F(ClassicShardsTest, ARequestAboutAQueueGoesToTheShardThatItNames) {
  AddShard();
  const common::SharedBytes locks(std::string(R"({"mqSet":[{"brokerName":"shard-1"}]})"));

  EXPECT_EQ(Pass({.code = classic::kPullMessage}, "bname", "shard-1").remark, "second");
  EXPECT_EQ(Pass({.code = classic::kPullMessage}, "bname", "shard-0").remark, "first");
  EXPECT_EQ(Pass({.code = classic::kSendMessageV2}, "n", "shard-1").remark, "second");
  EXPECT_EQ(Pass({.code = classic::kLockBatchMessageQueue, .body = locks}).remark, "second");
}

TEST_F(ClassicShardsTest, AfterAStartCallsWaitForTheirShardButLocksDoNot) {
  const common::SharedBytes locks(std::string(R"({"mqSet":[{"brokerName":"shard-1"}]})"));
  const auto send = Begin(starting_, {.code = classic::kSendMessageV2}, "n", "shard-1");
  const auto lock = Begin(starting_, {.code = classic::kLockBatchMessageQueue, .body = locks}, "", "");
  EXPECT_EQ(Await(*lock).code, classic::kServiceNotAvailable);

  AddShard();

  EXPECT_EQ(Await(*send).remark, "second");
}

TEST_F(ClassicShardsTest, AfterAStartTheFirstShardIsNotTakenForTheOnlyOne) {
  const auto pull = Begin(starting_, {.code = classic::kPullMessage, .language = classic::kGo}, "topic", "elsewhere");

  OnLoop([this] { EXPECT_TRUE(clients_->ShardsOf(*session_).empty()); });

  AddShard();
  Pass({.code = classic::kPullMessage}, "bname", "shard-1");
  EXPECT_EQ(Await(*pull).remark, "second");
}

TEST_F(ClassicShardsTest, NoShardIsGuessed) {
  AddShard();
  Pass({.code = classic::kHeartBeat});
  const common::SharedBytes locks(std::string(R"({"mqSet":[7]})"));

  EXPECT_EQ(Pass({.code = classic::kUpdateConsumerOffset}).code, classic::kServiceNotAvailable);
  EXPECT_EQ(Pass({.code = classic::kLockBatchMessageQueue, .body = locks}).code, classic::kServiceNotAvailable);
  EXPECT_EQ(Pass({.code = classic::kPullMessage, .language = classic::kGo}, "bname", "x").remark,
            "this registry knows no shard 'x'");
}

TEST_F(ClassicShardsTest, AClientThatNamesNoShardsStaysWithTheOneThatItWasSentTo) {
  EXPECT_EQ(Pass({.code = classic::kPullMessage, .language = classic::kGo}).remark, "first");

  Announce(second_.port(), 1, "another");

  EXPECT_EQ(Pass({.code = classic::kPullMessage, .language = classic::kGo}).remark, "first");
}

TEST_F(ClassicShardsTest, AllShardsKnowTheClientAlsoOneThatComesAfterItsHeartbeat) {
  Pass({.code = classic::kHeartBeat});
  AddShard();

  Pass({.code = classic::kPullMessage}, "bname", "shard-1");
  second_.Await("heartbeat");

  Pass({.code = classic::kUnregisterClient});
  first_.Await("leaves");
  second_.Await("leaves");
}

TEST_F(ClassicShardsTest, EachShardGetsEachQuestionOfAToolOnce) {
  AddShard();

  for (const char* const expected : {"first", "second", "first"}) {
    EXPECT_EQ(Pass({.code = classic::kGetTopicStatsInfo}, "topic", "a").remark, expected);
    EXPECT_EQ(Pass({.code = classic::kGetTopicStatsInfo}, "topic", "b").remark, expected);
  }
}

TEST_F(ClassicShardsTest, APositionNamesAMessageOnlyIfOneShardHasIt) {
  AddShard();
  EXPECT_EQ(Pass({.code = classic::kViewMessageById}).code, classic::kInvalidParameter);

  first_.finds = false;
  EXPECT_EQ(Pass({.code = classic::kViewMessageById}).remark, "second");

  second_.finds = false;
  EXPECT_EQ(Pass({.code = classic::kViewMessageById}).code, classic::kQueryNotFound);
}

}  // namespace
}  // namespace fulmar::gateway
