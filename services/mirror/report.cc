#include "services/mirror/report.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "services/common/base/status.h"
#include "services/mirror/loose_json.h"

namespace fulmar::mirror {
namespace {

absl::Status ProblemIn(const nlohmann::json& object, const char* name = "problem") {
  const std::string text = TextIn(object, name);
  return text.empty() ? absl::OkStatus() : absl::UnavailableError(text);
}

nlohmann::json JsonOf(const std::map<std::string, GroupProgress>& groups) {
  nlohmann::json all = nlohmann::json::object();
  for (const auto& [name, group] : groups) {
    all[name] = {{"moved", group.has_moved}, {"repeats", group.repeats}, {"replayed", group.replayed},
                 {"ahead", group.ahead},     {"direct", group.direct},   {"skips", group.skips}};
  }
  return all;
}

std::map<std::string, GroupProgress> GroupsIn(const nlohmann::json& topic) {
  std::map<std::string, GroupProgress> groups;
  for (const auto& [name, group] : ObjectIn(topic, "groups").items()) {
    groups[name] = {FlagIn(group, "moved"),   NumberIn(group, "repeats"), NumberIn(group, "replayed"),
                    NumberIn(group, "ahead"), NumberIn(group, "direct"),  FlagIn(group, "skips")};
  }
  return groups;
}

// Empty: no group has moved yet.
std::string SidesOfGroups(const std::map<std::string, Report::Topic>& topics) {
  std::set<std::string> moved, others;
  for (const auto& [name, topic] : topics) {
    for (const auto& [group, progress] : topic.progress.groups) (progress.has_moved ? moved : others).insert(group);
  }
  if (moved.empty()) return "";
  for (const std::string& group : moved) others.erase(group);
  return absl::StrCat("groups that have moved: ", absl::StrJoin(moved, ", "),
                      "\ngroups that have not: ", others.empty() ? "none" : absl::StrJoin(others, ", "), "\n");
}

std::string Ago(absl::Time time, absl::Time now) {
  if (time == absl::UnixEpoch()) return "not yet";
  return absl::StrCat(absl::FormatDuration(absl::Ceil(now - time, absl::Seconds(1))), " ago");
}

}  // namespace

int64_t Report::Sum(int64_t TopicProgress::*count) const {
  int64_t sum = 0;
  for (const auto& [name, topic] : topics) sum += topic.progress.*count;
  return sum;
}

int64_t Report::CountOf(const LeftoverKind& kind) const {
  const auto found = leftovers.find(std::string(kind.name));
  return found == leftovers.end() ? 0 : found->second;
}

absl::Time Report::Complete() const {
  absl::Time complete = planned;
  for (const auto& [name, topic] : topics) complete = std::min(complete, topic.complete);
  return complete;
}

absl::Status Report::Health() const {
  FULMAR_RETURN_IF_ERROR(problem);
  for (const auto& [name, topic] : topics) {
    if (!topic.progress.problem.ok()) return Annotate(topic.progress.problem, absl::StrCat("topic '", name, "'"));
  }
  return absl::OkStatus();
}

std::string Report::ToJson() const {
  nlohmann::json rows = nlohmann::json::object();
  for (const auto& [name, topic] : topics) {
    const TopicProgress& progress = topic.progress;
    rows[name] = {{"behind", progress.behind},
                  {"copied", progress.copied},
                  {"missed", progress.missed},
                  {"unreadable", progress.unreadable},
                  {"groups", JsonOf(progress.groups)},
                  {"notes", progress.notes},
                  {"leftOut", progress.left_out},
                  {"completeMs", absl::ToUnixMillis(topic.complete)},
                  {"problem", progress.problem.message()}};
  }
  const nlohmann::json all = {{"writtenMs", absl::ToUnixMillis(written)},
                              {"plannedMs", absl::ToUnixMillis(planned)},
                              {"brokers", brokers},
                              {"topics", rows},
                              {"onlyInRocketMq", leftovers},
                              {"countedMs", absl::ToUnixMillis(counted)},
                              {"countProblem", count_problem.message()},
                              {"differences", differences},
                              {"problem", problem.message()}};
  return all.dump(2, ' ', /*ensure_ascii=*/false, nlohmann::json::error_handler_t::replace) + "\n";
}

absl::StatusOr<Report> Report::Parse(std::string_view json) {
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json all, ParseLooseJson(json, "the mirror's report"));
  Report report;
  report.written = absl::FromUnixMillis(NumberIn(all, "writtenMs"));
  report.planned = absl::FromUnixMillis(NumberIn(all, "plannedMs"));
  report.problem = ProblemIn(all);
  report.leftovers = NumbersIn(all, "onlyInRocketMq");
  report.counted = absl::FromUnixMillis(NumberIn(all, "countedMs"));
  report.count_problem = ProblemIn(all, "countProblem");
  for (const nlohmann::json& broker : ListIn(all, "brokers")) {
    if (broker.is_string()) report.brokers.push_back(broker.get<std::string>());
  }
  for (const nlohmann::json& difference : ListIn(all, "differences")) {
    if (difference.is_string()) report.differences.insert(difference.get<std::string>());
  }
  for (const auto& row : ObjectIn(all, "topics").items()) {
    Topic& topic = report.topics[row.key()];
    topic.complete = absl::FromUnixMillis(NumberIn(row.value(), "completeMs"));
    topic.progress = {.behind = NumberIn(row.value(), "behind"),
                      .copied = NumberIn(row.value(), "copied"),
                      .missed = NumberIn(row.value(), "missed"),
                      .unreadable = NumberIn(row.value(), "unreadable"),
                      .left_out = NumbersIn(row.value(), "leftOut"),
                      .problem = ProblemIn(row.value()),
                      .groups = GroupsIn(row.value())};
    for (const nlohmann::json& note : ListIn(row.value(), "notes")) {
      if (note.is_string()) topic.progress.notes.push_back(note.get<std::string>());
    }
  }
  return report;
}

std::string Report::ToText(absl::Time now) const {
  int width = 5;
  for (const auto& [name, topic] : topics) width = std::max(width, static_cast<int>(name.size()));
  std::string table =
      absl::StrFormat("brokers of RocketMQ: %s\n\n%-*s  %10s  %10s  %6s  %s\n", absl::StrJoin(brokers, ", "), width,
                      "TOPIC", "COPIED", "BEHIND", "GROUPS", "COMPLETE");
  std::string notes = SidesOfGroups(topics);
  for (const std::string& difference : differences) absl::StrAppend(&notes, difference, "\n");
  for (const auto& [name, topic] : topics) {
    const TopicProgress& progress = topic.progress;
    absl::StrAppendFormat(&table, "%-*s  %10d  %10d  %6d  %s\n", width, name, progress.copied, progress.behind,
                          progress.left_out.size(), Ago(topic.complete, now));
    if (!progress.problem.ok()) absl::StrAppend(&notes, name, ": ", progress.problem.message(), "\n");
    for (const std::string& note : progress.notes) absl::StrAppend(&notes, name, ": ", note, "\n");
    if (progress.unreadable > 0)
      absl::StrAppend(&notes, name, ": ", progress.unreadable,
                      " messages are in queues that nobody can read; raise readQueueNums in RocketMQ\n");
    if (progress.missed > 0)
      absl::StrAppend(&notes, name, ": RocketMQ deleted ", progress.missed, " messages before they were copied\n");
    for (const auto& [group, messages] : progress.left_out) {
      if (messages > 0)
        absl::StrAppend(&notes, name, ": group '", group, "' has yet to consume ", messages,
                        " messages from before mirror.from; do not switch it before it has\n");
    }
  }
  for (const LeftoverKind& kind : kLeftoverKinds) {
    if (CountOf(kind) > 0) absl::StrAppend(&notes, "only in RocketMQ: ", CountOf(kind), " ", kind.text, "\n");
  }
  if (!count_problem.ok()) absl::StrAppend(&notes, count_problem.message(), "\n");
  return notes.empty() ? table : absl::StrCat(table, "\n", notes);
}

}  // namespace fulmar::mirror
