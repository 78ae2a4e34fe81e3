#include "services/insight/summary.h"

#include <algorithm>
#include <map>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

#include "absl/algorithm/container.h"
#include "services/insight/course.h"
#include "services/insight/lag_causes.h"
#include "services/v2/status_convert.h"

namespace fulmar::insight {
namespace {

using google::protobuf::RepeatedPtrField;

const std::string& SortKey(const v1::TopicFigures& topic) { return topic.name(); }
const std::string& SortKey(const v1::GroupFigures& group) { return group.name(); }
const std::string& SortKey(const v1::Reading& reading) { return reading.topic(); }
const std::string& SortKey(const v1::Worker& worker) { return worker.client_id(); }

// Merges two sorted lists. `add` combines rows with the same key.
template <class Row, class Add>
void MergeRows(RepeatedPtrField<Row>& more, RepeatedPtrField<Row>& all, Add add) {
  if (all.empty()) return all.Swap(&more);
  const int before = all.size();
  int at = 0;
  for (Row& row : more) {
    while (at < before && SortKey(all[at]) < SortKey(row)) ++at;
    if (at < before && SortKey(all[at]) == SortKey(row)) {
      add(row, all[at]);
    } else {
      all.Add(std::move(row));
    }
  }
  std::inplace_merge(all.pointer_begin(), all.pointer_begin() + before, all.pointer_end(),
                     [](const Row* a, const Row* b) { return SortKey(*a) < SortKey(*b); });
}

// A sum of rates is unknown if one of them is.
template <class One, class Sum>
void AddInRate(const One& one, Sum& sum) {
  if (!one.has_in_rate()) sum.clear_in_rate();
  if (sum.has_in_rate()) sum.set_in_rate(sum.in_rate() + one.in_rate());
}

template <class Sum>
void AddDoneRate(const v1::Backlog& one, Sum& sum) {
  if (!one.has_done_rate()) sum.clear_done_rate();
  if (sum.has_done_rate()) sum.set_done_rate(sum.done_rate() + one.done_rate());
}

bool IsBefore(const google::protobuf::Timestamp& a, const google::protobuf::Timestamp& b) {
  return v2edge::FromProto(a) < v2edge::FromProto(b);
}

void AddTopic(const v1::TopicFigures& one, v1::TopicFigures& sum) {
  sum.set_queues(sum.queues() + one.queues());
  sum.set_messages(sum.messages() + one.messages());
  sum.set_unconsumed(std::max(sum.unconsumed(), one.unconsumed()));
  sum.set_full_at_messages(std::max(sum.full_at_messages(), one.full_at_messages()));
  sum.set_full_at_bytes(std::max(sum.full_at_bytes(), one.full_at_bytes()));
  sum.mutable_full_on()->MergeFrom(one.full_on());
  AddInRate(one, sum);
}

void AddMessages(const v1::Backlog& one, v1::Backlog& sum) {
  sum.set_lag(sum.lag() + one.lag());
  sum.set_in_flight(sum.in_flight() + one.in_flight());
  sum.set_waiting_retry(sum.waiting_retry() + one.waiting_retry());
  sum.set_waiting_in_order(sum.waiting_in_order() + one.waiting_in_order());
  if (one.has_oldest() && (!sum.has_oldest() || IsBefore(one.oldest(), sum.oldest())))
    *sum.mutable_oldest() = one.oldest();
}

void AddBacklog(const v1::Backlog& one, v1::Backlog& sum) {
  AddMessages(one, sum);
  AddInRate(one, sum);
  AddDoneRate(one, sum);
}

void AddWorker(const v1::Worker& one, v1::Worker& sum) {
  sum.set_holds(sum.holds() + one.holds());
  sum.set_owns_queues(sum.owns_queues() && one.owns_queues());
  sum.set_busy_queues(sum.busy_queues() + one.busy_queues());
}

// The shards clear their suspects side by side, so the slowest one counts.
void AddSuspects(const v1::Reading& one, v1::Reading& sum) {
  if (one.suspects() == 0) return;
  if (one.has_suspect_seconds() && (sum.has_suspect_seconds() || sum.suspects() == 0)) {
    sum.set_suspect_seconds(std::max(sum.suspect_seconds(), one.suspect_seconds()));
  } else {
    sum.clear_suspect_seconds();
  }
  sum.set_suspects(sum.suspects() + one.suspects());
}

void AddKeys(const v1::Reading& one, v1::Reading& sum) {
  auto& keys = *sum.mutable_keys();
  for (const v1::KeyBacklog& key : one.keys()) {
    const auto known = std::ranges::find(keys, key.key(), &v1::KeyBacklog::key);
    if (known == keys.end()) {
      *keys.Add() = key;
    } else {
      known->set_waiting(known->waiting() + key.waiting());
      known->set_at_work(known->at_work() + key.at_work());
    }
  }
  std::stable_sort(keys.pointer_begin(), keys.pointer_end(), [](const v1::KeyBacklog* a, const v1::KeyBacklog* b) {
    return a->waiting() + a->at_work() > b->waiting() + b->at_work();
  });
}

void AddReading(v1::Reading& one, v1::Reading& sum) {
  MergeRows(*one.mutable_workers(), *sum.mutable_workers(), AddWorker);
  sum.set_queues(sum.queues() + one.queues());
  sum.set_busy_queues(sum.busy_queues() + one.busy_queues());
  sum.set_is_broadcast(sum.is_broadcast() || one.is_broadcast());
  AddSuspects(one, sum);
  AddKeys(one, sum);
  AddBacklog(one.backlog(), *sum.mutable_backlog());
  if (one.has_obstacle() && (!sum.has_obstacle() || IsBefore(one.obstacle().stored(), sum.obstacle().stored())))
    *sum.mutable_obstacle() = one.obstacle();
  if (one.has_retries()) AddMessages(one.retries(), *sum.mutable_retries());
  sum.set_has_no_member(sum.has_no_member() && one.has_no_member());
  sum.set_filters_differ(sum.filters_differ() || one.filters_differ());
  if (one.missed() > 0 && (sum.missed() == 0 || IsBefore(one.missed_since(), sum.missed_since())))
    *sum.mutable_missed_since() = one.missed_since();
  sum.set_missed(sum.missed() + one.missed());
  sum.set_missed_and_removed(sum.missed_and_removed() + one.missed_and_removed());
  sum.mutable_fronts()->MergeFrom(one.fronts());
  sum.mutable_failing()->MergeFrom(one.failing());
  if (one.has_course()) AddCourse(one.course(), *sum.mutable_course());
  for (const std::string& reader : one.readers()) {
    if (!absl::c_linear_search(sum.readers(), reader)) sum.add_readers(reader);
  }
  sum.set_throttled(sum.throttled() || one.throttled());
  for (const int reason : one.held_back()) {
    if (!absl::c_linear_search(sum.held_back(), reason)) sum.mutable_held_back()->Add(reason);
  }
  sum.set_has_expired(sum.has_expired() || one.has_expired());
  for (const std::string& filter : one.filters()) {
    if (!absl::c_linear_search(sum.filters(), filter)) sum.add_filters(filter);
  }
}

void AddGroup(v1::GroupFigures& one, v1::GroupFigures& sum) {
  sum.set_consumers(std::max(sum.consumers(), one.consumers()));  // a consumer talks to every shard of its topics
  sum.set_deleted(sum.deleted() && one.deleted());
  sum.set_suspended(sum.suspended() || one.suspended());
  sum.set_dead_letters(sum.dead_letters() + one.dead_letters());
  sum.set_waiting_dead_letters(sum.waiting_dead_letters() + one.waiting_dead_letters());
  for (const std::string& difference : one.differences()) {
    // Each shard has its own view of the members. One sentence for each subject, such as "filters in t:", is enough.
    const std::string subject = difference.substr(0, difference.find(':')) + ':';
    const auto has_subject = [&subject](const std::string& known) { return known.starts_with(subject); };
    if (absl::c_none_of(sum.differences(), has_subject)) sum.add_differences(difference);
  }
  for (const std::string& topic : one.untracked_topics()) {
    if (!absl::c_linear_search(sum.untracked_topics(), topic)) sum.add_untracked_topics(topic);
  }
  for (const std::string& id : one.duplicate_ids()) {
    if (!absl::c_linear_search(sum.duplicate_ids(), id)) sum.add_duplicate_ids(id);
  }
  MergeRows(*one.mutable_readings(), *sum.mutable_readings(), AddReading);
}

void AddTopicsOfMissingShards(const std::vector<index::TopicDefinition>& definitions, Summary& summary) {
  RepeatedPtrField<v1::TopicFigures> affected;
  for (const index::TopicDefinition& definition : definitions) {
    const std::vector<std::string> holders = index::HoldersOf(definition);
    const auto holds_it = [&holders](const v1::MissingShard& missing) {
      return absl::c_linear_search(holders, missing.shard());
    };
    if (absl::c_none_of(summary.missing, holds_it)) continue;
    v1::TopicFigures& topic = *affected.Add();
    topic.set_name(definition.name);
    topic.set_type(static_cast<v1::TopicType>(definition.type));  // same numbers
    topic.set_incomplete(true);
  }
  std::sort(affected.pointer_begin(), affected.pointer_end(),
            [](const auto* a, const auto* b) { return a->name() < b->name(); });
  MergeRows(affected, summary.topics,
            [](const v1::TopicFigures&, v1::TopicFigures& known) { known.set_incomplete(true); });
}

// Null: there is none.
template <class Row>
Row* FindRow(RepeatedPtrField<Row>& rows, const std::string& name) {
  const auto row =
      std::partition_point(rows.begin(), rows.end(), [&name](const Row& one) { return one.name() < name; });
  return row == rows.end() || row->name() != name ? nullptr : &*row;
}

void CountReader(const v1::Reading& reading, RepeatedPtrField<v1::TopicFigures>& topics) {
  v1::TopicFigures* const topic = FindRow(topics, reading.topic());
  if (topic == nullptr) return;
  topic->set_groups(topic->groups() + 1);
  topic->set_lag(std::max(topic->lag(), reading.backlog().lag()));
}

// Without a group, all messages of a topic are unconsumed.
void CountUnconsumed(v1::ShardReport& report) {
  std::map<std::string_view, int64_t> lags;
  for (const v1::GroupFigures& group : report.groups()) {
    for (const v1::Reading& reading : group.readings())
      lags[reading.topic()] = std::max(lags[reading.topic()], reading.backlog().lag());
  }
  for (v1::TopicFigures& topic : *report.mutable_topics()) {
    const auto lag = lags.find(topic.name());
    topic.set_unconsumed(lag == lags.end() ? topic.messages() : lag->second);
  }
}

void AddLosses(const Reports& reports, Summary& summary) {
  std::map<std::tuple<std::string, std::string, int>, v1::Loss> sums;
  for (const v1::ShardReport& report : reports.answers) {
    for (const v1::Loss& loss : report.losses()) {
      const auto [sum, is_new] = sums.try_emplace({loss.topic(), loss.group(), loss.kind()}, loss);
      if (is_new) continue;
      sum->second.set_messages(sum->second.messages() + loss.messages());
      if (IsBefore(sum->second.last(), loss.last())) *sum->second.mutable_last() = loss.last();
    }
  }
  for (const auto& [key, loss] : sums) {
    if (v1::TopicFigures* const topic = FindRow(summary.topics, loss.topic())) *topic->add_losses() = loss;
    if (v1::GroupFigures* const group = FindRow(summary.groups, loss.group())) *group->add_losses() = loss;
  }
}

// The counts of retries can be a moment old, so no topic gets more of them than the retry topic has.
void MoveRetriesToTheirTopics(v1::GroupFigures& group) {
  const auto is_of_retries = [](const v1::Reading& reading) {
    return reading.topic().starts_with(index::kRetryPrefix);
  };
  const auto of_retries = std::ranges::find_if(*group.mutable_readings(), is_of_retries);
  for (v1::Reading& reading : *group.mutable_readings()) {
    if (!reading.has_retries()) continue;
    v1::Backlog& moved = *reading.mutable_retries();
    if (of_retries == group.mutable_readings()->end()) {  // the question was about one topic
      AddMessages(moved, *group.mutable_backlog());
    } else {
      v1::Backlog& from = *of_retries->mutable_backlog();
      if (from.lag() == 0) moved.clear_oldest();
      moved.set_lag(std::min(moved.lag(), from.lag()));
      moved.set_in_flight(std::min({moved.in_flight(), from.in_flight(), moved.lag()}));
      moved.set_waiting_retry(std::min({moved.waiting_retry(), from.waiting_retry(), moved.lag()}));
      from.set_lag(from.lag() - moved.lag());
      from.set_in_flight(from.in_flight() - moved.in_flight());
      from.set_waiting_retry(from.waiting_retry() - moved.waiting_retry());
      if (from.lag() == 0) from.clear_oldest();
    }
    AddMessages(moved, *reading.mutable_backlog());
  }
}

void CompleteGroup(v1::GroupFigures& group, absl::Time now, Summary& summary) {
  group.set_incomplete(!summary.missing.empty());
  group.mutable_backlog()->set_in_rate(0);
  group.mutable_backlog()->set_done_rate(0);
  for (const v1::Reading& reading : group.readings()) AddBacklog(reading.backlog(), *group.mutable_backlog());
  for (const std::string& name : group.untracked_topics()) {
    v1::TopicFigures* const topic = FindRow(summary.topics, name);
    if (topic != nullptr && std::ranges::find(group.readings(), name, &v1::Reading::topic) == group.readings().end())
      topic->set_groups(topic->groups() + 1);
  }
  for (v1::Finding& cause : CausesOfLag(group, now)) group.mutable_causes()->Add(std::move(cause));
  MoveRetriesToTheirTopics(group);  // only now, because the causes compare each backlog with its own rates
  for (const v1::Reading& reading : group.readings()) CountReader(reading, summary.topics);
}

void AddTotals(Summary& summary) {
  v1::Totals& totals = summary.totals;
  totals.set_in_rate(0);
  totals.set_done_rate(0);
  for (const v1::TopicFigures& topic : summary.topics) {
    if (topic.queues() > 0) AddInRate(topic, totals);  // the others are only on missing shards
    if (!topic.name().starts_with('%')) totals.set_topics(totals.topics() + 1);
  }
  for (const v1::GroupFigures& group : summary.groups) {
    AddDoneRate(group.backlog(), totals);
    totals.set_lag(totals.lag() + group.backlog().lag());
    totals.set_waiting_dead_letters(totals.waiting_dead_letters() + group.waiting_dead_letters());
    if (IsTroubled(group)) totals.set_troubled_groups(totals.troubled_groups() + 1);
  }
}

}  // namespace

Summary Summarize(Reports& reports, absl::Time now, const std::vector<index::TopicDefinition>* definitions) {
  Summary summary;
  summary.missing = reports.missing;
  for (v1::ShardReport& report : reports.answers) {
    CountUnconsumed(report);
    if (report.has_overdue()) summary.overdue.push_back(report.overdue());
    MergeRows(*report.mutable_topics(), summary.topics, AddTopic);
    MergeRows(*report.mutable_groups(), summary.groups, AddGroup);
    summary.totals.set_delayed(summary.totals.delayed() + report.delayed());
  }
  if (definitions != nullptr) {
    AddTopicsOfMissingShards(*definitions, summary);
  } else if (!summary.missing.empty()) {
    for (v1::TopicFigures& topic : summary.topics) topic.set_incomplete(true);
  }
  AddLosses(reports, summary);
  for (v1::GroupFigures& group : summary.groups) CompleteGroup(group, now, summary);
  AddTotals(summary);
  return summary;
}

Summary PartOf(const admin::Team& team, const Summary& whole) {
  Summary part;
  part.missing = whole.missing;
  for (const v1::TopicFigures& topic : whole.topics) {
    if (!team.HasTopic(topic.name())) continue;
    v1::TopicFigures& own = *part.topics.Add() = topic;
    own.clear_lag();
    own.clear_unconsumed();
    admin::KeepOnly(own.mutable_losses(),
                    [&team](const v1::Loss& loss) { return loss.group().empty() || team.HasGroup(loss.group()); });
  }
  for (const v1::GroupFigures& group : whole.groups) {
    if (!team.HasGroup(group.name())) continue;
    *part.groups.Add() = group;
    for (const v1::Reading& reading : group.readings()) {
      if (v1::TopicFigures* const topic = FindRow(part.topics, reading.topic()))
        topic->set_lag(std::max(topic->lag(), reading.backlog().lag()));
    }
  }
  for (const v1::OverdueTransaction& overdue : whole.overdue) {
    if (team.HasTopic(overdue.topic())) part.overdue.push_back(overdue);
  }
  AddTotals(part);
  return part;
}

}  // namespace fulmar::insight
