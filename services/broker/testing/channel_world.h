#ifndef FULMAR_BROKER_TESTING_CHANNEL_WORLD_H_
#define FULMAR_BROKER_TESTING_CHANNEL_WORLD_H_

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/testing/channel_messages.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/log/backup/log_copy.h"
#include "services/log/testing/plain_copy.h"

namespace fulmar::broker {

// A shard with the lite topic "chat" and the group "g". A message's channel is what stands before the '-' of its body.
struct ChannelWorld : ShardWorld {
  using Action = SubscribeChannelsCommand::Action;
  using Names = std::vector<std::string>;

  explicit ChannelWorld(uint64_t seed) : ShardWorld(seed) {
    options.log.tick_interval = absl::Minutes(10);  // A single voter needs no ticks.
    options.log.segment_bytes = 256 << 10;
    definitions.SetVersion(1000);
    topic() = {.name = "chat", .topic_id = 900, .version = 900, .type = index::TopicType::kLite, .queues = 2};
    topic().numbers_channels = true;
    group() = {.name = "g", .version = 1, .retry = {.max_attempts = 1000, .delays = {absl::Seconds(1)}}};
  }
  index::TopicDefinition& topic() { return definitions.topics["chat"]; }
  index::GroupDefinition& group() { return definitions.groups["g"]; }

  void Begin() {
    Start();
    shard->TellLostChannelsBy([this](const LostChannels& lost) {
      for (const std::string& channel : lost.channels) told.push_back(absl::StrCat(lost.client_id, " lost ", channel));
    });
    Pass(absl::Milliseconds(10));
  }
  void Crash() {
    LosePower();
    Begin();
  }
  absl::Status BackUp() { return log::CopyLog(files, options.log.dir, absl::StrCat("/backup-", ++backups)).status(); }
  // From the last backup.
  absl::Status Restore() {
    Stop();
    options.log.dir = absl::StrCat("/restored-", backups);
    kv = std::make_unique<index::MemKv>();
    FULMAR_RETURN_IF_ERROR(log::RestoreLog(files, absl::StrCat("/backup-", backups), options.log.dir, 1).status());
    Begin();
    return absl::OkStatus();
  }
  // The clients in `alive` go on beating meanwhile.
  void Pass(absl::Duration time) {
    for (; time > absl::ZeroDuration(); time -= absl::Seconds(10)) {
      for (const std::string& client : alive) shard->TouchClient({.client_id = client}, "g");
      scheduler.RunFor(std::min(time, absl::Seconds(10)));
    }
  }
  void SetMode(index::ChannelMode mode) {
    index::GroupDefinition changed = group();
    changed.channels = mode;
    definitions.UpdateGroup(changed, [](const auto&) {});
    Pass(absl::Seconds(1));
  }

  absl::StatusOr<std::vector<SendOutcome>> Post(const Names& bodies, const std::string& to = "chat") {
    SendCommand command{.client = {.client_id = "producer"}, .topic = to, .type = kLiteMessage};
    for (const std::string& body : bodies)
      command.messages.push_back(MessageOfChannel(body.substr(0, body.find('-')), body));
    return Ask<std::vector<SendOutcome>>([&](auto done) { shard->Send(std::move(command), done); });
  }
  absl::Status Sync(const std::string& client, Action action, const Names& channels, ChannelStart start = {}) {
    return Do([&](auto done) {
      shard->SubscribeChannels({{.client_id = client}, "chat", "g", action, channels, start}, done);
    });
  }
  absl::Status Add(const std::string& client, const Names& channels, ChannelStart start = {}) {
    return Sync(client, Action::kAdd, channels, start);
  }
  std::vector<Delivered> Get(const std::string& client, ReceiveCommand command = {}) {
    command.client.client_id = client;
    command.wait = absl::Milliseconds(5);
    return Receive("chat", "g", command).value_or(std::vector<Delivered>());
  }
  std::vector<Delivered> Push(const std::string& client) {
    return Get(client, {.auto_renew = true, .attempt_id = absl::StrCat(++receives)});
  }
  absl::Status Finish(const Delivered& message, const std::string& client = "x") {
    const auto acked = Ask<std::vector<absl::Status>>([&](auto done) {
      shard->Ack({{.client_id = client}, "chat", "g", {{message.receipt_handle, ""}}}, done);
    });
    return acked.ok() ? acked->front() : acked.status();
  }
  absl::StatusOr<std::string> Postpone(const std::string& client, const Delivered& message, absl::Duration time,
                                       bool pauses = false) {
    const ChangeInvisibleCommand command{.client = {.client_id = client},
                                         .topic = "chat",
                                         .group = "g",
                                         .receipt_handle = message.receipt_handle,
                                         .invisible_duration = time,
                                         .pauses = pauses};
    return Ask<std::string>([&](auto done) { shard->ChangeInvisible(command, done); });
  }
  // As the edge reports the failure of a lite push consumer.
  absl::Status ReportFailure(const std::string& client, const Delivered& message) {
    const ChangeInvisibleCommand command{.client = {.client_id = client},
                                         .topic = "chat",
                                         .group = "g",
                                         .receipt_handle = message.receipt_handle,
                                         .has_failed = true};
    return Ask<std::string>([&](auto done) { shard->ChangeInvisible(command, done); }).status();
  }
  absl::Status Bury(const std::string& client, const Delivered& message) {
    return Do([&](auto done) {
      shard->ForwardToDeadLetter({{.client_id = client}, "chat", "g", message.receipt_handle}, done);
    });
  }
  // All that the client can get now, acknowledged.
  Names Read(const std::string& client) {
    Names bodies;
    for (std::vector<Delivered> got = Get(client); !got.empty(); got = Get(client)) {
      for (const Delivered& message : got) bodies.push_back(Finish(message, client).ok() ? Body(message) : "refused");
    }
    return bodies;
  }
  absl::Status Reset(OffsetPolicy policy) {
    return Do([&](auto done) { shard->ResetGroupOffset("g", "chat", {.policy = policy}, done); });
  }
  index::Balance Balance() {
    Pass(absl::Milliseconds(1200));  // Channels close once their rows are written.
    index::Balance sum;
    const GroupState state = Group("g").value();
    for (const GroupQueueState& queue : state.queues) sum += queue.balance;
    return sum;
  }
  ChannelList List(ListChannelsCommand command) {
    command.topic = "chat";
    return Ask<ChannelList>([&](auto done) { shard->ListChannels(command, done); }).value();
  }
  // Closes some segments of the log.
  void FillLog() {
    for (int i = 0; i < 6; ++i) Send("filler", {std::string(100 << 10, 'x')}).IgnoreError();
  }

  common::LogCapture quiet;
  Names alive = {"x", "y", "z"}, told;
  int receives = 0, backups = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TESTING_CHANNEL_WORLD_H_
