#include "services/admin/cluster_survey.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "services/admin/problem_causes.h"
#include "services/admin/survey_merge.h"

namespace fulmar::admin {
namespace {

// Three such answers one after the other still fit into the five seconds that fulmarctl waits.
constexpr absl::Duration kPatience = absl::Milliseconds(1300);
// Brokers connect within a second, and announce themselves every two.
constexpr absl::Duration kAnnouncedWithin = absl::Milliseconds(3500), kBetweenRounds = absl::Milliseconds(100);

bool HaveAllAnnounced(const admin::v1::GetClusterStatusResponse& status) {
  const auto is_on_its_way = [](const admin::v1::ServiceStatus& process) {
    return (process.role() == "broker" && process.endpoint().empty()) ||
           std::ranges::any_of(process.causes(), IsUnreached);
  };
  return !status.shards().empty() && std::ranges::none_of(status.services(), is_on_its_way);
}

}  // namespace

// One survey. Ends when everybody whom anybody knows has answered, or has not.
class ClusterSurvey::Round : public std::enable_shared_from_this<Round> {
 public:
  Round(ClusterSurvey& survey, index::Done<admin::v1::GetClusterStatusResponse> done)
      : survey_(survey), done_(std::move(done)) {}

  void Start() {
    survey_.AskSelf([self = shared_from_this()](absl::StatusOr<admin::v1::GetClusterStatusResponse> own) {
      if (!own.ok()) return std::move(self->done_)(own.status());
      self->Take({.asked = {}, .said = *std::move(own)});
    });
  }

 private:
  void Take(SurveyAnswer answer) {
    std::vector<admin::v1::ServiceStatus> to_ask;
    bool ended = false;
    {
      absl::MutexLock lock(&mutex_);
      if (answer.said.ok()) {
        for (const admin::v1::ServiceStatus& known : answer.said->known()) {
          if (known.endpoint().empty())
            Keep({known, absl::NotFoundError("nobody knows its address")});
          else if (asked_.emplace(known.role(), known.endpoint()).second)
            to_ask.push_back(known);
          else
            others_.push_back(known);
        }
      }
      Keep(std::move(answer));
      open_ += to_ask.size();
      if (begun_) --open_;
      begun_ = true;
      ended = open_ == 0;
    }
    for (const admin::v1::ServiceStatus& process : to_ask) Ask(process);
    if (ended) End();
  }

  void Ask(const admin::v1::ServiceStatus& process) {
    admin::v1::GetClusterStatusRequest request;
    request.set_only_itself(true);
    survey_.ClientOf(process).Unary<admin::v1::GetClusterStatusResponse>(
        "GetClusterStatus", request, kPatience,
        [self = shared_from_this(), process](const grpc::Status& status, const grpc::ClientContext&,
                                             admin::v1::GetClusterStatusResponse& response) {
          if (status.ok()) return self->Take({process, std::move(response)});
          self->TakeSilent(process, {static_cast<absl::StatusCode>(status.error_code()), status.error_message()});
        });
  }

  // The gRPC library says that a handshake has failed, but not what was wrong with the certificate.
  void TakeSilent(const admin::v1::ServiceStatus& process, const absl::Status& why) {
    if (!absl::StrContains(why.message(), "handshake")) return Take({process, why});
    auto take = [self = shared_from_this(),
                 answer = SurveyAnswer{process, why}](const absl::StatusOr<absl::Time>& expiry) mutable {
      if (expiry.ok()) answer.asked.mutable_certificate_expiry()->set_seconds(absl::ToUnixSeconds(*expiry));
      self->Take(std::move(answer));
    };
    survey_.self_.read_expiry(process.endpoint(), std::move(take));
  }

  void Keep(SurveyAnswer answer) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { answers_.push_back(std::move(answer)); }

  void End() {
    std::vector<SurveyAnswer> answers;
    {
      absl::MutexLock lock(&mutex_);
      answers.swap(answers_);
      // What others say of one that is silent: which replica it is, whether they have ever reached it.
      for (admin::v1::ServiceStatus& other : others_) {
        for (const SurveyAnswer& answer : answers) {
          if (answer.asked.endpoint() != other.endpoint() || answer.said.ok()) continue;
          answers.push_back({std::move(other), answer.said.status()});
          break;
        }
      }
    }
    admin::v1::GetClusterStatusResponse status = MergeSurvey(answers);
    status.mutable_time()->set_seconds(absl::ToUnixSeconds(survey_.self_.clock.Now()));
    std::move(done_)(std::move(status));
  }

  ClusterSurvey& survey_;
  index::Done<admin::v1::GetClusterStatusResponse> done_;
  absl::Mutex mutex_;
  std::set<Place> asked_ ABSL_GUARDED_BY(mutex_);
  std::vector<SurveyAnswer> answers_ ABSL_GUARDED_BY(mutex_);
  std::vector<admin::v1::ServiceStatus> others_ ABSL_GUARDED_BY(mutex_);  // who was named again
  size_t open_ ABSL_GUARDED_BY(mutex_) = 0;
  bool begun_ ABSL_GUARDED_BY(mutex_) = false;
};

common::RpcClient& ClusterSurvey::ClientOf(const admin::v1::ServiceStatus& service) {
  absl::MutexLock lock(&mutex_);
  std::unique_ptr<common::RpcClient>& client = by_place_[{service.role(), service.endpoint()}];
  if (client == nullptr)
    client = std::make_unique<common::RpcClient>(clients_, make_channel_(service), "fulmar.admin.v1.AdminService");
  return *client;
}

void ClusterSurvey::AskSelf(index::Done<admin::v1::GetClusterStatusResponse> done) {
  view_.ClusterStatus([this, done = std::move(done)](absl::StatusOr<admin::v1::GetClusterStatusResponse> own) mutable {
    if (!own.ok()) return std::move(done)(own.status());
    own->set_process(self_.process);
    for (admin::v1::ServiceStatus& known : self_.known()) *own->add_known() = std::move(known);
    if (!self_.keeps_log) return std::move(done)(std::move(own));
    view_.ListReplicas({}, [own = *std::move(own), done = std::move(done)](
                               const absl::StatusOr<admin::v1::ListReplicasResponse>& replicas) mutable {
      if (replicas.ok()) *own.mutable_replicas() = replicas->shards();
      std::move(done)(std::move(own));
    });
  });
}

void ClusterSurvey::AskAll(index::Done<admin::v1::GetClusterStatusResponse> done) {
  auto look = [this, done = std::move(done)](absl::StatusOr<admin::v1::GetClusterStatusResponse> status) mutable {
    if (status.ok() && HaveAllAnnounced(*status)) has_heard_all_ = true;
    if (!AwaitsBrokers()) return std::move(done)(std::move(status));
    self_.executor.After(kBetweenRounds, [this, done = std::move(done)]() mutable { AskAll(std::move(done)); });
  };
  std::make_shared<Round>(*this, std::move(look))->Start();
}

bool ClusterSurvey::AwaitsBrokers() const {
  return self_.is_registry && !has_heard_all_ && self_.clock.Steady() - started_ < kAnnouncedWithin;
}

}  // namespace fulmar::admin
