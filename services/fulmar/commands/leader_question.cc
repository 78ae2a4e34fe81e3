#include "services/fulmar/commands/leader_question.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "fulmar/admin/v1/admin.pb.h"
#include "services/common/base/status.h"
#include "services/common/files/posix_files.h"
#include "services/common/grpc/addressee.h"
#include "services/common/grpc/rpc_client.h"
#include "services/common/grpc/tls_certificate.h"
#include "services/common/system/system_clock.h"
#include "services/fulmar/process/channels.h"

namespace fulmar {
namespace {

constexpr absl::Duration kTimeForReplica = absl::Seconds(5);

// What the replicas have said so far. Threads: any.
class ReplicaAnswers {
 public:
  explicit ReplicaAnswers(size_t asked) : open_(asked) {}

  void Add(const std::string& endpoint, const grpc::Status& status, const admin::v1::ListReplicasResponse& response) {
    const absl::MutexLock lock(&mutex_);
    --open_;
    if (!status.ok()) absl::StrAppend(&failures_, "; ", endpoint, ": ", status.error_message());
    for (const admin::v1::ShardReplicas& said : response.shards()) {
      // A replica names no address but its own.
      for (const admin::v1::Replica& replica : said.replicas()) {
        if (!replica.endpoint().empty()) by_id_[replica.id()] = said;
      }
    }
  }

  absl::StatusOr<backup::LeaderEnd> Await() {
    const absl::MutexLock lock(&mutex_, absl::Condition(this, &ReplicaAnswers::IsDecided));
    if (const std::optional<backup::LeaderEnd> end = ConfirmedEnd()) return *end;
    return absl::UnavailableError("no leader with a majority answers" + failures_);
  }

 private:
  bool IsDecided() const ABSL_SHARED_LOCKS_REQUIRED(mutex_) { return open_ == 0 || ConfirmedEnd().has_value(); }

  std::optional<backup::LeaderEnd> ConfirmedEnd() const ABSL_SHARED_LOCKS_REQUIRED(mutex_) {
    for (const auto& [id, said] : by_id_) {
      bool leads = false;
      int voters = 0, agreeing = 0;
      backup::LeaderEnd end{.term = {static_cast<int64_t>(said.term())}};
      for (const admin::v1::Replica& replica : said.replicas()) {
        leads = leads || (replica.id() == id && replica.role() == admin::v1::REPLICA_ROLE_LEADER);
        end.matched[replica.id()] = {static_cast<int64_t>(replica.matched())};
        end.index = std::max(end.index, end.matched[replica.id()]);
        if (replica.role() == admin::v1::REPLICA_ROLE_LEARNER) continue;
        ++voters;
        if (by_id_.contains(replica.id()) && by_id_.at(replica.id()).term() == said.term()) ++agreeing;
      }
      if (leads && 2 * agreeing > voters) return end;
    }
    return std::nullopt;
  }

  absl::Mutex mutex_;
  size_t open_ ABSL_GUARDED_BY(mutex_);
  std::map<uint64_t, admin::v1::ShardReplicas> by_id_ ABSL_GUARDED_BY(mutex_);
  std::string failures_ ABSL_GUARDED_BY(mutex_);
};

// Null: plaintext.
absl::StatusOr<std::unique_ptr<common::IdentityFiles>> IdentityOfServer(const backup::ReplicasNote& note) {
  if (note.tls_authority.empty()) return std::unique_ptr<common::IdentityFiles>();
  FULMAR_ASSIGN_OR_RETURN(const common::TlsIdentity identity,
                          common::LoadTlsIdentity(note.tls_certificate, note.tls_key, note.tls_authority));
  return common::IdentityFiles::Create(identity);
}

absl::Status SignAsServer(const backup::ReplicasNote& note, security::AccessControl& access) {
  if (note.acl.empty()) return absl::OkStatus();
  common::PosixFiles files;
  FULMAR_ASSIGN_OR_RETURN(const std::string text, common::ReadWholeFile(files, note.acl));
  FULMAR_ASSIGN_OR_RETURN(const std::shared_ptr<const security::Acl> acl, security::Acl::Parse(text, note.acl));
  access.Use(acl);
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<backup::LeaderEnd> AskLeader(const backup::ReplicasNote& note, const std::string& shard) {
  common::SystemClock clock;
  common::Metrics metrics;
  security::AccessControl access(clock, metrics);
  FULMAR_RETURN_IF_ERROR(SignAsServer(note, access));
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<common::IdentityFiles> identity, IdentityOfServer(note));
  const std::shared_ptr<grpc::ChannelCredentials> credentials = CredentialsOf(identity.get());

  ReplicaAnswers answers(note.endpoints.size());
  common::RpcClients all(&access);
  std::vector<std::unique_ptr<common::RpcClient>> clients;  // they cancel their calls when they go
  admin::v1::ListReplicasRequest request;
  request.set_shard(shard);
  for (const std::string& endpoint : note.endpoints) {
    clients.push_back(std::make_unique<common::RpcClient>(
        all, MakeChannel(endpoint, common::AddresseeOfLog(shard), credentials), "fulmar.admin.v1.AdminService"));
    clients.back()->Unary<admin::v1::ListReplicasResponse>(
        "ListReplicas", request, kTimeForReplica,
        [&answers, endpoint](const grpc::Status& status, const grpc::ClientContext&,
                             admin::v1::ListReplicasResponse& response) { answers.Add(endpoint, status, response); });
  }
  return answers.Await();
}

}  // namespace fulmar
