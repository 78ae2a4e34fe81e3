#include "services/fulmar/roles/drain_notes.h"

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "services/common/monitoring/log.h"
#include "services/offset/drain_marks_convert.h"

namespace fulmar {
namespace {

// A line for each shard: "shard-1 drained 1798519200000000", or "in-use".
std::string DrainsText(const offset::DrainMarks& marks) {
  std::string text;
  for (const auto& [shard, mark] : marks)
    absl::StrAppend(&text, shard, mark.drained ? " drained " : " in-use ", mark.version, "\n");
  return text;
}

// Passes over damaged lines, which the other brokers have, too.
offset::DrainMarks ParseDrains(const std::string& text) {
  offset::DrainMarks marks;
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    const std::vector<std::string> words = absl::StrSplit(line, ' ');
    int64_t version = 0;
    if (words.size() == 3 && (words[1] == "drained" || words[1] == "in-use") && absl::SimpleAtoi(words[2], &version))
      marks[words[0]] = {words[1] == "drained", version};
  }
  return marks;
}

absl::Duration PauseAfterExchange(const grpc::Status& status) {
  if (status.error_code() == grpc::StatusCode::UNAVAILABLE) return absl::Milliseconds(250);  // it may come back empty
  return status.ok() ? absl::Seconds(1) : absl::Seconds(2);
}

}  // namespace

DrainNotes::DrainNotes(Process& process, common::ReplicaChannels offset_replicas)
    : process_(process),
      channels_(std::move(offset_replicas)),
      path_(process.options().server.data + "/drained-shards"),
      marks_(ParseDrains(common::ReadWholeFile(process.machine().files, path_).value_or(""))) {}

void DrainNotes::Start() {
  channels_.Follow(this, [this](const common::ReplicaChannels::List& channels) {
    process_.control().Post([this, channels] { Follow(channels); });
  });
}

void DrainNotes::Follow(const common::ReplicaChannels::List& channels) {
  std::erase_if(replicas_, [&](const auto& replica) { return std::ranges::count(channels, replica.first) == 0; });
  for (const Channel& channel : channels) {
    std::shared_ptr<common::RpcClient>& replica = replicas_[channel];
    if (replica != nullptr) continue;
    replica =
        std::make_shared<common::RpcClient>(process_.server().clients(), channel, "fulmar.offset.v1.OffsetService");
    Exchange(replica);
  }
}

void DrainNotes::Exchange(const std::weak_ptr<common::RpcClient>& replica) {
  auto answered = [this, replica](const grpc::Status& status, const grpc::ClientContext&,
                                  offset::v1::DrainMarks& answer) {
    process_.control().Post([this, replica, marks = offset::MarksFrom(answer), pause = PauseAfterExchange(status)] {
      Take(marks);
      process_.control().After(pause, [this, replica] { Exchange(replica); });
    });
  };
  if (const std::shared_ptr<common::RpcClient> client = replica.lock())
    client->Unary<offset::v1::DrainMarks>("ExchangeDrains", offset::ToProto(marks_), absl::Seconds(2), answered);
}

void DrainNotes::Take(const offset::DrainMarks& marks) {
  if (offset::TakeNewer(marks, marks_).empty() && !unwritten_) return;
  const absl::Status written = common::ReplaceFile(process_.machine().files, path_, DrainsText(marks_));
  unwritten_ = !written.ok();
  if (unwritten_) FULMAR_LOG_EVERY(absl::Minutes(10), kWarn, "drains_not_noted", {{"error", written}});
}

}  // namespace fulmar
