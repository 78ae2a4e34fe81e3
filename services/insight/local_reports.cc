#include "services/insight/local_reports.h"

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "services/admin/admin_convert.h"
#include "services/admin/lookup_convert.h"
#include "services/admin/remedy_convert.h"
#include "services/insight/stuck_causes.h"
#include "services/v2/status_convert.h"

namespace fulmar::insight {
namespace {

// Consumers that are refused pause before they ask again, so a throttled group stays somewhat below its quota.
constexpr double kNearQuota = 0.7;
// Where no message waits, a new one is at the front within this time. Classic members report every five seconds.
constexpr absl::Duration kArrivalAtFront = absl::Seconds(7);

// A callback that puts its result into one field of a report.
template <class Part>
index::Done<Part> Into(Part* (v1::ShardReport::*field)(), index::Done<v1::ShardReport> done) {
  return [field, done = std::move(done)](absl::StatusOr<Part> part) mutable {
    if (!part.ok()) return std::move(done)(part.status());
    v1::ShardReport report;
    *(report.*field)() = *std::move(part);
    std::move(done)(std::move(report));
  };
}

v1::Obstacle ObstacleProto(const std::string& shard, const Inspector::Obstacle& obstacle) {
  v1::Obstacle out;
  out.set_shard(shard);
  out.set_queue(obstacle.queue);
  out.set_offset(obstacle.offset);
  *out.mutable_stored() = v2edge::ToProto(obstacle.stored);
  out.set_attempt(obstacle.attempt);
  if (obstacle.out_since) *out.mutable_out_since() = v2edge::ToProto(*obstacle.out_since);
  out.set_client_id(admin::ClientText(obstacle.client_id));
  return out;
}

// A few bad messages can reach one member in a row, and a classic member reports its successes late.
void AddFailing(const std::string& shard, const Inspector::Reading& reading, absl::Time now, v1::Reading& out) {
  constexpr int64_t kLeastInARow = 5;
  for (const Inspector::FailingMember& member : reading.of_all.failing) {
    if (member.messages < kLeastInARow || now - member.since <= kUsualWait) continue;
    v1::FailingMember& shown = *out.add_failing();
    shown.set_shard(shard);
    shown.set_client_id(admin::ClientText(member.client_id));
    shown.set_messages(member.messages);
    *shown.mutable_since() = v2edge::ToProto(member.since);
  }
}

void AddWork(const Inspector::Reading& reading, v1::Reading& out) {
  constexpr int kMostReaders = 4;
  out.set_busy_queues(reading.busy_queues);
  out.set_is_broadcast(reading.is_broadcast);
  out.set_suspects(reading.suspects);
  if (reading.suspects_need)
    out.set_suspect_seconds(absl::ToInt64Seconds(absl::Ceil(*reading.suspects_need, absl::Seconds(1))));
  for (const Inspector::Worker& worker : reading.workers) {
    v1::Worker& shown = *out.add_workers();
    shown.set_client_id(admin::ClientText(worker.client_id));
    shown.set_holds(worker.holds);
    shown.set_owns_queues(worker.owns_queues);
    shown.set_busy_queues(worker.busy_queues);
    if (out.readers_size() < kMostReaders) out.add_readers(shown.client_id());
  }
  // ClientText() may have changed their order.
  std::sort(out.mutable_workers()->pointer_begin(), out.mutable_workers()->pointer_end(),
            [](const v1::Worker* a, const v1::Worker* b) { return a->client_id() < b->client_id(); });
}

v1::QueueMove MoveProto(const std::string& shard, const Inspector::QueueMove& move) {
  v1::QueueMove out;
  out.set_shard(shard);
  out.set_topic(move.topic);
  out.set_queue(move.queue);
  out.set_client_id(move.client_id);
  out.set_from(move.from);
  out.set_to(move.to);
  out.set_again(move.again);
  out.set_skipped(move.skipped);
  out.set_skipped_unread(move.skipped_unread);
  out.set_approximate(move.approximate);
  *out.mutable_way_back() = v2edge::ToProto(move.way_back);
  return out;
}

v1::ListChannelsResponse ChannelsProto(const std::string& shard, const broker::ChannelList& list) {
  v1::ListChannelsResponse out;
  out.set_next_page(list.next_page);
  out.set_most_counted(broker::ChannelState::kMostCounted);
  for (const broker::ChannelState& channel : list.channels) {
    v1::Channel& shown = *out.add_channels();
    shown.set_name(channel.name);
    shown.set_queue(channel.queue);
    shown.set_messages(channel.messages);
    shown.set_lag(channel.lag);
    for (const std::string& subscriber : channel.subscribers) shown.add_subscribers(admin::ClientText(subscriber));
    if (channel.next) *shown.mutable_next() = admin::ToProto(shard, *channel.next);
  }
  return out;
}

v1::Loss LossProto(const LossCounts::Row& row) {
  v1::Loss out;
  out.set_kind(static_cast<v1::Loss::Kind>(row.kind));  // same numbers
  out.set_topic(row.topic);
  out.set_group(row.group);
  out.set_messages(static_cast<int64_t>(row.messages));
  *out.mutable_last() = v2edge::ToProto(row.last);
  return out;
}

void AddBusiestKeys(const std::vector<broker::KeyBacklog>& keys, v1::GroupFigures& group) {
  for (const broker::KeyBacklog& key : keys) {
    const auto reading = std::ranges::find(*group.mutable_readings(), key.topic, &v1::Reading::topic);
    if (reading == group.mutable_readings()->end()) continue;
    v1::KeyBacklog& shown = *reading->add_keys();
    shown.set_key(admin::ClientText(key.key));
    shown.set_waiting(key.waiting);
    shown.set_at_work(key.at_work);
  }
}

// Adds the busiest keys to the report about one group, if that is fair.
index::Done<v1::ShardReport> WithBusiestKeys(broker::Shard& shard, common::Executor& executor,
                                             index::Done<v1::ShardReport> done) {
  return [&shard, &executor, done = std::move(done)](absl::StatusOr<v1::ShardReport> report) mutable {
    if (!report.ok() || report->groups().empty() || report->group().group().order() != v1::DELIVERY_ORDER_FAIR)
      return std::move(done)(std::move(report));
    std::string group = report->groups(0).name();
    auto add = [&executor, report = *std::move(report),
                done = std::move(done)](const absl::StatusOr<std::vector<broker::KeyBacklog>>& keys) mutable {
      if (keys.ok()) AddBusiestKeys(*keys, *report.mutable_groups(0));
      executor.Post(
          [report = std::move(report), done = std::move(done)]() mutable { std::move(done)(std::move(report)); });
    };
    shard.Inspect([group = std::move(group), add = std::move(add)](const absl::StatusOr<Inspector*>& look) mutable {
      if (!look.ok()) return add(look.status());
      (*look)->BusiestKeys(group, std::move(add));
    });
  };
}

// Dead letters outlive their group.
void AddDeletedGroups(const Snapshot& snapshot, v1::ShardReport& report) {
  std::map<std::string_view, v1::GroupFigures> deleted;
  for (const Inspector::TopicRow& topic : snapshot.topics) {
    if (topic.messages == 0 || !topic.name.starts_with(index::kDeadLetterPrefix)) continue;
    const std::string_view name = std::string_view(topic.name).substr(index::kDeadLetterPrefix.size());
    if (std::ranges::binary_search(snapshot.groups, name, std::less<>(), &Inspector::GroupRow::name)) continue;
    v1::GroupFigures& group = deleted[topic.name];
    group.set_name(std::string(name));
    group.set_deleted(true);
    group.set_dead_letters(topic.messages);
    group.set_waiting_dead_letters(topic.messages);
  }
  for (const Inspector::GroupRow& marks : snapshot.groups) {
    if (!broker::IsRedriveGroup(marks.name)) continue;
    for (const Inspector::Reading& reading : marks.readings) {
      if (const auto group = deleted.find(reading.topic); group != deleted.end())
        group->second.set_waiting_dead_letters(std::min(group->second.waiting_dead_letters(), reading.lag));
    }
  }
  auto& groups = *report.mutable_groups();
  const int before = groups.size();
  for (auto& [topic, group] : deleted) groups.Add(std::move(group));
  std::inplace_merge(groups.pointer_begin(), groups.pointer_begin() + before, groups.pointer_end(),
                     [](const v1::GroupFigures* a, const v1::GroupFigures* b) { return a->name() < b->name(); });
}

}  // namespace

LocalReports::LocalReports(Options options, Env env)
    : RpcService("fulmar.admin.v1.ShardReportService"),
      options_(std::move(options)),
      env_(std::move(env)),
      history_(options_.max_series) {
  AddUnary("Report", &LocalReports::Report);
}

void LocalReports::Sample() {
  TakeSnapshot(
      env_.shard, Inspector::Detail::kCounters, env_.executor, [this](const absl::StatusOr<Snapshot>& snapshot) {
        const absl::Time now = env_.clock.Now();
        if (!snapshot.ok()) {
          meters_ = Meters();  // this replica does not lead
          fronts_ = FrontWatch();
          courses_ = CourseWatch();
          transactions_.Take({}, now);
        } else {
          if (const auto sample = meters_.Take(*snapshot, env_.clock.Steady())) history_.Add(now, *sample);
          fronts_.Take(*snapshot, now);
          courses_.Take(*snapshot, now, std::bind_front(&LocalReports::IsHeldUp, this));
          LookAtTransactions();
        }
        // A little after the next step has begun, so that each step gets one sample on every shard.
        env_.executor.After(kSamplePeriod * 1.1 - (now - absl::UnixEpoch()) % kSamplePeriod, [this] { Sample(); });
      });
}

void LocalReports::LookAtTransactions() {
  env_.shard.ListTransactions(TransactionWatch::Question(), [this](absl::StatusOr<broker::TransactionList> list) {
    if (list.ok()) env_.executor.Post([this, list = *std::move(list)] { transactions_.Take(list, env_.clock.Now()); });
  });
}

void LocalReports::AskFor(std::stop_token caller_gone, const v1::ShardQuestion& question, index::Done<Reports> done) {
  Answer(question, std::move(caller_gone),
         [this, done = std::move(done)](absl::StatusOr<v1::ShardReport> report) mutable {
           ReportCollector collector;
           collector.Take(options_.shard, std::move(report));
           std::move(done)(std::move(collector).Finish());
         });
}

void LocalReports::Report(common::UnaryCall* call, const v1::ShardQuestion* question, v1::ShardReport* report) {
  Answer(*question, call->caller_gone(), [call, report](absl::StatusOr<v1::ShardReport> answer) {
    if (answer.ok()) report->Swap(&*answer);
    call->Finish(ToGrpc(answer.status()));
  });
}

void LocalReports::Answer(const v1::ShardQuestion& question, std::stop_token caller_gone, Done done) {
  switch (question.about_case()) {
    case v1::ShardQuestion::kEverything:
      if (!question.everything()) return std::move(done)(absl::InvalidArgumentError("the question asks for nothing"));
      return AboutEverything(WithLosses(question, std::move(done)));
    case v1::ShardQuestion::kTopic:
      return AboutTopic(question.topic(), WithLosses(question, std::move(done)));
    case v1::ShardQuestion::kGroup:
      return AboutGroup(question.group(), WithLosses(question, std::move(done)));
    case v1::ShardQuestion::kHistory:
      return AboutHistory(question.history(), std::move(done));
    case v1::ShardQuestion::kReset:
      return AboutReset(question.reset(), std::move(done));
    case v1::ShardQuestion::kMessages:
      return AboutMessages(question.messages(), std::move(caller_gone), std::move(done));
    case v1::ShardQuestion::kTraces:
      return env_.view.TraceMessage(question.traces(), Into(&v1::ShardReport::mutable_traces, std::move(done)));
    case v1::ShardQuestion::kTransactions:
      return env_.view.ListTransactions(question.transactions(),
                                        Into(&v1::ShardReport::mutable_transactions, std::move(done)));
    case v1::ShardQuestion::kDeliveries:
      return AboutDeliveries(question.deliveries(), std::move(done));
    case v1::ShardQuestion::kClients:
      return AboutClients(question.clients(), std::move(done));
    case v1::ShardQuestion::kChannels:
      return AboutChannels(question.channels(), std::move(done));
    case v1::ShardQuestion::ABOUT_NOT_SET:
      return std::move(done)(absl::UnimplementedError("this version does not know the question"));
  }
}

void LocalReports::AboutEverything(Done done) {
  TakeSnapshot(env_.shard, Inspector::Detail::kAll, env_.executor,
               [this, done = std::move(done)](const absl::StatusOr<Snapshot>& snapshot) mutable {
                 if (!snapshot.ok()) return std::move(done)(snapshot.status());
                 v1::ShardReport report;
                 AddRows(*snapshot, report);
                 AddDeletedGroups(*snapshot, report);
                 if (transactions_.overdue()) *report.mutable_overdue() = *transactions_.overdue();
                 std::move(done)(std::move(report));
               });
}

void LocalReports::AboutTopic(const std::string& name, Done done) {
  env_.view.DescribeTopic(name,
                          Into(&v1::ShardReport::mutable_topic, WithRows(TakeSnapshotOfTopic, name, std::move(done))));
}

void LocalReports::AboutGroup(const std::string& name, Done done) {
  done = WithBusiestKeys(env_.shard, env_.executor, std::move(done));
  env_.view.DescribeGroup(name,
                          Into(&v1::ShardReport::mutable_group, WithRows(TakeSnapshotOfGroup, name, std::move(done))));
}

void LocalReports::AboutHistory(const v1::GetHistoryRequest& request, Done done) {
  env_.executor.Post([this, request, done = std::move(done)]() mutable {
    Into(&v1::ShardReport::mutable_history, std::move(done))(history_.Read(env_.clock.Now(), request));
  });
}

void LocalReports::AboutReset(const v1::ResetGroupOffsetRequest& request, Done done) {
  const absl::StatusOr<broker::ResetOffset> reset = admin::ResetFrom(request);
  if (!reset.ok()) return std::move(done)(reset.status());
  env_.shard.Inspect(
      [this, request, reset = *reset, done = std::move(done)](const absl::StatusOr<Inspector*>& inspector) mutable {
        if (!inspector.ok()) return std::move(done)(inspector.status());
        const auto moves = (*inspector)->PreviewReset(request.group(), request.topic(), reset);
        if (!moves.ok()) return std::move(done)(moves.status());
        v1::ShardReport report;
        int64_t again = 0, skipped = 0;
        for (const Inspector::QueueMove& move : *moves) {
          *report.add_moves() = MoveProto(options_.shard, move);
          again += move.again;
          skipped += move.skipped;
        }
        if (absl::Status within = admin::CheckResetLimits(request, options_.shard, again, skipped); !within.ok())
          return std::move(done)(std::move(within));
        std::move(done)(std::move(report));
      });
}

void LocalReports::AboutChannels(const v1::ListChannelsRequest& request, Done done) {
  constexpr size_t kMostChannels = 1000;
  if (!v1::ListChannelsRequest::Which_IsValid(request.which()))
    return std::move(done)(absl::InvalidArgumentError("which must be STORED, SUBSCRIBED or BEHIND"));
  broker::ListChannelsCommand command{
      .topic = request.topic(),
      .group = request.group(),
      .search = request.search(),
      .which = static_cast<broker::ListChannelsCommand::Which>(request.which()),  // same numbers
      .page = request.page()};
  if (request.max() != 0) command.max = std::min<size_t>(request.max(), kMostChannels);
  auto convert = [this, done = std::move(done)](absl::StatusOr<broker::ChannelList> list) mutable {
    if (!list.ok()) return std::move(done)(list.status());
    env_.executor.Post([this, list = *std::move(list), done = std::move(done)]() mutable {
      Into(&v1::ShardReport::mutable_channels, std::move(done))(ChannelsProto(options_.shard, list));
    });
  };
  env_.shard.ListChannels(std::move(command), std::move(convert));
}

void LocalReports::AboutDeliveries(const v1::ListDeliveriesRequest& request, Done done) {
  auto convert = [this, done = std::move(done)](absl::StatusOr<broker::DeliveryList> list) mutable {
    if (!list.ok()) return std::move(done)(list.status());
    env_.executor.Post([this, list = *std::move(list), done = std::move(done)]() mutable {
      v1::ShardReport report;
      report.mutable_deliveries()->set_total(list.total);
      for (const broker::OpenDelivery& delivery : list.deliveries)
        *report.mutable_deliveries()->add_deliveries() = admin::ToProto(options_.shard, delivery);
      std::move(done)(std::move(report));
    });
  };
  env_.shard.ListDeliveries({.group = request.group(),
                             .topic = request.topic(),
                             .client_id = request.client_id(),
                             .state = static_cast<broker::OpenDelivery::State>(request.state()),  // same numbers
                             .max = std::min<size_t>(request.max(), admin::kMostDeliveries)},
                            std::move(convert));
}

void LocalReports::AboutClients(const v1::ListClientsRequest& request, Done done) {
  using Holdings = std::vector<broker::Holding>;
  using Connections = std::vector<v1::Client>;
  auto merge = [this, request, done = std::move(done)](absl::StatusOr<Holdings> holdings) mutable {
    if (!holdings.ok()) return std::move(done)(holdings.status());
    env_.connections(request.group(), [this, request, holdings = *std::move(holdings),
                                       done = std::move(done)](absl::StatusOr<Connections> connections) mutable {
      if (!connections.ok()) return std::move(done)(connections.status());
      env_.executor.Post([this, request, holdings = std::move(holdings), connections = *std::move(connections),
                          done = std::move(done)]() mutable {
        ClientList list;
        for (const v1::Client& client : connections) list.Add(client);
        for (const broker::Holding& holding : holdings) list.Add(options_.shard, holding);
        Into(&v1::ShardReport::mutable_clients, std::move(done))(std::move(list).Page(request));
      });
    });
  };
  env_.shard.ListHoldings(request.group(), std::move(merge));
}

void LocalReports::AboutMessages(const v1::SearchMessagesRequest& request, std::stop_token caller_gone, Done done) {
  absl::StatusOr<broker::FindCommand> command = admin::FindFrom(request.find());
  if (!command.ok()) return std::move(done)(command.status());
  command->body_contains = request.body_contains();
  command->newest_first = request.newest_first();
  command->delayed = request.delayed();
  command->caller_gone = std::move(caller_gone);
  env_.view.Search(request.find(), *std::move(command), Into(&v1::ShardReport::mutable_messages, std::move(done)));
}

LocalReports::Done LocalReports::WithRows(decltype(&TakeSnapshotOfTopic) take, std::string name, Done done) {
  return [this, take, name = std::move(name), done = std::move(done)](absl::StatusOr<v1::ShardReport> report) mutable {
    if (!report.ok()) return std::move(done)(report.status());
    take(env_.shard, name, env_.executor,
         [this, report = *std::move(report), done = std::move(done)](const absl::StatusOr<Snapshot>& rows) mutable {
           if (!rows.ok()) return std::move(done)(rows.status());
           AddRows(*rows, report);
           std::move(done)(std::move(report));
         });
  };
}

LocalReports::Done LocalReports::WithLosses(const v1::ShardQuestion& question, Done done) {
  return [this, question, done = std::move(done)](absl::StatusOr<v1::ShardReport> report) mutable {
    if (!report.ok()) return std::move(done)(report.status());
    for (const LossCounts::Row& row : env_.losses.Rows(question.topic(), question.group())) {
      if (!broker::IsRedriveGroup(row.group)) *report->add_losses() = LossProto(row);
    }
    const index::RateQuota& quota = question.has_group() ? options_.group_quota : options_.topic_quota;
    report->mutable_default_quota()->set_messages(quota.messages);
    report->mutable_default_quota()->set_bytes(quota.bytes);
    std::move(done)(std::move(report));
  };
}

void LocalReports::AddRows(const Snapshot& snapshot, v1::ShardReport& report) const {
  report.set_delayed(snapshot.delayed);
  for (const Inspector::TopicRow& topic : snapshot.topics) {
    v1::TopicFigures& out = *report.add_topics();
    out.set_name(topic.name);
    out.set_topic_id(topic.topic_id);
    out.set_type(static_cast<v1::TopicType>(topic.type));  // same numbers
    out.set_queues(topic.queues);
    out.set_messages(topic.messages);
    out.set_full_at_messages(topic.full_at_messages);
    out.set_full_at_bytes(topic.full_at_bytes);
    if (topic.full_at_messages > 0 || topic.full_at_bytes > 0) out.add_full_on(options_.shard);
    if (const std::optional<double> rate = meters_.InRate(topic.name)) out.set_in_rate(*rate);
  }
  for (const Inspector::GroupRow& group : snapshot.groups) {
    if (broker::IsRedriveGroup(group.name)) continue;
    v1::GroupFigures& out = *report.add_groups();
    out.set_name(group.name);
    out.set_suspended(group.suspended);
    out.set_consumers(group.consumers);
    out.set_dead_letters(group.dead_letters);
    out.set_waiting_dead_letters(group.waiting_dead_letters);
    out.mutable_differences()->Add(group.differences.begin(), group.differences.end());
    for (const std::string& id : group.duplicate_ids) out.add_duplicate_ids(admin::ClientText(id));
    out.mutable_untracked_topics()->Add(group.untracked_topics.begin(), group.untracked_topics.end());
    for (const Inspector::Reading& reading : group.readings) *out.add_readings() = ToProto(group, reading);
  }
}

v1::Reading LocalReports::ToProto(const Inspector::GroupRow& group, const Inspector::Reading& reading) const {
  v1::Reading out;
  out.set_group(group.name);
  out.set_topic(reading.topic);
  v1::Backlog& backlog = *out.mutable_backlog();
  backlog.set_lag(reading.lag);
  backlog.set_in_flight(reading.in_flight);
  backlog.set_waiting_retry(reading.waiting_retry);
  backlog.set_waiting_in_order(reading.waiting_in_order);
  if (reading.oldest) *backlog.mutable_oldest() = v2edge::ToProto(*reading.oldest);
  if (const std::optional<double> rate = meters_.InRate(reading.topic)) backlog.set_in_rate(*rate);
  if (const std::optional<double> rate = meters_.DoneRate(group.name, reading.topic)) backlog.set_done_rate(*rate);
  // A rate of zero beside old messages would say that the group has stalled.
  const bool has_old = reading.oldest && env_.clock.Now() - *reading.oldest > kUsualWait;
  if (has_old && backlog.done_rate() == 0 && meters_.HasJustBegun(group.name, reading)) backlog.clear_done_rate();
  if (reading.obstacle) *out.mutable_obstacle() = ObstacleProto(options_.shard, *reading.obstacle);
  for (const broker::HoldBack reason : reading.of_all.held_back)
    out.add_held_back(static_cast<v1::Reading::HoldBack>(reason));  // same numbers
  out.set_throttled(IsThrottled(group, reading));
  out.set_has_expired(reading.has_expired);
  out.set_has_no_member(reading.has_no_member);
  out.set_filters_differ(reading.filters_differ);
  out.set_selects_channels(reading.selects_channels);
  out.set_missed(reading.missed);
  out.set_missed_and_removed(reading.missed_and_removed);
  if (reading.missed > 0) *out.mutable_missed_since() = v2edge::ToProto(reading.missed_since);
  if (reading.retries.lag > 0) {
    v1::Backlog& retries = *out.mutable_retries();
    retries.set_lag(reading.retries.lag);
    retries.set_in_flight(reading.retries.in_flight);
    retries.set_waiting_retry(reading.retries.waiting_retry);
    if (reading.retries.oldest) *retries.mutable_oldest() = v2edge::ToProto(*reading.retries.oldest);
  }
  out.mutable_filters()->Add(reading.filters.begin(), reading.filters.end());
  out.set_queues(reading.queues);
  if (reading.lag > 0) AddWork(reading, out);
  if (auto course = courses_.CourseOf(group.name, reading, IsHeldUp(group, reading), env_.clock.Now()))
    *out.mutable_course() = *std::move(course);
  AddFronts(group.name, reading, out);
  AddFailing(options_.shard, reading, env_.clock.Now(), out);
  return out;
}

bool LocalReports::IsThrottled(const Inspector::GroupRow& group, const Inspector::Reading& reading) const {
  if (std::ranges::count(reading.of_all.held_back, broker::HoldBack::kGroupQuota) > 0) return true;
  return group.quota_messages > 0 && meters_.DoneRate(group.name, reading.topic).value_or(0) >=
                                         kNearQuota * static_cast<double>(group.quota_messages);
}

bool LocalReports::IsHeldUp(const Inspector::GroupRow& group, const Inspector::Reading& reading) const {
  if (reading.lag == 0) return false;
  const bool waits_for_retries =
      reading.waiting_retry > 0 && (reading.waiting_in_order > 0 || 2 * reading.waiting_retry >= reading.lag);
  return group.suspended || waits_for_retries || IsThrottled(group, reading) ||
         fronts_.HasStandingFront(group.name, reading, env_.clock.Now());
}

void LocalReports::AddFronts(const std::string& group, const Inspector::Reading& reading, v1::Reading& out) const {
  const absl::Time now = env_.clock.Now();
  for (const Inspector::Front& front : reading.fronts) {
    const Inspector::Obstacle& message = front.message;
    const FrontWatch::Stand stand = fronts_.StandOf(group, reading.topic, front, now);
    if (!stand.follows_skip && !front.has_new_leader && now - message.stored < kArrivalAtFront) continue;
    v1::Front& shown = *out.add_fronts();
    shown.set_kind(static_cast<v1::Front::Kind>(front.kind));  // same numbers
    *shown.mutable_message() = ObstacleProto(options_.shard, message);
    shown.set_messages(front.messages);
    shown.set_stands_for_shard(front.stands_for_shard);
    shown.set_last_reader(admin::ClientText(front.last_reader));
    shown.set_has_new_leader(front.has_new_leader);
    const absl::Time came = message.out_since.value_or(message.stored);
    *shown.mutable_since() = v2edge::ToProto(stand.follows_skip ? stand.since : std::max(stand.since, came));
    if (stand.follows_skip) shown.mutable_message()->set_offset(kAfterSkip);
    shown.set_has_queued(stand.has_moved && stand.since - message.stored > kArrivalAtFront);
  }
}

}  // namespace fulmar::insight
