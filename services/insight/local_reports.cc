#include "services/insight/local_reports.h"

#include <optional>
#include <utility>
#include <vector>

#include "services/admin/admin_convert.h"
#include "services/admin/lookup_convert.h"
#include "services/v2/status_convert.h"

namespace fulmar::insight {
namespace {

// Consumers that are refused pause before they ask again, so a throttled group stays somewhat below its quota.
constexpr double kNearQuota = 0.7;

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
  out.set_client_id(obstacle.client_id);
  return out;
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
  out.set_approximate(move.approximate);
  *out.mutable_way_back() = v2edge::ToProto(move.way_back);
  return out;
}

template <class Row>
std::vector<Row> OnlyNamed(const std::string& name, std::vector<Row> rows) {
  std::erase_if(rows, [&name](const Row& row) { return row.name != name; });
  return rows;
}

}  // namespace

LocalReports::LocalReports(std::string shard_name, size_t max_series, Env env)
    : RpcService("fulmar.admin.v1.ShardReportService"),
      shard_name_(std::move(shard_name)),
      env_(env),
      history_(max_series) {
  AddUnary("Report", &LocalReports::Report);
}

void LocalReports::Sample() {
  TakeSnapshot(
      env_.shard, Inspector::Detail::kCounters, env_.executor, [this](const absl::StatusOr<Snapshot>& snapshot) {
        const absl::Time now = env_.clock.Now();
        if (!snapshot.ok()) {
          meters_ = Meters();  // this replica does not lead
        } else if (const std::optional<History::Sample> sample = meters_.Take(*snapshot, env_.clock.Steady())) {
          history_.Add(now, *sample);
        }
        // A little after the next step has begun, so that each step gets one sample on every shard.
        env_.executor.After(kSamplePeriod * 1.1 - (now - absl::UnixEpoch()) % kSamplePeriod, [this] { Sample(); });
      });
}

void LocalReports::Ask(const v1::ShardQuestion& question, index::Done<Reports> done) {
  Answer(question, [this, done = std::move(done)](absl::StatusOr<v1::ShardReport> report) mutable {
    ReportCollector collector;
    collector.Take(shard_name_, std::move(report));
    std::move(done)(std::move(collector).Finish());
  });
}

void LocalReports::Report(common::UnaryCall* call, const v1::ShardQuestion* question, v1::ShardReport* report) {
  Answer(*question, [call, report](absl::StatusOr<v1::ShardReport> answer) {
    if (answer.ok()) report->Swap(&*answer);
    call->Finish(ToGrpc(answer.status()));
  });
}

void LocalReports::Answer(const v1::ShardQuestion& question, Done done) {
  switch (question.about_case()) {
    case v1::ShardQuestion::kEverything:
      return AboutEverything(std::move(done));
    case v1::ShardQuestion::kTopic:
      return AboutTopic(question.topic(), std::move(done));
    case v1::ShardQuestion::kGroup:
      return AboutGroup(question.group(), std::move(done));
    case v1::ShardQuestion::kHistory:
      return AboutHistory(question.history(), std::move(done));
    case v1::ShardQuestion::kReset:
      return AboutReset(question.reset(), std::move(done));
    case v1::ShardQuestion::kMessages:
      return AboutMessages(question.messages(), std::move(done));
    case v1::ShardQuestion::kTraces:
      return env_.view.TraceMessage(question.traces(), Into(&v1::ShardReport::mutable_traces, std::move(done)));
    case v1::ShardQuestion::kTransactions:
      return env_.view.ListTransactions(question.transactions(),
                                        Into(&v1::ShardReport::mutable_transactions, std::move(done)));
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
                 std::move(done)(std::move(report));
               });
}

void LocalReports::AboutTopic(const std::string& name, Done done) {
  const auto look = [name](Inspector& shard) {
    return Snapshot{OnlyNamed(name, shard.Topics(name, 1)), shard.ReadersOf(name)};
  };
  env_.view.DescribeTopic(name, Into(&v1::ShardReport::mutable_topic, WithRows(look, std::move(done))));
}

void LocalReports::AboutGroup(const std::string& name, Done done) {
  const auto look = [name](Inspector& shard) {
    return Snapshot{{}, OnlyNamed(name, shard.Groups(name, 1, Inspector::Detail::kAll))};
  };
  env_.view.DescribeGroup(name, Into(&v1::ShardReport::mutable_group, WithRows(look, std::move(done))));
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
        for (const Inspector::QueueMove& move : *moves) *report.add_moves() = MoveProto(shard_name_, move);
        std::move(done)(std::move(report));
      });
}

void LocalReports::AboutMessages(const v1::SearchMessagesRequest& request, Done done) {
  absl::StatusOr<broker::FindCommand> command = admin::FindFrom(request.find());
  if (!command.ok()) return std::move(done)(command.status());
  command->body_contains = request.body_contains();
  command->newest_first = request.newest_first();
  command->delayed = request.delayed();
  const size_t body_bytes = admin::BodyBytesOf(request.find());
  env_.shard.FindMessages(*std::move(command), [this, body_bytes, done = std::move(done)](
                                                   const absl::StatusOr<broker::FindOutcome>& found) mutable {
    if (!found.ok()) return std::move(done)(found.status());
    Into(&v1::ShardReport::mutable_messages, std::move(done))(admin::ToProto(shard_name_, *found, body_bytes));
  });
}

LocalReports::Done LocalReports::WithRows(std::function<Snapshot(Inspector&)> look, Done done) {
  return [this, look = std::move(look), done = std::move(done)](absl::StatusOr<v1::ShardReport> report) mutable {
    if (!report.ok()) return std::move(done)(report.status());
    env_.shard.Inspect([this, look, report = *std::move(report),
                        done = std::move(done)](const absl::StatusOr<Inspector*>& inspector) mutable {
      if (!inspector.ok()) return std::move(done)(inspector.status());
      env_.executor.Post(
          [this, rows = look(**inspector), report = std::move(report), done = std::move(done)]() mutable {
            AddRows(rows, report);
            std::move(done)(std::move(report));
          });
    });
  };
}

void LocalReports::AddRows(const Snapshot& snapshot, v1::ShardReport& report) const {
  report.set_delayed(snapshot.delayed);
  for (const Inspector::TopicRow& topic : snapshot.topics) {
    v1::TopicFigures& out = *report.add_topics();
    out.set_name(topic.name);
    out.set_type(static_cast<v1::TopicType>(topic.type));  // same numbers
    out.set_queues(topic.queues);
    out.set_messages(topic.messages);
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
  if (reading.obstacle) *out.mutable_obstacle() = ObstacleProto(shard_name_, *reading.obstacle);
  out.set_throttled(
      reading.throttled ||
      (group.quota_messages > 0 && backlog.done_rate() >= kNearQuota * static_cast<double>(group.quota_messages)));
  out.mutable_filters()->Add(reading.filters.begin(), reading.filters.end());
  return out;
}

}  // namespace fulmar::insight
