#include "services/gateway/stream/leg.h"

#include <atomic>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/stream/stream_handler.h"
#include "services/common/errors.h"
#include "services/common/grpc/rpc_client.h"
#include "services/gateway/passed_call_handler.h"

namespace fulmar::gateway {
namespace {

constexpr int kLegWindowBytes = 1 << 20;
constexpr size_t kMostUntakenBytes = 512 << 10;

size_t MemoryOf(const common::SharedBytes& response) { return response.size() + 256; }

// The error as the shard has made it, with its code.
absl::Status EndOfLeg(const grpc::Status& status, const grpc::ClientContext& context, const std::string& leader) {
  if (status.ok()) return absl::OkStatus();
  const auto& trailers = context.GetServerTrailingMetadata();
  if (const auto code = trailers.find(broker::kStreamCodeTrailer); code != trailers.end()) {
#define FULMAR_REMAKE_ERROR(name, absl_code, v2_name, v2_number, retry) \
  if (code->second == #v2_number) return errors::name(status.error_message());
    FULMAR_ERRORS(FULMAR_REMAKE_ERROR)
#undef FULMAR_REMAKE_ERROR
  }
  if (status.error_code() != grpc::StatusCode::UNIMPLEMENTED) return ErrorOf(status, leader);
  return absl::UnimplementedError(absl::StrCat(leader, " is too old for streams; upgrade it"));
}

}  // namespace

grpc::ChannelArguments LegArguments(grpc::ChannelArguments arguments) {
  arguments.SetInt(GRPC_ARG_HTTP2_STREAM_LOOKAHEAD_BYTES, kLegWindowBytes);
  arguments.SetInt(GRPC_ARG_HTTP2_BDP_PROBE, 0);  // would widen the window
  return arguments;
}

// Its reactions come on the thread "rpc-client".
class Leg::Call final : public common::ClientStreamCall {
 public:
  Call(Leg& leg, const ShardsClient::Leader& leader, const char* method, common::Executor& loop,
       std::function<void()> wake)
      : ClientStreamCall(*leader.streams, method),
        leg_(&leg),
        leader_(leader.name),
        loop_(loop),
        wake_(std::move(wake)) {}

  using ClientStreamCall::WriteBytes;
  void Taken(size_t bytes) {
    const size_t before = untaken_bytes_.fetch_sub(bytes);
    if (before > kMostUntakenBytes && before - bytes <= kMostUntakenBytes) GoOn();
  }
  void Leave() {
    if (leg_.exchange(nullptr) == nullptr) return;
    Cancel();
    GoOn();  // a call that is held would not read its end
  }

 private:
  template <class Change>
  void Tell(Change change) {
    loop_.Post([this, self = shared_from_this(), change = std::move(change)] {
      if (leg_ == nullptr) return;
      change(*leg_);
      wake_();
    });
  }
  bool Take(grpc::ByteBuffer& bytes) override {
    const common::SharedBytes response = common::ToOutBytes(bytes).body;
    if ((untaken_bytes_ += MemoryOf(response)) > kMostUntakenBytes && leg_ != nullptr) Hold();
    Tell([response](Leg& leg) { leg.responses_.push_back(response); });
    return true;
  }
  void OnEnd(const grpc::Status& status) override {
    Tell([end = EndOfLeg(status, context(), leader_)](Leg& leg) { leg.end_ = end; });
  }

  std::atomic<Leg*> leg_;  // only the loop changes and follows it
  const std::string leader_;
  common::Executor& loop_;
  const std::function<void()> wake_;
  std::atomic<size_t> untaken_bytes_ = 0;
};

Leg::Leg(const ShardsClient::Leader& leader, const char* method, const common::CallContext& client,
         common::Executor& loop, std::function<void()> wake)
    : shard_(leader.shard),
      term_(leader.term),
      call_(std::make_shared<Call>(*this, leader, method, loop, std::move(wake))) {
  for (const auto& [key, value] : MetadataOf(client)) call_->context().AddMetadata(key, value);
  call_->Start();
}

Leg::~Leg() { call_->Leave(); }

void Leg::Write(const common::OutBytes& request) {
  const auto release = [](void* body) { delete static_cast<common::SharedBytes*>(body); };
  grpc::Slice parts[2];
  size_t count = 0;
  if (!request.head.empty()) parts[count++] = grpc::Slice(request.head);
  if (!request.body.empty()) {
    parts[count++] = grpc::Slice(const_cast<char*>(request.body.view().data()), request.body.size(), release,
                                 new common::SharedBytes(request.body));
  }
  call_->WriteBytes(grpc::ByteBuffer(parts, count), /*last=*/false);
}

void Leg::WritesDone() { call_->WritesDone(); }

void Leg::Cancel(const absl::Status& why) {
  call_->Leave();
  if (!end_.has_value()) end_ = why;
}

std::optional<common::SharedBytes> Leg::Next() {
  if (responses_.empty()) return std::nullopt;
  common::SharedBytes response = std::move(responses_.front());
  responses_.pop_front();
  call_->Taken(MemoryOf(response));
  return response;
}

}  // namespace fulmar::gateway
