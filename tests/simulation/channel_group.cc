#include "tests/simulation/channel_group.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/testing/channel_messages.h"
#include "tests/simulation/call.h"

namespace fulmar::simulation {
namespace {

broker::ClientRef ReaderOfChannels(int reader) { return {.client_id = absl::StrCat("agent-", reader)}; }

}  // namespace

void ChannelGroup::Start() {
  for (size_t channel = 0; channel < kChannels; ++channel) {
    Send(channel);
    Subscribe(channel);
  }
  Receive(0);
  Receive(1);
}

bool ChannelGroup::HasEverything() const {
  return std::ranges::all_of(channels_, [](const Channel& channel) { return channel.delivered >= channel.stored; });
}

void ChannelGroup::Try(std::function<void(broker::Shard&, index::Done<bool>)> run, absl::Duration pause,
                       std::function<void(bool)> then) {
  if (stopped_) return;
  Call<bool>(
      world_, executor_, alive_, id_, Target(), absl::Seconds(3),
      [run = std::move(run)](Machine& machine, index::Done<bool> answer) {
        run(static_cast<BrokerMachine&>(machine).shard(), std::move(answer));
      },
      [this, pause, then = std::move(then)](const absl::StatusOr<bool>& answer) {
        const bool has_succeeded = answer.value_or(false);
        if (!has_succeeded) FindLeader();
        Later(has_succeeded ? pause : absl::Milliseconds(200), [then, has_succeeded] { then(has_succeeded); });
      });
}

void ChannelGroup::Send(size_t channel) {
  if (is_settled_) return;
  const auto send = [channel, number = channels_[channel].stored + 1](broker::Shard& shard, index::Done<bool> answer) {
    broker::SendCommand command{.client = {.client_id = "speaker"}, .topic = kTopic, .type = broker::kLiteMessage};
    command.messages.push_back(broker::MessageOfChannel(absl::StrCat(channel), absl::StrCat(number)));
    shard.Send(std::move(command), [answer = std::move(answer)](const auto& sent) mutable {
      std::move(answer)(sent.ok() && sent->front().status.ok());
    });
  };
  Try(send, world_.pace * absl::Seconds(1), [this, channel](bool is_stored) {
    channels_[channel].stored += is_stored ? 1 : 0;
    Send(channel);
  });
}

void ChannelGroup::Subscribe(size_t channel) {
  const auto subscribe = [this, channel, reader = static_cast<int>(world_.random.Next() % 2)](
                             broker::Shard& shard, index::Done<bool> answer) {
    auto& claims = channels_[channel].claims;
    const std::pair claim(++last_claim_, reader);
    claims.insert(claim);
    shard.SubscribeChannels(
        {.client = ReaderOfChannels(reader), .topic = kTopic, .group = kGroup, .channels = {absl::StrCat(channel)}},
        [&claims, claim, answer = std::move(answer)](const absl::Status& status) mutable {
          if (status.ok()) claims.erase(claims.begin(), claims.lower_bound(claim));
          if (status.ok()) claims.insert(claim);  // It may have waited for its replica to lead.
          std::move(answer)(status.ok());
        });
  };
  Try(subscribe, absl::Seconds(20), [this, channel](bool /*has_succeeded*/) { Subscribe(channel); });
}

void ChannelGroup::Receive(int reader) {
  const auto receive = [this, reader](broker::Shard& shard, index::Done<bool> answer) {
    const broker::ReceiveCommand command{.client = ReaderOfChannels(reader),
                                         .topic = kTopic,
                                         .group = kGroup,
                                         .invisible_duration = absl::Seconds(2),
                                         .wait = absl::Seconds(2)};
    shard.Receive(command, [this, reader, answer = std::move(answer)](
                               const absl::StatusOr<std::vector<broker::Delivered>>& got) mutable {
      for (size_t i = 0; got.ok() && i < got->size(); ++i) OnDelivered(reader, (*got)[i]);
      std::move(answer)(got.ok() || absl::IsNotFound(got.status()));
    });
  };
  Try(receive, absl::Milliseconds(100), [this, reader](bool /*has_succeeded*/) { Receive(reader); });
}

void ChannelGroup::OnDelivered(int reader, const broker::Delivered& message) {
  const broker::MessageView view = broker::ParseMessageRecord(message.record.view()).value();
  const std::string name(broker::ChannelOf(view));
  Channel& channel = channels_[std::stoul(name)];
  const int64_t number = std::stoll(std::string(view.body));
  if (std::ranges::none_of(channel.claims, [reader](const auto& claim) { return claim.second == reader; }))
    world_.history.Problem(absl::StrCat("reader ", reader, " got a message of channel ", name, ", which it has lost"));
  if (number > channel.delivered + 1)
    world_.history.Problem(absl::StrCat("in channel ", name, ", message ", number, " came after ", channel.delivered));
  if (channel.by_offset.emplace(message.offset_for_client(), number).first->second != number)
    world_.history.Problem(absl::StrCat("channel ", name, " has two messages at offset ", message.offset_for_client()));
  channel.delivered = std::max(channel.delivered, number);
  if (world_.random.Next() % 20 == 0) return;
  const auto acknowledge = [reader, handle = message.receipt_handle](broker::Shard& shard, index::Done<bool> answer) {
    shard.Ack({ReaderOfChannels(reader), kTopic, kGroup, {{handle, ""}}},
              [answer = std::move(answer)](const auto& acked) mutable { std::move(answer)(acked.ok()); });
  };
  Later(absl::Milliseconds(300),
        [this, acknowledge] { Try(acknowledge, absl::Milliseconds(1), [](bool /*has_succeeded*/) {}); });
}

}  // namespace fulmar::simulation
