#include "tests/simulation/group_member.h"

#include "absl/strings/str_cat.h"
#include "services/broker/state/batch_handle.h"

namespace fulmar::simulation {
namespace {

using index::Outcome;

constexpr int32_t kQueues = 2;

}  // namespace

broker::ClientRef Member::client() const { return {.client_id = absl::StrCat("member-", number_)}; }

broker::StreamRef Member::StreamOf(const std::string& topic) const {
  return {.client = client(), .topic = topic, .group = group_, .id = streams_.at(topic), .auto_renew = true};
}

std::string Member::ExpressionOf(const std::string& topic) const {
  const Wish& wish = wishes_.at(topic);
  std::string expression;
  for (const char tag : wish.tags) {
    if (!expression.empty()) expression += wish.is_sql ? " OR " : " || ";
    expression += wish.is_sql ? absl::StrCat("TAGS = '", std::string(1, tag), "'") : std::string(1, tag);
  }
  return expression;
}

broker::Filter Member::FilterOf(const std::string& topic) const {
  const auto kind = wishes_.at(topic).is_sql ? broker::FilterKind::kSql : broker::FilterKind::kTag;
  return broker::Filter::Parse(kind, ExpressionOf(topic)).value();
}

void Member::Want(const std::string& topic, Wish wish) {
  EndStream(topic, broker::StreamEnd::kEnded);
  wishes_[topic] = std::move(wish);
  if (kind_ == Kind::kStream) streams_[topic] = (number_ << 16) + ++opened_streams_;
  Heartbeat();
}

void Member::EndStream(const std::string& topic, broker::StreamEnd how) {
  if (!streams_.contains(topic)) return;
  for (size_t shard = 0; shard < cluster_.size(); ++shard) cluster_.shard(shard).EndStream(StreamOf(topic), how);
}

void Member::Heartbeat() {
  broker::GroupMember classic{.client = client(), .group = group_, .connection = number_, .topics = {}};
  classic.may_filter_in_pulls = hides_filter;
  for (const auto& [topic, wish] : wishes_)
    classic.topics.push_back({topic, hides_filter ? "*" : ExpressionOf(topic), wish.is_sql && !hides_filter});
  for (size_t shard = 0; shard < cluster_.size(); ++shard) {
    if (kind_ == Kind::kClassic) cluster_.shard(shard).Join(classic);
    if (kind_ != Kind::kClassic) cluster_.shard(shard).TouchClient(client(), group_);
  }
}

void Member::Vanish() {
  for (const auto& [topic, id] : streams_) EndStream(topic, broker::StreamEnd::kBroken);
}

void Member::SayGoodbye() {
  for (const auto& [topic, id] : streams_) EndStream(topic, broker::StreamEnd::kClosed);
  for (size_t shard = 0; shard < cluster_.size(); ++shard) {
    if (kind_ == Kind::kClassic) cluster_.shard(shard).Leave(number_, group_, /*said_so=*/true);
    cluster_.shard(shard).ClientTerminated(client(), group_);
  }
}

absl::Status Member::Take(const std::string& topic, size_t shard) {
  accounts_.Subscribed({group_, topic});
  if (kind_ != Kind::kClassic) return Receive(topic, shard);
  absl::Status asked;
  for (int32_t queue = 0; queue < kQueues; ++queue) asked.Update(Pull(topic, shard, queue));
  return asked;
}

absl::Status Member::Receive(const std::string& topic, size_t shard) {
  broker::ReceiveCommand command;
  command.client = client();
  command.topic = topic;
  command.group = group_;
  command.filter = FilterOf(topic);
  command.auto_renew = kind_ == Kind::kPush || kind_ == Kind::kStream;
  command.invisible_duration = absl::Seconds(30);
  command.reports_failures = kind_ == Kind::kPop;
  if (kind_ == Kind::kStream) command.stream = streams_.at(topic);
  const auto got = cluster_.Ask<absl::StatusOr<std::vector<broker::Delivered>>>(
      [&](auto done) { cluster_.shard(shard).Receive(command, done); });
  if (!got.ok()) return absl::IsNotFound(got.status()) ? absl::OkStatus() : got.status();
  for (const broker::Delivered& message : *got) held_.push_back({topic, shard, message, got->front().source});
  return absl::OkStatus();
}

absl::Status Member::Pull(const std::string& topic, size_t shard, int32_t queue) {
  using FilterIs = broker::PullCommand::FilterIs;
  broker::Shard& server = cluster_.shard(shard);
  auto start = cluster_.Ask<absl::StatusOr<int64_t>>([&](auto done) {
    server.TakeQueue({client(), group_, {topic, queue}}, done);
  });
  if (absl::IsNotFound(start.status())) {  // the group has no offset, so the client chooses: CONSUME_FROM_FIRST_OFFSET
    start = cluster_.Ask<absl::StatusOr<int64_t>>([&](auto done) {
      server.QueryOffset(topic, queue, broker::OffsetPolicy::kBeginning, absl::UnixEpoch(), done);
    });
  }
  if (!start.ok()) return start.status();  // other members still work on messages of the queue
  broker::PullCommand pull;
  pull.client = client();
  pull.topic = topic;
  pull.group = group_;
  pull.queue = queue;
  pull.offset = *start;
  pull.filter = FilterOf(topic);
  pull.has_queue = pull.refuse_outside = true;
  pull.filter_is = hides_filter ? FilterIs::kOfReader : FilterIs::kOfMember;
  const auto pulled = cluster_.Ask<absl::StatusOr<broker::PullOutcome>>([&](auto done) { server.Pull(pull, done); });
  if (!pulled.ok() || pulled->outside) return pulled.status();
  const auto saved = cluster_.Ask<absl::Status>([&](auto done) {
    server.SaveOffset(client(), group_, {topic, queue}, pulled->next_offset, done);
  });
  for (const broker::Delivered& message : pulled->messages) {
    if (saved.ok()) accounts_.Ended({group_, topic}, {shard, queue, message.offset}, Outcome::kAcknowledged);
  }
  return absl::OkStatus();
}

void Member::Finish() {
  for (const Held& held : std::exchange(held_, {})) {
    const Outcome how = cluster_.random().Next() % 12 == 0 ? Outcome::kDead : Outcome::kAcknowledged;
    if (End(held, how))
      accounts_.Ended({group_, held.topic}, {held.shard, held.message.queue, held.message.offset}, how);
  }
}

bool Member::End(const Held& held, Outcome how) {
  broker::Shard& server = cluster_.shard(held.shard);
  const broker::Delivered& message = held.message;
  if (kind_ == Kind::kStream) {
    using Action = broker::SettleCommand::Action;
    const broker::HandleRun run{.queue = message.queue,
                                .offset = message.offset,
                                .attempt = message.attempt,
                                .serial = message.serial,
                                .count = 1};
    const broker::SettleCommand command{.stream = StreamOf(held.topic),
                                        .action = how == Outcome::kDead ? Action::kDeadLetter : Action::kDone,
                                        .handle = EncodeBatchHandle(*held.source, {run})};
    const auto refused =
        cluster_.Ask<absl::StatusOr<std::vector<broker::BatchRange>>>([&](auto done) { server.Settle(command, done); });
    return refused.ok() && refused->empty();
  }
  if (how == Outcome::kDead) {
    const broker::DeadLetterCommand command{client(), held.topic, group_, message.receipt_handle, /*message_id=*/""};
    return cluster_.Ask<absl::Status>([&](auto done) { server.ForwardToDeadLetter(command, done); }).ok();
  }
  broker::AckCommand command{client(), held.topic, group_, {{message.receipt_handle, /*message_id=*/""}}};
  const auto acknowledged =
      cluster_.Ask<absl::StatusOr<std::vector<absl::Status>>>([&](auto done) { server.Ack(std::move(command), done); });
  return acknowledged.ok() && acknowledged->front().ok();
}

}  // namespace fulmar::simulation
