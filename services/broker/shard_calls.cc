// The calls of ShardImpl that announce clients, and those for streams, channels, dead letters and remedies.
#include <utility>
#include <vector>

#include "services/broker/settle/channel_lists.h"
#include "services/broker/shard_impl.h"
#include "services/common/threads/steps.h"

namespace fulmar::broker {

// ---- clients

void ShardImpl::ClientProduces(const ClientRef& client, std::vector<std::string> topics) {
  context_.Post([this, client, topics = std::move(topics)] {
    const uint64_t number = rules_.clients.Touch(client, context_.NowMs());
    for (const std::string& topic : topics) rules_.producers.Add(number, topic, Producers::Because::kNamedIt);
  });
}

void ShardImpl::TouchClient(const ClientRef& client, const std::string& group) {
  context_.Post([this, client, group] {
    const uint64_t number = rules_.clients.Touch(client, context_.NowMs());
    if (!group.empty()) rules_.clients.JoinGroup(number, group);
  });
}

void ShardImpl::ClientStream(const ClientRef& client, int delta) {
  context_.Post([this, client, delta] { rules_.clients.Stream(client, delta, context_.NowMs()); });
}

void ShardImpl::ClientTerminated(const ClientRef& client, const std::string& group) {
  context_.Post([this, client, group] { departures_.Terminated(client, group); });
}

void ShardImpl::Subscribe(ClientRef client, std::string group, std::vector<std::string> topics, DoneStatus done) {
  ProgressOf reader{group, topics.size() == 1 ? topics.front() : ""};
  calls_.WhenServed(std::move(reader),
                    [this, client = std::move(client), group = std::move(group), topics = std::move(topics),
                     done = std::move(done)](const absl::Status& ready, const ProgressOf&) mutable {
                      if (!ready.ok()) return std::move(done)(ready);
                      auto subscribe = [this, client, group, topics = std::move(topics),
                                        done = std::move(done)](const absl::StatusOr<Group*>& found) mutable {
                        if (!found.ok()) return std::move(done)(found.status());
                        SubscribeNext(std::move(client), std::move(group), std::move(topics), std::move(done));
                      };
                      rules_.definitions.WithGroup(group, client.may_create, std::move(subscribe));
                    });
}

void ShardImpl::SubscribeNext(ClientRef client, std::string group, std::vector<std::string> topics, DoneStatus done) {
  if (!phase_.ServesGroups()) return std::move(done)(phase_.WhyNot());
  // Kept before the client hears of it: from then on no message may pass it by.
  if (topics.empty()) return rules_.progress.WhenKept(std::move(done));
  const std::string topic = std::move(topics.back());
  topics.pop_back();
  auto enter = [this, client, group = std::move(group), topics = std::move(topics),
                done = std::move(done)](absl::StatusOr<Topic*> found) mutable {
    Group* const its_group = context_.state.FindGroup(group);
    if (found.ok() && its_group != nullptr && !its_group->deleting &&
        CheckReader((*found)->definition.name, group).ok()) {
      if (const auto entered = rules_.delivery.Enter(*its_group, **found, client); !entered.ok())
        return std::move(done)(entered.status());
    }
    // Not one inside the other: a client may name many.
    context_.Post([this, client = std::move(client), group = std::move(group), topics = std::move(topics),
                   done = std::move(done)]() mutable {
      SubscribeNext(std::move(client), std::move(group), std::move(topics), std::move(done));
    });
  };
  rules_.definitions.WithTopic(topic, client.may_create, std::move(enter));
}

void ShardImpl::ClientWillAsk(const ClientRef& client, std::string group, std::string topic, Filter filter) {
  context_.Post([this, client, group = std::move(group), topic = std::move(topic), filter = std::move(filter)] {
    const Topic* const found = phase_.ServesGroups() ? context_.state.FindTopic(topic) : nullptr;
    Subscription* const subscription =
        found == nullptr ? nullptr : rules_.consumers.Find(group, found->definition.topic_id);
    rules_.filters.Promised({group, topic, rules_.clients.Find(client)}, filter, subscription);
  });
}

void ShardImpl::ClientLooksFor(const ClientRef& client, const std::string& topic) {
  context_.Post([this, client, topic] {
    Topic* const found = phase_ == Phase::kServing ? context_.state.FindTopic(topic) : nullptr;
    if (found == nullptr || found->deleting) return;
    for (const std::string& name : rules_.clients.GroupsOf(rules_.clients.Find(client))) {
      Group* const group = context_.state.FindGroup(name);
      if (group == nullptr || group->deleting || group->definition.mode != index::ConsumeMode::kBroadcast) continue;
      rules_.delivery.Enter(*group, *found, client).IgnoreError();  // a receive will say it
    }
  });
}

// ---- streams (api/stream_calls.h)

void ShardImpl::Settle(SettleCommand command, Done<std::vector<BatchRange>> done) {
  calls_.WhenServed(std::move(command),
                    [this, done = std::move(done)](const absl::Status& ready, const SettleCommand& command) mutable {
                      if (!ready.ok()) return std::move(done)(ready);
                      rules_.clients.Heard(command.stream.client, context_.NowMs());
                      rules_.acknowledgements.Settle(command, std::move(done));
                    });
}

void ShardImpl::EndStream(StreamRef stream, StreamEnd how) {
  context_.Post([this, stream = std::move(stream), how] {
    if (phase_.ServesGroups() && stream.auto_renew) rules_.retry.StreamEnded(stream, how);
    rules_.filters.StreamEnded(stream);
    const uint64_t client = rules_.clients.Find(stream.client);
    if (how == StreamEnd::kClosed && client != 0 && !rules_.clients.Reachable(client)) departures_.Left({client});
  });
}

// ---- channels (api/channel_calls.h)

void ShardImpl::SubscribeChannels(SubscribeChannelsCommand command, DoneStatus done) {
  calls_.WhenServed(std::move(command), [this, done = std::move(done)](const absl::Status& ready,
                                                                       SubscribeChannelsCommand& served) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.channels.Subscribe(std::move(served), std::move(done));
  });
}

void ShardImpl::TellLostChannelsBy(TellLostChannels tell) {
  context_.Post([this, tell = std::move(tell)] { rules_.channels.TellLossesBy(tell); });
}

void ShardImpl::ListChannels(ListChannelsCommand command, Done<ChannelList> done) {
  const std::string topic = command.topic;
  WhenKnown(topic, /*group=*/"",
            [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
              if (!ready.ok()) return std::move(done)(ready);
              ListChannelsInSlices(context_, {rules_.consumers, rules_.clients, rules_.remedies}, std::move(command),
                                   std::move(done));
            });
}

// ---- dead letters (api/dead_letter_calls.h)

void ShardImpl::RetryDeadLetters(RetryLettersCommand command, Done<RetriedLetters> done) {
  calls_.When(Need::kServe,
              [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
                if (!ready.ok()) return std::move(done)(ready);
                rules_.dead_letter_retries.Retry(std::move(command), std::move(done));
              });
}

void ShardImpl::StoreRetries(std::string group, std::vector<std::string> copies, Done<size_t> done) {
  const uint64_t bytes = BytesOfCopies(copies);
  auto store = [this, group = std::move(group), copies = std::move(copies),
                done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.dead_letter_retries.StoreRetries(group, copies, std::move(done));
  };
  calls_.When(Need::kServe, std::move(store), bytes);
}

void ShardImpl::StoreRedrives(std::string topic, std::vector<std::string> copies, Done<size_t> done) {
  const uint64_t bytes = BytesOfCopies(copies);
  auto store = [this, topic = std::move(topic), copies = std::move(copies),
                done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.dead_letter_retries.StoreRedrives(topic, std::move(copies), std::move(done));
  };
  calls_.When(Need::kServe, std::move(store), bytes);
}

void ShardImpl::MarkRetried(LettersOf letters, std::vector<LetterPlace> places, DoneStatus done) {
  calls_.When(Need::kServe, [this, letters = std::move(letters), places = std::move(places),
                             done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.dead_letter_retries.Mark(letters, std::move(places), DeadLetterRetries::As::kSent, std::move(done));
  });
}

void ShardImpl::DismissLetters(LettersOf letters, std::vector<LetterPlace> places, DoneStatus done) {
  calls_.When(Need::kServe, [this, letters = std::move(letters), places = std::move(places),
                             done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.dead_letter_retries.Mark(letters, std::move(places), DeadLetterRetries::As::kDismissed, std::move(done));
  });
}

// ---- remedies (api/remedy_calls.h)

void ShardImpl::ListDeliveries(ListDeliveriesCommand command, Done<DeliveryList> done) {
  calls_.When(Need::kServe,
              [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
                if (!ready.ok()) return std::move(done)(ready);
                common::NameStep(common::Work::kReports);
                std::move(done)(rules_.remedies.List(command));
              });
}

void ShardImpl::SettleDeliveries(SettleDeliveriesCommand command, Done<int32_t> done) {
  calls_.When(Need::kServe,
              [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
                if (!ready.ok()) return std::move(done)(ready);
                rules_.remedies.Settle(command, std::move(done));
              });
}

void ShardImpl::ListHoldings(std::string group, Done<std::vector<Holding>> done) {
  calls_.When(Need::kServe,
              [this, group = std::move(group), done = std::move(done)](const absl::Status& ready) mutable {
                if (!ready.ok()) return std::move(done)(ready);
                rules_.remedies.ListHoldings(group, std::move(done));
              });
}

void ShardImpl::ForgetClient(std::string client_id, Done<bool> done) {
  calls_.When(Need::kServe,
              [this, id = std::move(client_id), done = std::move(done)](const absl::Status& ready) mutable {
                if (!ready.ok()) return std::move(done)(ready);
                const std::vector<uint64_t> numbers = rules_.clients.FindAll(id);
                rules_.remedies.TakeBackFrom(numbers);
                departures_.Left(numbers);
                std::move(done)(!numbers.empty());
              });
}

void ShardImpl::ResumeRetention(DoneStatus done) {
  calls_.When(Need::kLead, [this, done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.retention_pause.Resume(std::move(done));
  });
}

}  // namespace fulmar::broker
