#include "services/mirror/mirror.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/encoding/crc32c.h"
#include "services/mirror/differences.h"

namespace fulmar::mirror {
namespace {

constexpr absl::Duration kBetweenSurveys = absl::Seconds(2), kLongestBetweenCounts = absl::Seconds(20);
// Between the turns of a topic: the longer nothing has come, the longer.
constexpr absl::Duration kShortestPause = absl::Milliseconds(20), kLongestPause = absl::Seconds(1);

struct PacedCopy {
  PacedCopy(TopicCopy::Options options, TopicCopy::Env env) : copy(std::move(options), env) {}

  void PauseAfter(const TopicProgress& progress, absl::Duration now) {
    const bool has_copied = std::exchange(copied, progress.copied) != progress.copied;
    pause = has_copied ? kShortestPause : std::min(2 * pause, kLongestPause);
    due = has_copied && progress.behind > 0 ? now : now + pause;
  }

  TopicCopy copy;
  int64_t copied = 0;
  absl::Duration pause = kShortestPause, due;
};

}  // namespace

Mirror::Mirror(Options options, common::Files& files, const common::Clock& clock)
    : options_(std::move(options)),
      files_(files),
      clock_(clock),
      source_(options_.source, clock),
      target_(options_.target, clock) {
  threads_.emplace_back([this] {
    do {
      const absl::Status problem = LookAtSource();
      const absl::MutexLock lock(&mutex_);
      report_.problem = problem;
    } while (!stop_.WaitForNotificationWithTimeout(kBetweenSurveys));
  });
  for (size_t thread = 0; thread < options_.threads; ++thread)
    threads_.emplace_back([this, thread] { CopyTopics(thread); });
}

Mirror::~Mirror() {
  stop_.Notify();
  for (std::thread& thread : threads_) thread.join();
}

Report Mirror::MakeReport() const {
  const absl::MutexLock lock(&mutex_);
  Report report = report_;
  report.written = clock_.Now();
  return report;
}

absl::Status Mirror::LookAtSource() {
  const absl::Time began = clock_.Now();
  FULMAR_ASSIGN_OR_RETURN(RocketMqSource::Brokers found, source_.FindBrokers());
  source_.Use(found.masters);
  clusters_.merge(found.clusters);
  for (const auto& [name, address] : found.masters) brokers_.try_emplace(name);
  absl::Status problem;
  for (auto& [name, contents] : brokers_) {
    absl::StatusOr<BrokerContents> said = source_.ContentsOf(name);
    problem.Update(said.status());
    if (said.ok()) contents = *std::move(said);
    // Topics that were made without its queues would keep too few.
    if (contents.topics.empty()) FULMAR_RETURN_IF_ERROR(problem);
  }
  Plan plan = MakePlan(brokers_, clusters_, options_.topics);
  problem.Update(CheckHasChosen(plan, options_.topics));
  problem.Update(EnsureGroups(plan));
  if (problem.ok()) all_answered_ = began;
  ++surveys_;
  for (auto& [name, topic] : plan.topics) topic.survey = surveys_;
  if (problem.ok() && clock_.Steady() >= next_count_) CountAndCompare(plan, began);
  Publish({all_answered_, std::move(found.masters), std::move(plan)});
  return problem;
}

// It takes many requests, so in a large cluster not every survey does it.
void Mirror::CountAndCompare(const Plan& plan, absl::Time began) {
  const absl::Duration start = clock_.Steady();
  std::map<std::string, BrokerFacts> facts;
  Leftovers leftovers;
  absl::Status problem;
  for (const auto& [name, contents] : brokers_) {
    absl::StatusOr<BrokerFacts> said = source_.FactsOf(name, contents);
    problem.Update(said.status());
    if (!said.ok()) continue;
    problem.Update(CountLeftovers(source_, name, contents, *said, plan, absl::ToUnixMillis(began), leftovers));
    facts[name] = *std::move(said);
  }
  std::set<std::string> differences = FindDifferences(plan, facts);
  next_count_ = start + std::min(10 * (clock_.Steady() - start), kLongestBetweenCounts);
  const absl::MutexLock lock(&mutex_);
  report_.count_problem = problem.ok() ? problem : Annotate(problem, "what only RocketMQ has cannot be counted");
  report_.leftovers = std::move(leftovers);
  report_.counted = began;
  report_.differences = std::move(differences);
}

std::set<std::string> Mirror::FindDifferences(const Plan& plan, const std::map<std::string, BrokerFacts>& facts) {
  std::set<std::string> differences;
  for (const auto& [name, contents] : brokers_) {
    if (!facts.contains(name))
      differences.insert(absl::StrCat("the settings of RocketMQ's broker '", name, "' cannot be read"));
  }
  const absl::StatusOr<std::vector<BrokerSettings>> shards = target_.SettingsOfShards();
  if (!shards.ok()) differences.insert(absl::StrCat("Fulmar's settings cannot be read: ", shards.status().message()));
  for (const Finding& finding : DifferencesOf(plan, facts, shards.value_or(std::vector<BrokerSettings>())))
    differences.insert(finding.text);
  return differences;
}

// A group that cannot be made now is taken out of the plan: its first position would make it without its settings.
absl::Status Mirror::EnsureGroups(Plan& plan) {
  absl::Status problem;
  for (const auto& [group, its] : plan.groups) {
    const absl::Status made =
        groups_made_.contains(group) ? absl::OkStatus() : target_.EnsureGroup(group, its.settings);
    if (made.ok()) {
      groups_made_.insert(group);
      continue;
    }
    problem.Update(Annotate(made, absl::StrCat("group '", group, "' cannot be made in Fulmar")));
    for (auto& [name, topic] : plan.topics) topic.positions.erase(group);
    for (const std::string_view prefix : {kRetryPrefix, kDeadLetterPrefix})
      plan.topics.erase(absl::StrCat(prefix, group));
  }
  return problem;
}

void Mirror::Publish(Survey survey) {
  const absl::MutexLock lock(&mutex_);
  report_.planned = survey.time;
  report_.brokers.clear();
  for (const auto& [name, contents] : brokers_) report_.brokers.push_back(name);
  std::erase_if(report_.topics, [&](const auto& topic) { return !survey.plan.topics.contains(topic.first); });
  for (const auto& [name, topic] : survey.plan.topics) report_.topics.try_emplace(name);
  survey_ = std::make_shared<Survey>(std::move(survey));
}

void Mirror::CopyTopics(size_t thread) {
  RocketMqSource source(options_.source, clock_);
  FulmarTarget target(options_.target, clock_);
  const TopicCopy::Env env{source, target, files_, clock_};
  std::map<std::string, PacedCopy> copies;
  while (!stop_.WaitForNotificationWithTimeout(kShortestPause)) {
    mutex_.Lock();
    const std::shared_ptr<const Survey> survey = survey_;
    mutex_.Unlock();
    source.Use(survey->masters);
    std::erase_if(copies, [&](const auto& copy) { return !survey->plan.topics.contains(copy.first); });
    for (const auto& [name, plan] : survey->plan.topics) {
      if (common::Crc32c(name) % options_.threads != thread || stop_.HasBeenNotified()) continue;
      if (!copies.contains(name)) {
        const std::string path = absl::StrCat(options_.dir, "/", FileNameOf(name), ".json");
        copies.try_emplace(name, TopicCopy::Options{name, path, options_.moved_dir, options_.from_ms, options_.skip},
                           env);
      }
      PacedCopy& paced = copies.at(name);
      if (clock_.Steady() < paced.due) continue;
      const TopicProgress& progress = paced.copy.Turn(plan);
      paced.PauseAfter(progress, clock_.Steady());
      Note(name, progress, survey->time);
    }
  }
}

void Mirror::Note(const std::string& topic, const TopicProgress& progress, absl::Time surveyed) {
  const absl::MutexLock lock(&mutex_);
  const auto row = report_.topics.find(topic);
  if (row == report_.topics.end()) return;
  row->second.progress = progress;
  if (progress.complete) row->second.complete = surveyed;
}

}  // namespace fulmar::mirror
