#ifndef FULMAR_INSIGHT_REPORTS_H_
#define FULMAR_INSIGHT_REPORTS_H_

#include <grpcpp/support/status.h>

#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "fulmar/admin/v1/insight.pb.h"
#include "services/common/grpc/grpc_status.h"
#include "services/index/ports.h"

namespace fulmar::insight {

namespace v1 = ::fulmar::admin::v1;
using MissingShards = google::protobuf::RepeatedPtrField<v1::MissingShard>;

using common::ToGrpc;

// What the shards have answered to one question.
struct Reports {
  std::vector<v1::ShardReport> answers;
  MissingShards missing;
};

// Sorts the answers of shards into reports, missing shards and errors. One thread at a time.
class ReportCollector {
 public:
  void Take(const std::string& shard, absl::StatusOr<v1::ShardReport> answer);
  // Errors: the first one that blames the question; NotFound if every shard says so.
  absl::StatusOr<Reports> Finish() &&;

 private:
  Reports reports_;
  absl::Status error_, not_found_;
};

// The shards that a process can ask: its own, or all of the cluster. Any thread may call; `done` runs once, on any
// thread.
class ReportSource {
 public:
  virtual ~ReportSource() = default;
  void Ask(const v1::ShardQuestion& question, index::Done<Reports> done) { AskFor({}, question, std::move(done)); }
  // The same for a caller that may go. The shards then end their searches, and count as missing.
  virtual void AskFor(std::stop_token caller_gone, const v1::ShardQuestion& question, index::Done<Reports> done) = 0;
};

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_REPORTS_H_
