#include "tests/simulation/clients.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/state/message_record.h"
#include "services/broker/state/receipt_handle.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "tests/simulation/call.h"

namespace fulmar::simulation {
namespace {

constexpr absl::Duration kPatience = absl::Seconds(3);
constexpr int kInvalidTransactionId = 40008, kMessageNotFound = 40401;

broker::Shard& ShardOf(Machine& machine) { return static_cast<BrokerMachine&>(machine).shard(); }

bool IsElsewhere(Machine& machine) { return static_cast<BrokerMachine&>(machine).options.name == kSecondShard; }

// As the history tells the shards apart.
Term TermAt(Machine& machine, Term term) { return IsElsewhere(machine) ? Term{term.value + History::kTermsElsewhere} : term; }
std::string TopicAt(Machine& machine, std::string topic) { return IsElsewhere(machine) ? topic + History::kElsewhere : topic; }

Term TermOf(const broker::Delivered& delivered) {
  broker::HandleBytes scratch;
  return broker::ParseHandle(delivered.receipt_handle, scratch).value().term;
}

std::string BodyOf(const broker::Delivered& delivered) {
  return std::string(broker::ParseMessageRecord(delivered.record.view()).value().body);
}

}  // namespace

void Client::FindLeader() {
  Call<uint64_t>(
      world_, executor_, alive_, id_, registries_[world_.random.Next() % registries_.size()], kPatience,
      [this](Machine& machine, index::Done<uint64_t> answer) { std::move(answer)(AskFor(static_cast<RegistryMachine&>(machine))); },
      [this](const absl::StatusOr<uint64_t>& leader) {
        if (leader.value_or(0) != 0) target_ = *leader;
      });
}

void Producer::Start() {
  FindLeader();
  Later(absl::Milliseconds(300), [this] { SendNew(); });
}

void Consumer::Start() {
  FindLeader();
  Later(absl::Milliseconds(300), [this] { Receive(); });
}

void Producer::SendNew() {
  if (stopped_) return;
  // Only ordered messages are numbered for the checker.
  body_ = kind_ == Kind::kOrdered ? absl::StrCat("p", id_, ":", sent_, ":") : absl::StrCat("p", id_, "-", sent_);
  body_.append(world_.random.Next() % 600, 'x');
  ++sent_;
  // As exact as the protocol's edge passes it on.
  due_ = kind_ == Kind::kDelayed ? absl::FromUnixMillis(absl::ToUnixMillis(world_.clock.Now())) + Pause(world_.pace * kLongestDelay) : absl::InfinitePast();
  world_.history.Tried(body_, due_);
  SendAgain();
}

void Producer::SendAgain() {
  broker::MessageView view;
  view.type = static_cast<uint8_t>(kind_);
  const std::string message_id = absl::StrCat("id-", id_, "-", sent_);
  view.message_id = message_id;
  view.body = body_;
  const std::string tag(1, TagOf(body_));
  view.tag = tag;
  view.tag_hash = broker::TagHash(tag);
  if (kind_ == Kind::kOrdered) view.group_hash = broker::MessageGroupHash(absl::StrCat("p", id_));
  broker::SendCommand command;
  command.client.client_id = absl::StrCat("producer-", id_);
  command.topic = TopicOf(kind_);
  command.type = view.type;
  broker::NewMessage message{.record = broker::EncodeMessageRecord(view), .message_id = message_id};
  message.tag_hash = view.tag_hash;
  message.group_hash = view.group_hash;
  if (kind_ == Kind::kDelayed) message.delivery_ms = absl::ToUnixMillis(due_);
  if (kind_ == Kind::kPriority) message.priority = static_cast<int32_t>(world_.random.Next() % 10);
  using Outcomes = std::vector<broker::SendOutcome>;
  Call<Outcomes>(
      world_, executor_, alive_, id_, Target(), kPatience,
      [this, body = body_, topic = command.topic, client = command.client, type = command.type, message](Machine& machine, index::Done<Outcomes> answer) {
        broker::SendCommand again{.client = client, .topic = topic, .type = type, .messages = {}};
        again.messages.push_back(message);
        ShardOf(machine).Send(std::move(again), [this, body, topic = TopicAt(machine, topic), answer = std::move(answer)](absl::StatusOr<Outcomes> outcomes) mutable {
          if (outcomes.ok() && outcomes->front().status.ok() && kind_ != Kind::kTransaction) {
            world_.history.Stored(topic, body);
            if (kind_ != Kind::kDelayed) world_.history.StoredAt({topic, outcomes->front().queue, outcomes->front().offset}, body);
          }
          std::move(answer)(std::move(outcomes));
        });
      },
      [this](const absl::StatusOr<Outcomes>& outcomes) { OnAnswer(outcomes); });
}

void Producer::OnAnswer(const absl::StatusOr<std::vector<broker::SendOutcome>>& outcomes) {
  if (outcomes.ok() && outcomes->front().status.ok()) {
    if (kind_ == Kind::kTransaction)
      return EndTransaction(outcomes->front().transaction_id, world_.random.Next() % 4 == 0 ? broker::Resolution::kRollback : broker::Resolution::kCommit);
    body_.clear();
    // Slower where a message that nobody acknowledges holds up the others: retention does not wait for who is behind.
    return Later(world_.pace * absl::Milliseconds(kind_ == Kind::kOrdered ? 600 : 150), [this] { SendNew(); });
  }
  FindLeader();
  Later(absl::Milliseconds(100), [this] { SendAgain(); });
}

void Producer::EndTransaction(const std::string& id, broker::Resolution resolution) {
  const broker::EndTransactionCommand command{
      .client = {.client_id = absl::StrCat("producer-", id_)}, .topic = TopicOf(kind_), .transaction_id = id, .resolution = resolution};
  Call<bool>(
      world_, executor_, alive_, id_, Target(), kPatience,
      [this, command, body = body_](Machine& machine, index::Done<bool> answer) {
        ShardOf(machine).EndTransaction(command, [this, command, body, answer = std::move(answer)](const absl::Status& ended) mutable {
          if (V2CodeOf(ended) == kInvalidTransactionId) world_.history.Problem(absl::StrCat("the end of ", body.substr(0, 12), " was refused: ", ended.ToString()));
          if (!ended.ok()) return std::move(answer)(ended);
          if (command.resolution == broker::Resolution::kCommit) {
            world_.history.Stored(command.topic, body);
          } else {
            world_.history.RolledBack(body);
          }
          std::move(answer)(true);
        });
      },
      [this, id, resolution](const absl::StatusOr<bool>& ended) {
        if (!ended.ok()) {
          FindLeader();
          return Later(absl::Milliseconds(100), [this, id, resolution] { EndTransaction(id, resolution); });
        }
        body_.clear();
        if (world_.random.Next() % 4 == 0) TryOtherEnd(id, resolution == broker::Resolution::kCommit ? broker::Resolution::kRollback : broker::Resolution::kCommit);
        Later(world_.pace * absl::Milliseconds(150), [this] { SendNew(); });
      });
}

void Producer::TryOtherEnd(const std::string& id, broker::Resolution resolution) {
  const broker::EndTransactionCommand command{
      .client = {.client_id = absl::StrCat("producer-", id_)}, .topic = TopicOf(kind_), .transaction_id = id, .resolution = resolution};
  Call<bool>(
      world_, executor_, alive_, id_, Target(), kPatience,
      [this, command](Machine& machine, index::Done<bool> answer) {
        ShardOf(machine).EndTransaction(command, [this, command, answer = std::move(answer)](const absl::Status& ended) mutable {
          if (ended.ok()) world_.history.Problem(absl::StrCat("transaction ", command.transaction_id, " ended twice, in different ways"));
          std::move(answer)(ended.ok());
        });
      },
      [](const absl::StatusOr<bool>&) {});
}

void Consumer::Receive() {
  if (stopped_) return;
  if (tags_.empty()) return Later(absl::Seconds(1), [this] { Receive(); });
  broker::ReceiveCommand command;
  command.client.client_id = absl::StrCat("consumer-", id_);
  command.topic = topic_;
  command.group = group_;
  command.filter = broker::Filter::Parse(broker::FilterKind::kTag, tags_).value();
  command.max_messages = static_cast<int32_t>(1 + world_.random.Next() % 16);
  command.invisible_duration = absl::Milliseconds(500 + world_.random.Next() % 2000);
  command.wait = absl::Milliseconds(world_.random.Next() % 2000);
  using Messages = std::vector<broker::Delivered>;
  // Some ask elsewhere, as clients with an old route do: a leader of the past must not answer them.
  const bool astray = world_.random.Next() % 8 == 0;
  Call<Messages>(
      world_, executor_, alive_, id_, astray ? replicas_[world_.random.Next() % replicas_.size()] : Target(), kPatience,
      [this, command, tags = tags_](Machine& machine, index::Done<Messages> answer) {
        ShardOf(machine).Receive(command, [this, &machine, tags, topic = TopicAt(machine, topic_), answer = std::move(answer)](absl::StatusOr<Messages> messages) mutable {
          if (messages.ok() || V2CodeOf(messages.status()) == kMessageNotFound) NoteAsked(machine, tags);
          if (messages.ok()) {
            std::vector<History::Delivery> deliveries;
            for (const broker::Delivered& delivered : *messages) {
              deliveries.push_back({{topic, delivered.queue, delivered.offset}, BodyOf(delivered), delivered.receipt_handle, delivered.invisible_duration});
              if (tags != "*" && tags.find(TagOf(deliveries.back().body)) == std::string::npos) world_.history.Problem(absl::StrCat("a consumer that wants ", tags, " got a message with tag ", std::string(1, TagOf(deliveries.back().body))));
            }
            world_.history.Delivered(group_, deliveries, TermAt(machine, TermOf(messages->front())), world_.clock.Steady(), world_.LatestWall());
          }
          std::move(answer)(std::move(messages));
        });
      },
      [this, astray](const absl::StatusOr<Messages>& messages) {
        if (messages.ok()) {
          for (const broker::Delivered& delivered : *messages)
            if (world_.random.Next() % 20 != 0) Later(absl::Milliseconds(300), [this, delivered] { Acknowledge(delivered); });
        } else if (!astray && !absl::IsNotFound(messages.status())) {
          FindLeader();
        }
        Later(absl::IsNotFound(messages.status()) ? world_.pace * absl::Milliseconds(100) : absl::Milliseconds(100), [this] { Receive(); });
      });
}

void Consumer::NoteAsked(Machine& machine, const std::string& tags) {
  if (tags == "*" || !static_cast<BrokerMachine&>(machine).HoldsLease()) return;
  for (const char tag : kTags)
    if (tags.find(tag) != std::string::npos) world_.history.Asked(group_, TopicAt(machine, topic_), tag);
}

void Consumer::Acknowledge(const broker::Delivered& delivered) {
  using Statuses = std::vector<absl::Status>;
  Call<Statuses>(
      world_, executor_, alive_, id_, Target(), kPatience,
      [this, delivered](Machine& machine, index::Done<Statuses> answer) {
        broker::Shard& shard = ShardOf(machine);
        // Which term's leader takes it: the one before and after it.
        shard.Replicas([this, &machine, &shard, delivered, answer = std::move(answer)](const absl::StatusOr<log::ReplicaGroup>& replicas) mutable {
          const History::Place place{TopicAt(machine, topic_), delivered.queue, delivered.offset};
          world_.history.AcknowledgementCame(group_, place);
          if (replicas.ok()) world_.history.NoteIfLate(group_, place, delivered.receipt_handle, TermAt(machine, replicas->term));
          broker::AckCommand command{.client = {.client_id = absl::StrCat("consumer-", id_)}, .topic = topic_, .group = group_, .entries = {{delivered.receipt_handle, ""}}};
          shard.Ack(std::move(command), [this, &machine, &shard, place, handle = delivered.receipt_handle, term = replicas->term, came = world_.clock.Steady(), answer = std::move(answer)](absl::StatusOr<Statuses> statuses) mutable {
            if (statuses.ok() && statuses->front().ok()) {
              shard.Replicas([this, &machine, place, handle, term, came, at = world_.clock.Steady()](const absl::StatusOr<log::ReplicaGroup>& after) {
                if (after->term == term) world_.history.Acknowledged(group_, place, handle, TermAt(machine, term), came, at);
              });
            }
            std::move(answer)(std::move(statuses));
          });
        });
      },
      [](const absl::StatusOr<Statuses>&) {});
}

}  // namespace fulmar::simulation
