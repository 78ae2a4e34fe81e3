// Makes a server large: many groups with progress, or many messages of the kinds that the other commands do not send.
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/synchronization/blocking_counter.h"
#include "absl/time/clock.h"
#include "apache/rocketmq/v2/service.pb.h"
#include "fulmar/admin/v1/admin.pb.h"
#include "services/common/base/status.h"
#include "tools/bench/commands.h"
#include "tools/bench/messages.h"

namespace fulmar::bench {
namespace {

namespace protocol = apache::rocketmq::v2;

struct FillOptions : LoadOptions {
  int64_t topics = 0, groups = 0, clients = 0, messages = 0, keys = 0, subscriptions = 0, message_groups = 1000;
  std::string type = "normal";
  absl::Duration due_in = absl::Hours(1);
  bool commit = false;
};

struct FillRequest {
  const char* path;
  std::string bytes;
  std::string client_id = {};
};
// The calls of one job follow each other. Gives the next one from the answer to the last; nothing ends the job.
using NextRequest =
    std::function<absl::StatusOr<std::optional<FillRequest>>(int64_t job, int call, std::string_view answer)>;

struct FillJobs {
  Engine& engine;
  const int64_t count;
  const NextRequest next;
  absl::BlockingCounter workers;
  int64_t begun = 0;
  absl::Status status;
};

class FillWorker final : private UnaryCall {
 public:
  explicit FillWorker(FillJobs& jobs) : jobs_(jobs) {}
  virtual ~FillWorker() = default;
  void TakeJob() {
    if (jobs_.begun == jobs_.count || !jobs_.status.ok()) return (void)jobs_.workers.DecrementCount();
    job_ = jobs_.begun++;
    call_ = 0;
    Done(absl::OkStatus(), "");
  }

 private:
  void Done(const absl::Status& status, std::string_view answer) override {
    absl::StatusOr<std::optional<FillRequest>> next = status.ok() ? jobs_.next(job_, call_++, answer) : status;
    jobs_.status.Update(next.status());
    if (!next.ok() || !next->has_value()) return TakeJob();
    ActAs(std::move((*next)->client_id));
    Start(jobs_.engine, 0, (*next)->path, std::move((*next)->bytes), absl::Seconds(60));
  }

  FillJobs& jobs_;
  int64_t job_ = 0;
  int call_ = 0;
};

absl::Status RunFillJobs(const FillOptions& options, int64_t count, NextRequest next) {
  std::vector<std::unique_ptr<FillWorker>> workers;
  Engine engine(options.endpoint, 1);
  FillJobs jobs{engine, count, std::move(next), absl::BlockingCounter(options.in_flight)};
  for (int i = 0; i < options.in_flight; ++i)
    engine.Post([worker = workers.emplace_back(std::make_unique<FillWorker>(jobs)).get()] { worker->TakeJob(); });
  jobs.workers.Wait();
  engine.Run([] {});  // the last worker has left `jobs`
  return jobs.status;
}

std::string TopicOfFill(const FillOptions& options, int64_t number) {
  return options.topics == 0 ? options.topic : absl::StrCat(options.topic, "-", number % options.topics);
}

absl::Status FillTopics(const FillOptions& options) {
  return RunFillJobs(options, options.topics, [&](int64_t job, int call, std::string_view) {
    admin::v1::CreateTopicRequest create;
    create.mutable_topic()->set_name(TopicOfFill(options, job));
    const FillRequest request{"/fulmar.admin.v1.AdminService/CreateTopic", create.SerializeAsString()};
    return call == 0 ? std::optional(request) : std::nullopt;
  });
}

// A reset gives a group its progress.
absl::Status FillGroups(const FillOptions& options) {
  return RunFillJobs(options, options.groups, [&](int64_t job, int call, std::string_view) {
    const std::string name = absl::StrCat(options.topic, "-group-", job);
    admin::v1::CreateGroupRequest create;
    create.mutable_group()->set_name(name);
    admin::v1::ResetGroupOffsetRequest reset;
    reset.set_group(name);
    reset.set_topic(TopicOfFill(options, job));
    reset.set_earliest(true);
    std::optional<FillRequest> request;
    if (call == 0) request = {"/fulmar.admin.v1.AdminService/CreateGroup", create.SerializeAsString()};
    if (call == 1) request = {"/fulmar.admin.v1.AdminService/ResetGroupOffset", reset.SerializeAsString()};
    return request;
  });
}

FillRequest SendOfFill(const FillOptions& options, int64_t job, absl::Time due) {
  protocol::SendMessageRequest send;
  for (int64_t number = job * options.batch; number < (job + 1) * options.batch; ++number) {
    protocol::Message& message = *send.add_messages();
    message.mutable_topic()->set_name(TopicOfFill(options, job));
    message.mutable_body()->assign(static_cast<size_t>(options.body_bytes), 'x');
    protocol::SystemProperties& system = *message.mutable_system_properties();
    system.set_message_id(absl::StrFormat("01%016X%016X", absl::ToUnixMicros(due), number));
    system.set_message_type(options.type == "transaction" ? protocol::TRANSACTION : protocol::NORMAL);
    system.set_body_encoding(protocol::IDENTITY);
    if (options.keys > 0) system.add_keys(absl::StrCat("key-", number % options.keys));
    if (options.type == "fifo") {
      system.set_message_type(protocol::FIFO);
      system.set_message_group(GroupName(number % options.message_groups));
    } else if (options.type == "lite") {
      system.set_message_type(protocol::LITE);
      system.set_lite_topic(GroupName(number % options.message_groups));
    } else if (options.type == "delay") {
      system.set_message_type(protocol::DELAY);
      system.mutable_delivery_timestamp()->set_seconds(absl::ToUnixSeconds(due));
    }
  }
  return {"/apache.rocketmq.v2.MessagingService/SendMessage", send.SerializeAsString()};
}

template <class Response>
absl::StatusOr<Response> AnswerOfFill(std::string_view bytes) {
  Response response;
  if (Parse(bytes, response) && response.status().code() == protocol::OK) return response;
  return absl::UnavailableError(absl::StrCat("the server has refused: ", response.status().message()));
}

// A receive gives a client of a broadcast group its progress.
absl::Status FillClients(const FillOptions& options) {
  const auto next = [&](int64_t job, int call, std::string_view answer) -> absl::StatusOr<std::optional<FillRequest>> {
    if (call == 0) {
      const auto receive = ReceiveRequest(TopicOfFill(options, job), options.topic, 1, {}, absl::Seconds(30));
      return FillRequest{"/apache.rocketmq.v2.MessagingService/ReceiveMessage", receive.SerializeAsString(),
                         NumberedClient(job)};
    }
    protocol::ReceiveMessageResponse last;
    const protocol::Code code = Parse(answer, last) && last.has_status() ? last.status().code() : protocol::OK;
    if (code == protocol::OK || code == protocol::MESSAGE_NOT_FOUND) return std::nullopt;
    return absl::UnavailableError(absl::StrCat("the server has refused: ", last.status().message()));
  };
  return RunFillJobs(options, options.clients, next);
}

absl::Status FillSubscriptions(const FillOptions& options) {
  const auto next = [&](int64_t job, int call, std::string_view answer) -> absl::StatusOr<std::optional<FillRequest>> {
    if (call == 0) {
      const int64_t first = job * options.subscriptions;
      const auto request =
          SubscribeRequest(TopicOfFill(options, job), options.topic, first, first + options.subscriptions);
      return FillRequest{kSyncLiteSubscription, request.SerializeAsString(), NumberedClient(job)};
    }
    FULMAR_RETURN_IF_ERROR(AnswerOfFill<protocol::SyncLiteSubscriptionResponse>(answer).status());
    return std::nullopt;
  };
  return RunFillJobs(options, options.clients, next);
}

absl::Status FillMessages(const FillOptions& options) {
  const absl::Time due = absl::Now() + options.due_in;
  const auto next = [&](int64_t job, int call, std::string_view answer) -> absl::StatusOr<std::optional<FillRequest>> {
    if (call == 0) return SendOfFill(options, job, due);
    if (call == 2) {
      FULMAR_RETURN_IF_ERROR(AnswerOfFill<protocol::EndTransactionResponse>(answer).status());
      return std::nullopt;
    }
    FULMAR_ASSIGN_OR_RETURN(const auto sent, AnswerOfFill<protocol::SendMessageResponse>(answer));
    if (!options.commit || sent.entries().empty()) return std::nullopt;
    protocol::EndTransactionRequest end;
    end.mutable_topic()->set_name(TopicOfFill(options, job));
    end.set_message_id(sent.entries(0).message_id());
    end.set_transaction_id(sent.entries(0).transaction_id());
    end.set_resolution(protocol::COMMIT);
    return FillRequest{"/apache.rocketmq.v2.MessagingService/EndTransaction", end.SerializeAsString()};
  };
  return RunFillJobs(options, options.messages / options.batch, next);
}

absl::Status RunFill(const FillOptions& options, Report& report) {
  if (options.messages % options.batch != 0 || (options.commit && options.batch != 1))
    return absl::InvalidArgumentError("--messages must be a multiple of --batch, which must be 1 with --commit");
  const absl::Time begin = absl::Now();
  FULMAR_RETURN_IF_ERROR(FillTopics(options));
  FULMAR_RETURN_IF_ERROR(FillGroups(options));
  FULMAR_RETURN_IF_ERROR(options.subscriptions > 0 ? FillSubscriptions(options) : FillClients(options));
  FULMAR_RETURN_IF_ERROR(FillMessages(options));
  report.Time("fill_ms", "time to fill", absl::Now() - begin);
  return absl::OkStatus();
}

}  // namespace

void AddFillCommand(CLI::App& app, Invocation& invocation) {
  auto options = std::make_shared<FillOptions>();
  CLI::App* command = app.add_subcommand("fill", "Make a server large: many topics, groups with progress, or messages");
  const auto add_count = [command](const char* name, auto& value, const char* help) {
    command->add_option(name, value, help)->check(CLI::Range(1, 1'000'000'000));
  };
  AddServerOptions(command, *options);
  command->add_option("--topic", options->topic, "A topic that exists, unless --topics is given")->required();
  add_count("--topics", options->topics, "Make so many topics, TOPIC-0 and so on, and use them in turn");
  add_count("--groups", options->groups, "Make so many groups, TOPIC-group-0 and so on, each with progress in a topic");
  add_count("--clients", options->clients, "So many clients of the group TOPIC receive once, for a broadcast group");
  add_count("--subscriptions", options->subscriptions, "Instead, each subscribes to so many channels of its own");
  add_count("--messages", options->messages, "Send so many messages");
  add_count("--keys", options->keys, "Give them so many different keys");
  add_count("--message-groups,--channels", options->message_groups, "With --type fifo or lite: use so many in turn");
  add_count("--batch", options->batch, "Messages in one SendMessage");
  add_count("--body-bytes", options->body_bytes, "Size of a body");
  add_count("--in-flight", options->in_flight, "Calls under way");
  command->add_option("--type", options->type, "What to send")
      ->check(CLI::IsMember({"normal", "fifo", "lite", "delay", "transaction"}))
      ->capture_default_str();
  AddDuration(command, "--due-in", options->due_in, "With --type delay: all are due at one instant, after this time");
  command->add_flag("--commit", options->commit, "With --type transaction: commit each, instead of leaving it open");
  command->callback(
      [options, &invocation] { invocation.run = [options](Report& report) { return RunFill(*options, report); }; });
}

}  // namespace fulmar::bench
