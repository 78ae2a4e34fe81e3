#include "services/insight/remote_reports.h"

#include <optional>
#include <vector>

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
  return question.topic();
}

// Calls `done` when the last shard has answered.
class Round {
 public:
  Round(size_t shards, index::Done<Reports> done) : left_(shards), done_(std::move(done)) {}

  void Take(const std::string& shard, absl::StatusOr<v1::ShardReport> answer) {
    {
      absl::MutexLock lock(&mutex_);
      collector_.Take(shard, std::move(answer));
      if (--left_ > 0) return;
    }
    std::move(done_)(std::move(collector_).Finish());
  }

 private:
  absl::Mutex mutex_;
  size_t left_;
  ReportCollector collector_;
  index::Done<Reports> done_;
};

}  // namespace

void RemoteReports::Ask(const v1::ShardQuestion& question, index::Done<Reports> done) {
  const std::set<std::string> shards = ShardsFor(question);
  if (shards.empty())
    return std::move(done)(absl::UnavailableError("no broker has announced itself to this registry yet"));
  const auto round = std::make_shared<Round>(shards.size(), std::move(done));
  const absl::Duration patience = question.has_messages() || question.has_traces() ? kSearchPatience : kPatience;
  for (const std::string& shard : shards) {
    const std::optional<registry::BrokerView> leader = table_.LeaderOf(shard);
    if (!leader) {
      round->Take(shard, absl::UnavailableError("it has no leader"));
      continue;
    }
    const auto take = [round, shard](const grpc::Status& status, const grpc::ClientContext&, v1::ShardReport& report) {
      if (status.ok()) return round->Take(shard, std::move(report));
      round->Take(shard, absl::Status(static_cast<absl::StatusCode>(status.error_code()), status.error_message()));
    };
    ClientOf(ToString(leader->endpoint)).Unary<v1::ShardReport>("Report", question, patience, take);
  }
}

std::set<std::string> RemoteReports::ShardsFor(const v1::ShardQuestion& question) const {
  if (const std::optional<index::TopicDefinition> topic = table_.FindTopic(TopicOf(question))) {
    const std::vector<std::string> holders = index::HoldersOf(*topic);
    return {holders.begin(), holders.end()};
  }
  std::set<std::string> shards;
  for (const registry::BrokerView& broker : table_.Expected()) shards.insert(broker.shard);
  return shards;
}

common::RpcClient& RemoteReports::ClientOf(const std::string& endpoint) {
  absl::MutexLock lock(&mutex_);
  std::unique_ptr<common::RpcClient>& client = by_endpoint_[endpoint];
  if (client == nullptr)
    client =
        std::make_unique<common::RpcClient>(clients_, make_channel_(endpoint), "fulmar.admin.v1.ShardReportService");
  return *client;
}

}  // namespace fulmar::insight
