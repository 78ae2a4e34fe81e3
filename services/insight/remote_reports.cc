#include "services/insight/remote_reports.h"

#include <set>
#include <string>

namespace fulmar::insight {
namespace {

// A silent shard holds up the page for so long. Searches may have to read much.
constexpr absl::Duration kPatience = absl::Seconds(3), kSearchPatience = absl::Seconds(10);

// Empty: the question is about all topics.
std::string TopicOf(const v1::ShardQuestion& question) {
  if (question.has_history()) return question.history().topic();
  if (question.has_reset()) return question.reset().topic();
  if (question.has_messages()) return question.messages().find().topic();
  if (question.has_traces()) return question.traces().topic();
  if (question.has_transactions()) return question.transactions().topic();
  if (question.has_deliveries()) return question.deliveries().topic();
  if (question.has_channels()) return question.channels().topic();
  return question.topic();
}

}  // namespace

void RemoteReports::AskFor(std::stop_token caller_gone, const v1::ShardQuestion& question, index::Done<Reports> done) {
  // The reports of the shards that have announced themselves so far would pass for those of all.
  if (survey_.AwaitsBrokers()) {
    return survey_.AskAll([this, caller_gone, question,
                           done = std::move(done)](const absl::StatusOr<v1::GetClusterStatusResponse>&) mutable {
      AskFor(caller_gone, question, std::move(done));
    });
  }
  const std::set<std::string> shards = leaders_.ShardsOf(TopicOf(question));
  if (shards.empty())
    return std::move(done)(absl::UnavailableError("no broker has announced itself to this registry yet"));
  const absl::Duration patience = question.has_messages() || question.has_traces() ? kSearchPatience : kPatience;
  auto collect = [done = std::move(done)](admin::ShardAnswers<v1::ShardReport> answers) mutable {
    ReportCollector collector;
    for (auto& answer : answers) collector.Take(answer.shard, std::move(answer.response));
    std::move(done)(std::move(collector).Finish());
  };
  leaders_.AskAll<v1::ShardReport>(shards, "Report", question, patience, std::move(collect), caller_gone);
}

}  // namespace fulmar::insight
