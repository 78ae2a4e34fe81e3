#include "services/replication/replication_handler.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/format_version.h"
#include "services/common/base/bytes.h"
#include "services/common/monitoring/log.h"
#include "services/replication/replica_wire.h"

namespace fulmar::replication {

// One stream of another replica.
class ReplicaStream final : public common::ServerReactor {
 public:
  ReplicaStream(common::ServerCall& call, ReplicationHandler& handler) : ServerReactor(call), handler_(handler) {
    handler_.open_.Add(call);
    call.Write({});  // Accepted
    call.Read();
  }

 private:
  bool Take(std::string_view message) override {
    handler_.messages_.Add();
    handler_.bytes_.Add(message.size());
    const common::SharedBytes bytes = Own();
    Sender from;
    log::ReplicaMessage in;
    if (!DecodeReplicaMessage(bytes, from, in)) {
      end_ = {grpc::StatusCode::INVALID_ARGUMENT, "this is no message of a replica"};
    } else if (from.shard != handler_.shard_ || in.to != handler_.id_) {
      end_ = {grpc::StatusCode::FAILED_PRECONDITION,
              absl::StrCat("this is replica ", handler_.id_, " of '", handler_.shard_, "', and the message is for replica ", in.to, " of '", from.shard, "'")};
    } else if (const uint64_t own = handler_.log_ ? handler_.log_() : 0; own != 0 && from.log != 0 && own != from.log) {
      end_ = {grpc::StatusCode::FAILED_PRECONDITION,
              absl::StrCat("this is replica ", handler_.id_, " of another log that is called '", handler_.shard_, "': two clusters have been mixed up (see server.data of both, and server.peers, or broker.replicas and broker.registries)")};
      FULMAR_LOG_EVERY(absl::Seconds(10), kError, "message_of_another_log",
                       {{"shard", handler_.shard_}, {"replica", from.id}, {"from", context().peer()}, {"effect", "it is refused"}});
    } else if (const uint32_t version = std::max(handler_.format_version_(), kOldestRunningFormat); from.newest_format_version < version) {
      end_ = {grpc::StatusCode::FAILED_PRECONDITION, absl::StrCat("the log of '", handler_.shard_, "' needs format version ", version, ", and the program of replica ", from.id,
                                                                  " knows versions up to ", std::max(from.newest_format_version, kFirstFormatVersion), ": start it with the newer program")};
      FULMAR_LOG_EVERY(absl::Seconds(10), kError, "replica_too_old", {{"shard", handler_.shard_}, {"replica", from.id}, {"why", end_.error_message()}});
    } else if (const absl::Status allowed = context().caller().CheckService(context().Header(":path")); !allowed.ok()) {
      end_ = {grpc::StatusCode::PERMISSION_DENIED, std::string(allowed.message())};  // his right was withdrawn
    } else {
      handler_.deliver_(std::move(in));
      return true;
    }
    return false;
  }
  void OnReadDone(bool ok) override {
    if (!ok) return Finish(end_);
    call().Read();
  }
  void OnCancel() override { Finish(grpc::Status::CANCELLED); }
  void OnDone() override {
    handler_.open_.Remove(call());
    delete this;
  }

  ReplicationHandler& handler_;
  grpc::Status end_;
};

ReplicationHandler::ReplicationHandler(std::string shard, uint64_t id, common::Metrics& metrics, Deliver deliver, std::function<uint64_t()> log)
    : RpcService("fulmar.replication.v1.Replication"),
      shard_(std::move(shard)),
      id_(id),
      deliver_(std::move(deliver)),
      log_(std::move(log)),
      messages_(metrics.AddCounter("fulmar_replication_received_messages_total", "Messages received from other replicas.")),
      bytes_(metrics.AddCounter("fulmar_replication_received_bytes_total", "Bytes received from other replicas.")) {
  AddBidi("Carry", &ReplicationHandler::Carry);
}

void ReplicationHandler::Carry(common::ServerCall* call) { new ReplicaStream(*call, *this); }

}  // namespace fulmar::replication
