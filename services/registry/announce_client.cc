#include "services/registry/announce_client.h"

#include <algorithm>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "fulmar/registry/v1/registry.pb.h"
#include "services/common/grpc/rpc_client.h"
#include "services/registry/registry_convert.h"

namespace fulmar::registry {

// One stream to the registry.
class RemoteAnnounceSink::Stream final : public common::ClientStream<v1::Announcement, v1::AnnounceReply> {
 public:
  Stream(common::RpcClient& registry, const Reactions& reactions) : ClientStream(registry, "Announce"), on_replicas_(reactions.on_replicas) {}

  // A registry that restarts gets this stream as soon as it is back. The problem of `failed` stays until then.
  void AwaitRegistryOf(const Stream& failed) {
    context().set_wait_for_ready(true);
    std::string problem = failed.problem();
    absl::MutexLock lock(&mutex_);
    problem_ = std::move(problem);
  }

  // Many topics go in several messages, because the registry takes each in one step.
  void Announce(v1::Announcement announcement, bool last) {
    if (!is_usable()) return Cancel();  // the next period opens a new one
    google::protobuf::RepeatedPtrField<v1::AnnouncedTopic> topics;
    topics.Swap(announcement.mutable_topics());
    most_pieces_ = std::max(most_pieces_, topics.size() / kTopicsInPiece);
    for (v1::AnnouncedTopic& topic : topics) {
      if (announcement.topics_size() == kTopicsInPiece) {
        Write(announcement);
        announcement.clear_topics();
        announcement.clear_full();
        announcement.clear_deletions();
      }
      announcement.add_topics()->Swap(&topic);
    }
    if (last) WriteLast(announcement);
    else Write(announcement);
  }
  // False when the stream has ended or still works on more than a few earlier announcements (a registry that hangs).
  bool is_usable() const { return !ended() && unwritten() < kMaxWaiting + most_pieces_; }
  bool ended() const {
    absl::MutexLock lock(&mutex_);
    return ended_;
  }
  // The registry did not take what it was told: it has to be told everything again.
  bool refused() const {
    absl::MutexLock lock(&mutex_);
    return refused_;
  }
  std::string problem() const {
    absl::MutexLock lock(&mutex_);
    return problem_;
  }

 private:
  static constexpr int kMaxWaiting = 4;
  static constexpr int kTopicsInPiece = 500;

  void OnMessage(v1::AnnounceReply& reply) override {
    if (on_replicas_ != nullptr) {
      std::vector<std::pair<uint64_t, std::string>> replicas;
      for (const v1::ReplicaEndpoint& replica : reply.replicas()) replicas.emplace_back(replica.replica(), replica.endpoint());
      on_replicas_(replicas);
    }
    absl::MutexLock lock(&mutex_);
    refused_ = !reply.accepted();
    problem_ = reply.problem();
  }
  void OnEnd(const grpc::Status& status) override {
    absl::MutexLock lock(&mutex_);
    ended_ = true;
    if (!status.ok()) problem_ = status.error_message();
    if (status.error_code() == grpc::StatusCode::UNIMPLEMENTED) {
      problem_ = "this server takes no brokers; broker.registries must name processes that were started as `fulmar registry`";
    }
  }

  const decltype(Reactions::on_replicas) on_replicas_;
  int most_pieces_ = 0;  // that an announcement has needed beyond its first
  mutable absl::Mutex mutex_;
  bool ended_ ABSL_GUARDED_BY(mutex_) = false;
  bool refused_ ABSL_GUARDED_BY(mutex_) = false;
  std::string problem_ ABSL_GUARDED_BY(mutex_);
};

RemoteAnnounceSink::RemoteAnnounceSink(common::RpcClient& registry, Reactions reactions) : registry_(registry), reactions_(std::move(reactions)) {}

RemoteAnnounceSink::~RemoteAnnounceSink() {
  if (stream_ != nullptr) stream_->Cancel();
}

bool RemoteAnnounceSink::TakeFresh() {
  if (stream_ != nullptr) {
    Report(stream_->problem());
    if (stream_->is_usable() && !stream_->refused()) return false;
  }
  const std::shared_ptr<Stream> last = std::exchange(stream_, std::make_shared<Stream>(registry_, reactions_));
  // Only a stream that does not wait can tell why it fails. So one that has waited in vain is followed by such a one.
  if (last != nullptr) last->ended() ? stream_->AwaitRegistryOf(*last) : last->Cancel();
  stream_->Start();
  return true;
}

void RemoteAnnounceSink::Send(const Announcement& announcement) {
  if (stream_ != nullptr) stream_->Announce(ToProto(announcement), /*last=*/false);
}

void RemoteAnnounceSink::Leave(const std::string& shard, uint64_t replica, uint64_t log) {
  if (stream_ == nullptr) return;
  v1::Announcement announcement;
  announcement.set_shard(shard);
  announcement.set_replica(replica);
  announcement.set_log(log);
  announcement.set_leaving(true);
  announcement.set_endpoint("127.0.0.1:1");
  announcement.mutable_lease()->set_seconds(1);
  stream_->Announce(announcement, /*last=*/true);
}

void RemoteAnnounceSink::Report(const std::string& problem) {
  if (problem == last_problem_) return;
  last_problem_ = problem;
  reactions_.on_problem(problem);
}

}  // namespace fulmar::registry
