// The C++ client behind the agents' protocol of tests/interop/README.md. Beyond that, it knows:
//
//   start      several endpoints with commas, `namespace`, `tls` {ca, certificate, key, skip_verify},
//              `streams`, `ask_again_ms`, `client_id`, `provided` (the credentials can change);
//              a producer: `balancer`, `weights`, `timeout_ms`, `avoid_ms`, `failover_ms`, `compress`;
//              push: `ledger_lease_ms`,
//              `close_in_listener` (with `hold`), `checks_held`, `prefetch`; the kind `pull`
//   send       `ttl_ms`, `message_id`, `channel`
//   send_all   `messages` asynchronously, `window` at a time; answers with `results`
//   dead_letter, queues, assign, poll, seek, offsets, commit
//   credentials, subscribe, unsubscribe, pause, resume, status, and `work`, which sets the time of a listener call
//   add_channels (`start`: kind and number), remove_channels, lost_channels, pause_channel; a listener pauses for a
//              message's property `pause_ms` until `release`
#include <fulmar/client.h>

#include <atomic>
#include <condition_variable>
#include <cstdlib>
#include <deque>
#include <fstream>
#include <iostream>
#include <mutex>
#include <nlohmann/json.hpp>
#include <thread>

#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "fulmar/version.h"

namespace fulmar::client {
namespace {

using Json = nlohmann::json;
using Texts = std::vector<std::string>;
using TextMap = std::map<std::string, std::string>;

void Say(const Json& value) {
  static std::mutex mutex;
  const std::string line = value.dump();
  const std::lock_guard lock(mutex);
  std::cout << line << std::endl;
}

std::string Text(const Json& request, const char* key) { return request.value(key, ""); }
Duration Millis(const Json& request, const char* key, Duration otherwise = {}) {
  return Duration(request.value(key, otherwise.count()));
}

Json Describe(const ReceivedMessage& message) {
  const std::chrono::duration<double, std::milli> now = std::chrono::system_clock::now().time_since_epoch();
  Json out = {{"message_id", message.id},
              {"topic", message.topic},
              {"body", absl::Base64Escape(message.body)},
              {"keys", message.keys},
              {"properties", message.properties},
              {"attempt", message.attempt},
              {"offset", message.offset},
              {"dead_letter_of", message.dead_letter_of},
              {"at_ms", now.count()}};
  if (!message.tag.empty()) out["tag"] = message.tag;
  if (!message.message_group.empty()) out["message_group"] = message.message_group;
  if (!message.channel.empty()) out["channel"] = message.channel;
  if (message.ttl) out["ttl_ms"] = message.ttl->count();
  return out;
}

Json Describe(const Result<SendReceipt>& sent) {
  if (!sent.ok()) return {{"error", sent.status().message()}};
  return {{"message_id", sent->message_id},
          {"recall_handle", sent->recall_handle},
          {"shard", sent->shard},
          {"offset", sent->offset},
          {"dropped", sent->dropped}};
}

Message MessageOf(const Json& request) {
  Message message{.topic = Text(request, "topic"),
                  .tag = Text(request, "tag"),
                  .keys = request.value("keys", Texts()),
                  .properties = request.value("properties", TextMap()),
                  .message_group = Text(request, "message_group"),
                  .id = Text(request, "message_id"),
                  .channel = Text(request, "channel")};
  absl::Base64Unescape(Text(request, "body"), &message.body);
  if (request.contains("deliver_at_ms")) message.deliver_at = Time(Millis(request, "deliver_at_ms"));
  if (request.contains("priority")) message.priority = request.value("priority", 0);
  if (request.contains("ttl_ms")) message.ttl = Millis(request, "ttl_ms");
  return message;
}

ConnectionOptions ConnectionOf(const Json& start) {
  ConnectionOptions connection{.endpoints = absl::StrSplit(Text(start, "endpoint"), absl::ByAnyChar(",;")),
                               .credentials = {Text(start, "access_key"), Text(start, "secret")},
                               .resource_namespace = Text(start, "namespace"),
                               .client_id = Text(start, "client_id"),
                               .request_timeout = Millis(start, "request_timeout_ms")};
  if (const auto tls = start.find("tls"); tls != start.end())
    connection.tls = {Text(*tls, "ca"), Text(*tls, "certificate"), Text(*tls, "key"), tls->value("skip_verify", false)};
  connection.streams = {start.value("streams", true), Millis(start, "ask_again_ms", StreamOptions().ask_again_after)};
  return connection;
}

std::vector<Subscription> SubscriptionsOf(const Json& start) {
  std::vector<Subscription> subscriptions;
  for (const auto& [topic, text] : start.value("subscriptions", TextMap()))
    subscriptions.push_back({topic, start.value("sql", false) ? Filter::Sql(text) : Filter::Tags(text)});
  return subscriptions;
}

Balancer BalancerOf(const Json& start) {
  const std::map<std::string, Balancer> all = {
      {"round robin", RoundRobin()},
      {"weighted random", WeightedRandom(start.value("weights", std::map<std::string, unsigned>()))},
      {"least active", LeastActive()},
      {"shortest response", ShortestResponse()},
      {"consistent hash", ConsistentHash()}};
  return all.at(start.value("balancer", "round robin"));
}

Queue QueueOf(const Json& pair) { return {pair.at(0).get<std::string>(), pair.at(1).get<int>()}; }

// One producer or consumer. Errors are exceptions.
class Client {
 public:
  explicit Client(const Json& start) : start_(start) {
    const std::string kind = Text(start, "kind"), group = Text(start, "group");
    const std::vector<Subscription> topics = SubscriptionsOf(start);
    const OnLostChannel lost = [this](const std::string& topic, const std::string& channel) {
      Change([&] { lost_.push_back(topic + "/" + channel); });
    };
    if (kind == "producer") StartProducer();
    if (kind == "push") StartPush({.group = group, .subscriptions = topics, .on_lost_channel = lost});
    if (kind == "simple") simple_ = *SimpleConsumer::Create(Connection(), {group, topics, lost});
    if (kind == "pull") pull_ = *PullConsumer::Create(Connection(), {topics.at(0).topic, topics[0].filter, group});
  }

  Json Execute(const std::string& op, const Json& request) {
    if (op == "release" || op == "stop") {
      Change([this] { released_ = true; });
      if (op == "stop") Stop();
      return {};
    }
    if (op == "credentials") {
      Change([&] { credentials_ = {Text(request, "access_key"), Text(request, "secret")}; });
      return {};
    }
    if (op == "lost_channels") {
      const std::lock_guard lock(mutex_);
      return {{"channels", lost_}};
    }
    if (op == "subscribe" || op == "unsubscribe" || op.ends_with("_channels")) {
      (push_ ? Resubscribe(*push_, op, request) : Resubscribe(simple_.value(), op, request)).ThrowIfError();
      return {};
    }
    if (push_) return Steer(op, request);
    return producer_ ? Produce(op, request) : simple_ ? Consume(op, request) : Pull(op, request);
  }

 private:
  ConnectionOptions Connection() {
    ConnectionOptions connection = ConnectionOf(start_);
    if (start_.contains("token_file")) {
      connection.credentials_provider = [file = Text(start_, "token_file")] {
        Credentials credentials;
        std::ifstream(file) >> credentials.token;
        return credentials;
      };
    }
    if (!start_.value("provided", false)) return connection;
    credentials_ = std::exchange(connection.credentials, {});
    connection.credentials_provider = [this] {
      const std::lock_guard lock(mutex_);
      return credentials_;
    };
    return connection;
  }

  static Status Resubscribe(auto& consumer, const std::string& op, const Json& request) {
    const Texts channels = request.value("channels", Texts());
    const auto [kind, number] = request.value("start", std::pair<ChannelStart::Kind, int64_t>());
    if (op == "add_channels") return consumer.SubscribeChannels(Text(request, "topic"), channels, {kind, number});
    if (op == "remove_channels") return consumer.UnsubscribeChannels(Text(request, "topic"), channels);
    return op == "subscribe" ? consumer.Subscribe(SubscriptionsOf(request).at(0))
                             : consumer.Unsubscribe(Text(request, "topic"));
  }

  Json Steer(const std::string& op, const Json& request) {
    if (op == "pause") push_->Pause().ThrowIfError();
    if (op == "resume") push_->Resume().ThrowIfError();
    if (op == "work") work_ = Millis(request, "ms");
    const Statistics now = push_->statistics();
    return {{"status", push_->status().message()}, {"pending", now.pending}, {"dropped", now.dropped}};
  }

  void StartProducer() {
    ProducerOptions options{.topics = start_.value("topics", Texts()), .balancer = BalancerOf(start_)};
    options.timeout = Millis(start_, "timeout_ms", options.timeout);
    options.retry.avoid_for = Millis(start_, "avoid_ms", options.retry.avoid_for);
    options.retry.failover_after = Millis(start_, "failover_ms", options.retry.failover_after);
    if (start_.contains("checker")) options.checker = [this](const ReceivedMessage& half) { return Check(half); };
    if (start_.value("compress", false)) options.compression.emplace();
    producer_ = *Producer::Create(Connection(), options);
  }

  void StartPush(PushConsumerOptions options) {
    options.threads = start_.value("threads", 20);  // as the official clients have
    options.prefetch.max_messages = start_.value("prefetch", options.prefetch.max_messages);
    if (start_.contains("ledger_lease_ms"))
      options.ledger = {[](const ReceivedMessage& one) { return one.keys.at(0); }, Millis(start_, "ledger_lease_ms")};
    push_ = *PushConsumer::Create(Connection(), options, [this](const auto& one) { return Listen(one); });
  }

  void Stop() {
    if (producer_) producer_->Close();
    if (push_) push_->Close();
    if (simple_) simple_->Close();
    if (pull_) pull_->Close();
  }

  void Change(const std::function<void()>& change) {
    const std::lock_guard lock(mutex_);
    change();
    changed_.notify_all();
  }

  void WaitUntil(const std::function<bool()>& holds) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, holds);
  }

  void Report(const ReceivedMessage& message, bool fails) {
    Say({{"event", "delivery"}, {"client", start_["client"]}, {"fails", fails}, {"message", Describe(message)}});
  }

  Outcome Listen(const ReceivedMessage& message) {
    const bool fails = message.attempt <= start_.value("fail_attempts", 0) ||
                       (!message.tag.empty() && message.tag == Text(start_, "fail_tag"));
    Report(message, fails);
    if (!message.tag.empty() && message.tag == Text(start_, "exit_tag")) std::_Exit(1);
    std::this_thread::sleep_for(work_.load());
    if (start_.value("hold", false)) WaitUntil([this] { return released_.load(); });
    if (start_.value("checks_held", false) && !PushConsumer::CheckHeld(message).ok()) return Outcome::kRetry;
    if (start_.value("close_in_listener", false)) push_->Close(Duration(0));
    if (message.properties.contains("pause_ms") && !released_)
      return PushConsumer::PauseChannel(message, Duration(std::stoi(message.properties.at("pause_ms"))));
    return fails ? Outcome::kRetry : Outcome::kAck;
  }

  Resolution Check(const ReceivedMessage& half) {
    Report(half, false);
    const Texts answers = start_.value("checker", Texts());
    const std::string& answer = answers.at(std::min(checks_[half.id]++, answers.size() - 1));
    return answer == "commit"     ? Resolution::kCommit
           : answer == "rollback" ? Resolution::kRollback
                                  : Resolution::kUnknown;
  }

  Json Produce(const std::string& op, const Json& request) {
    if (op == "send_all") return {{"results", SendAll(request["messages"], request["window"])}};
    if (op == "recall")
      return {{"message_id", *producer_->Recall(Text(request, "topic"), Text(request, "recall_handle"))}};
    if (op == "end") {
      SendReceipt half;
      Change([&] { half = halves_.at(Text(request, "transaction")); });
      (request.value("commit", false) ? producer_->Commit(half) : producer_->Rollback(half)).ThrowIfError();
      return {};
    }
    if (!request.value("half", false)) return Describe(*producer_->Send(MessageOf(request)));
    const SendReceipt half = *producer_->Prepare(MessageOf(request));
    Change([&] { halves_[half.transaction_id] = half; });
    return {{"message_id", half.message_id}, {"transaction", half.transaction_id}};
  }

  Json SendAll(const Json& messages, size_t window) {
    std::vector<Json> results(messages.size());
    size_t answered = 0;
    for (size_t i = 0; i < messages.size(); ++i) {
      WaitUntil([&] { return i - answered < window; });
      producer_->SendAsync(MessageOf(messages[i]), [&, i](const Result<SendReceipt>& sent) {
        results[i] = results[i].is_null() ? Describe(sent) : Json{{"error", "it was answered twice"}};
        Change([&] { ++answered; });
      });
    }
    producer_->Flush();
    return results;
  }

  Json Consume(const std::string& op, const Json& request) {
    const Duration invisible = Millis(request, "invisible_ms");
    if (op == "receive")
      return {{"messages", Keep(*simple_->Receive({request["max"], Millis(start_, "await_ms"), invisible}))}};
    ReceivedMessage* message = nullptr;
    Change([&] { message = &received_.at(request["handle"].get<size_t>() - 1); });
    if (op == "ack") simple_->Ack(*message).ThrowIfError();
    if (op == "change_invisible") simple_->ChangeInvisible(*message, invisible).ThrowIfError();
    if (op == "pause_channel") simple_->PauseChannel(*message, invisible).ThrowIfError();
    if (op == "dead_letter") simple_->DeadLetter(*message).ThrowIfError();
    return {};
  }

  Json Pull(const std::string& op, const Json& request) {
    PullConsumer& pull = pull_.value();
    Json out;
    if (op == "queues")
      for (const Queue& queue : *pull.Queues()) out["queues"].push_back(Json::array({queue.shard, queue.id}));
    if (op == "poll") out["messages"] = Keep(pull.Poll(Millis(request, "wait_ms"))->messages);
    if (op == "commit") pull.Commit().ThrowIfError();
    if (!request.contains("queue")) return out;
    const Queue queue = QueueOf(request["queue"]);
    if (op == "assign") pull.Assign({queue}).ThrowIfError();
    if (op == "seek") pull.Seek(queue, request["offset"]).ThrowIfError();
    if (op == "offsets") out["offsets"] = {*pull.FirstOffset(queue), *pull.EndOffset(queue)};
    return out;
  }

  Json Keep(const std::vector<ReceivedMessage>& messages) {
    Json out = Json::array();
    const std::lock_guard lock(mutex_);
    for (const ReceivedMessage& message : messages) {
      out.push_back(Describe(received_.emplace_back(message)));
      out.back()["handle"] = received_.size();
    }
    return out;
  }

  const Json start_;
  std::map<std::string, size_t> checks_;  // of the checker's thread
  std::mutex mutex_;
  std::condition_variable changed_;
  std::atomic<bool> released_ = false;
  Texts lost_;
  Credentials credentials_;
  std::atomic<Duration> work_{std::chrono::milliseconds(start_.value("work_ms", 0))};
  std::map<std::string, SendReceipt> halves_;
  std::deque<ReceivedMessage> received_;
  std::optional<Producer> producer_;
  std::optional<PushConsumer> push_;
  std::optional<SimpleConsumer> simple_;
  std::optional<PullConsumer> pull_;
};

Json Execute(const Json& request) {
  static std::mutex mutex;
  static std::map<std::string, std::shared_ptr<Client>> clients;
  const std::string op = Text(request, "op"), name = Text(request, "client");
  std::shared_ptr<Client> client = op == "start" ? std::make_shared<Client>(request) : nullptr;
  {
    const std::lock_guard lock(mutex);
    if (client != nullptr) clients[name] = client;
    client = clients.at(name);
    if (op == "stop") clients.erase(name);
  }
  return op == "start" ? Json() : client->Execute(op, request);
}

void Answer(const Json& request) {
  Json answer;
  try {
    answer = Execute(request);
  } catch (const std::exception& error) {
    answer["error"] = error.what();
  }
  answer["ok"] = !answer.contains("error");
  answer["id"] = request["id"];
  Say(answer);
}

}  // namespace
}  // namespace fulmar::client

int main() {
  using namespace fulmar::client;
  std::ios::sync_with_stdio(false);
  std::cin.tie(nullptr);
  Say({{"event", "hello"}, {"language", "cpp"}, {"client_version", fulmar::Version()}, {"tls", false}});
  for (std::string line; std::getline(std::cin, line);) {
    const Json request = Json::parse(line);
    if (request["op"] == "exit") break;
    std::thread(Answer, request).detach();
  }
  std::_Exit(0);
}
