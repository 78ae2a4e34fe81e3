#ifndef FULMAR_COMMON_SECURITY_ACCESS_CONTROL_H_
#define FULMAR_COMMON_SECURITY_ACCESS_CONTROL_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "services/common/monitoring/metrics.h"
#include "services/common/security/acl.h"
#include "services/common/security/signature.h"
#include "services/common/system/clock.h"

namespace fulmar::security {

class AccessControl;
class AuditTrail;
class IssuerKeys;
class Tokens;

// With it a process of the cluster names the user in whose name it asks: Caller::ToPassOn(). From others it means nothing.
inline constexpr const char* kPassedForHeader = "x-fulmar-for";
// Official clients send their security token in it. With a call that is passed on, it has the token of the client.
inline constexpr const char* kSessionTokenHeader = "x-mq-session-token";

// What an RPC asks of whoever calls it, before it looks at names: a right of this kind, on whatever.
enum class Need {
  kNothing,  // also of callers who do not say who they are
  kKnown,    // to be a user
  kPub,      // to send to some topic
  kRoute,    // to send to some topic or to receive from one
  kGroup,    // to be a member of some group
  kConsume,  // to receive from some topic as some group
  kView,     // `view` or `admin`; such a call changes nothing
  kViewOwn,  // the same, or to manage anything; the method narrows its answer to what the caller manages
  kManage,   // `admin`, or to manage anything; the method checks the names
  kAdmin,
  kService,
};

// Who makes a call, and the one thing that says what he may do. Cheap to copy; one that was made without AccessControl may do everything.
//
// Each Check is answered by the ACL of that moment: what a new file withdraws is gone for streams and waiting receives, too. A refusal is
// errors::Unauthorized with a sentence for the client, counted, and a line in the audit log.
// Threads: any. Borrows the AccessControl, which outlives all calls.
class Caller {
 public:
  Caller() = default;
  // False: everything is allowed, and nothing asked.
  bool is_limited() const { return seen_ != nullptr; }

  absl::Status CheckPub(std::string_view topic) const;
  absl::Status CheckSub(std::string_view topic) const;
  absl::Status CheckGroup(std::string_view group) const;
  // A route is for those who send and those who receive.
  absl::Status CheckRoute(std::string_view topic) const;
  // `group` may be empty where the protocol lets clients receive without one: then any group will do.
  absl::Status CheckConsume(std::string_view group, std::string_view topic) const;
  absl::Status CheckManageTopic(std::string_view topic) const;
  absl::Status CheckManageGroup(std::string_view group) const;
  // Whether the caller's use of a missing topic or group may create it, by the rights when the call began.
  bool MayCreate() const { return !is_limited() || (rights() != nullptr && rights()->create); }
  // Whether the call has come with the right `service`, also if it is passed on for a user. True if nobody is asked.
  bool MayBeServer() const { return !is_limited() || seen_->is_signed_by_server; }
  // `method` is what is asked for, for the audit log.
  absl::Status CheckAdmin(std::string_view method) const;
  absl::Status CheckService(std::string_view method) const;
  // Has shown who he is, or need not. For what concerns no topic and no group.
  absl::Status CheckKnown() const;
  // Whether the method can be meant for him at all.
  absl::Status CheckNeed(Need need, std::string_view method) const;
  // He may still do everything that he might when the call began.
  absl::Status CheckKept() const;

  // The caller's rights when the call began, for answers that leave out what the caller may not see. Null: nobody is asked, or the caller was refused.
  const Rights* rights() const { return seen_ == nullptr || seen_->user == nullptr ? nullptr : &seen_->user->rights; }
  // As the caller was known when the call began. Null as with rights().
  const User* user() const { return seen_ == nullptr ? nullptr : seen_->user.get(); }
  // By the ACL of this moment. Null: none.
  std::shared_ptr<const common::UserQuota> quota() const;
  // Null unless the caller was let in by one. It must reach no log and no answer.
  std::shared_ptr<const std::string> token() const;
  // How long that token is still valid. Infinite without one.
  absl::Duration time_left() const;
  // If `later` is the same user at the same address, with a token that lasts longer, this caller and its copies go on with that token.
  bool RenewBy(const Caller& later) const;
  // The token's key is being fetched. The transport holds the call, and asks again after kKeysPause with this as Proof::awaits_keys_since.
  std::optional<absl::Duration> awaits_keys_since() const { return seen_ == nullptr ? std::nullopt : seen_->awaits_keys_since; }
  static constexpr absl::Duration kKeysPause = absl::Milliseconds(100);

  // For logs: the access key, "anonymous", or "-" when nobody is asked.
  std::string_view name() const;
  std::string_view address() const { return seen_ == nullptr ? std::string_view() : seen_->address; }
  // How long the answer to a call is held back whose signature was wrong. See AccessControl.
  absl::Duration penalty() const { return seen_ == nullptr ? absl::ZeroDuration() : seen_->penalty; }
  // What he showed to prove who he is.
  enum class Credentials { kNone, kGood, kWrong };
  Credentials credentials() const { return seen_ == nullptr ? Credentials::kNone : seen_->credentials; }
  // One number for the access key that he names and where he calls from: the same client has the same one. See GuessTurns.
  uint64_t source() const { return seen_ == nullptr ? 0 : seen_->source; }
  // For the header kPassedForHeader of a call that passes this one on: "ADDRESS/ACCESS-KEY". Of one that is limited and was let in.
  std::string ToPassOn() const;

 private:
  friend class AccessControl;
  struct Seen {
    AccessControl& control;
    std::shared_ptr<const User> user;  // null: `refused` says why
    absl::Status refused;
    std::string address;
    absl::Duration penalty;
    Credentials credentials = Credentials::kNone;
    uint64_t source = 0;
    bool is_signed_by_server = false;
    std::optional<absl::Duration> awaits_keys_since = std::nullopt;
    mutable std::shared_ptr<const User> renewed = nullptr;  // guarded by the mutex of `control`
  };
  // `user`, or the one of its newest token.
  std::shared_ptr<const User> Latest() const;
  explicit Caller(std::shared_ptr<const Seen> seen) : seen_(std::move(seen)) {}
  template <class May>
  absl::Status Check(std::string_view action, std::string_view kind, std::string_view name, May may) const;

  std::shared_ptr<const Seen> seen_;
};

// What the configuration of a process says about its callers.
struct AccessOptions {
  int guesses_per_second = 20;
  bool allows_plaintext = false;    // Signed calls from other machines need no TLS.
  bool is_beyond_loopback = false;  // Other machines can reach one of its ports.
};

// Decides who makes a call. The one point that all calls of all services pass, before a method runs.
//
// Off until an ACL is given. Guessing secrets is made slow, but nobody is ever locked out by the failures of others, who may come from the
// same address (NAT): the answers to wrong signatures beyond guesses_per_second() are held back for kPenalty, and GuessTurns makes each guesser wait.
// Threads: any.
class AccessControl {
 public:
  static constexpr absl::Duration kPenalty = absl::Seconds(1);

  AccessControl(common::Clock& clock, common::Metrics& metrics, AccessOptions options = {});
  ~AccessControl();
  AccessControl(const AccessControl&) = delete;
  AccessControl& operator=(const AccessControl&) = delete;

  // From now on, for calls under way too.
  void Use(std::shared_ptr<const Acl> acl);
  // Null while it is off.
  std::shared_ptr<const Acl> acl() const;
  AuditTrail& audit_trail() { return *audit_trail_; }
  // The trail for this caller's administration, or null: a server that has no users and only listens on loopback keeps none.
  AuditTrail* TrailOf(const Caller& caller) { return caller.is_limited() || options_.is_beyond_loopback ? audit_trail_.get() : nullptr; }
  // Whether callers without credentials on other machines may do everything.
  bool is_open() const { return options_.is_beyond_loopback && (!is_on() || acl()->is_open()); }
  int guesses_per_second() const { return options_.guesses_per_second; }
  bool is_on() const { return is_on_.load(std::memory_order_acquire); }
  IssuerKeys& issuer_keys() const;
  // Another one after each Use(), and when the keys of an issuer have changed.
  uint64_t version() const;

  // What a transport knows of a call; used before the return only.
  struct Proof {
    std::string_view authorization, date_time;  // the headers; of repeated ones the first of each
    std::string_view address;                   // of the other end, without a port
    std::string_view passed_for = {};           // the header kPassedForHeader
    bool may_be_service = true;                 // false: the processes of this cluster show certificates, and the other end has none
    std::string_view session_token = {};        // the header kSessionTokenHeader
    bool is_private = false;                    // nobody on the way can read the call; otherwise no token counts, nor a signature from elsewhere
    bool signs_time = true;                     // false: `date_time` is the request of a classic client, which has no time
    std::optional<absl::Duration> awaits_keys_since = std::nullopt;  // of the Caller that an earlier try has given
  };
  // The headers of a call that this process makes to another one of its cluster, signed as Acl::service(). Both empty without one.
  struct OwnProof {
    std::string authorization, date_time;
  };
  OwnProof SignOwnCall();

  // Never fails: who cannot show who he is gets a Caller that may do nothing and says why. A transport need not ask when is_on() is false.
  Caller Admit(const Proof& proof);

 private:
  friend class Caller;
  struct Counters;
  struct Signed {
    std::shared_ptr<const User> user;
    std::string date_time;
    Mac mac;
  };

  // Who signed, or the user in whose name a process of the cluster asks. `seen` gets his address, and what was shown.
  absl::StatusOr<std::shared_ptr<const User>> Authenticate(const Proof& proof, Caller::Seen& seen);
  absl::StatusOr<std::shared_ptr<const User>> AuthenticateToken(std::string_view token, const Proof& proof, Caller::Seen& seen);
  // The same user as the ACL of this moment knows it. Error: it has gone, or may not call any more.
  absl::StatusOr<std::shared_ptr<const User>> Current(const std::shared_ptr<const User>& user, std::string_view address) const;
  Mac Expected(const std::shared_ptr<const User>& user, std::string_view date_time);
  absl::Duration TakePenalty();
  absl::Status Denied(const Caller& caller, std::string_view action, std::string_view kind, std::string_view name);

  common::Clock& clock_;
  const std::unique_ptr<Counters> counters_;
  const std::unique_ptr<AuditTrail> audit_trail_;
  const std::unique_ptr<Tokens> tokens_;
  const AccessOptions options_;
  std::atomic<bool> is_on_ = false;
  mutable absl::Mutex mutex_;
  std::shared_ptr<const Acl> acl_ ABSL_GUARDED_BY(mutex_);  // null until the first Use()
  // The last text that each access key signed: clients write the time in seconds, so the same one comes with many calls.
  std::map<std::string, Signed, std::less<>> signed_ ABSL_GUARDED_BY(mutex_);
  OwnProof own_proof_ ABSL_GUARDED_BY(mutex_);  // the last one, good for its second
  double failures_left_ ABSL_GUARDED_BY(mutex_) ;  // grows to guesses_per_second() within a second
  absl::Duration refilled_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar::security

#endif  // FULMAR_COMMON_SECURITY_ACCESS_CONTROL_H_
