#ifndef FULMAR_COMMON_SECURITY_ISSUER_KEYS_H_
#define FULMAR_COMMON_SECURITY_ISSUER_KEYS_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "services/common/monitoring/metrics.h"
#include "services/common/security/acl.h"
#include "services/common/security/discovery.h"
#include "services/common/security/jwt.h"
#include "services/common/system/clock.h"
#include "services/common/threads/executor.h"

namespace fulmar::security {

// Fetches and keeps the keys of the issuers in the file of users: at once, every few minutes, and when a token names an
// unknown key. It calls only the addresses of that file, and the one that an issuer's own discovery document names.
// While an issuer is away, its last keys stay.
// Borrows: clock, metrics and the executors; these stop before it is destroyed. Threads: any.
class IssuerKeys {
 public:
  static constexpr absl::Duration kRefreshPeriod = absl::Minutes(5), kRetryPeriod = absl::Seconds(10);
  // Between the beginnings of two fetches from one issuer, however many tokens ask for them.
  static constexpr absl::Duration kLeastPause = absl::Seconds(2);

  struct Fetching {
    common::Executor* timers = nullptr;
    common::Executor* workers = nullptr;  // they may block
    HttpsGetter get = nullptr;
  };
  struct Known {
    std::shared_ptr<const KeySet> keys;                  // null: none so far
    absl::Duration fetched = -absl::InfiniteDuration();  // when the last finished fetch began, on the steady clock
    absl::Status problem;                                // of that fetch
    // Of an issuer with a console client. They are empty until it has answered, and an error if it has only failed so
    // far.
    absl::StatusOr<SignInEndpoints> sign_in = SignInEndpoints();
  };

  IssuerKeys(common::Clock& clock, common::Metrics& metrics) : clock_(clock), metrics_(metrics) {}

  // Before the first Use() with an issuer. Without it, no keys ever come.
  void FetchBy(Fetching fetching);
  // An issuer keeps its keys as long as its name and `url` stay.
  void Use(const std::vector<Issuer>& issuers);

  Known Of(const std::string& issuer) const;
  // A token names a key that is not known.
  void AskAgain(const std::string& issuer);
  // Grows whenever the keys of an issuer have changed.
  uint64_t version() const { return version_.load(std::memory_order_acquire); }
  // The name and the reason for each issuer whose last fetch has failed.
  std::vector<std::pair<std::string, std::string>> Problems() const;

 private:
  struct State {
    Issuer issuer;
    Known known;
    uint64_t timer = 0;  // the number of the one that counts
    absl::Duration due = absl::InfiniteDuration(), began = -absl::InfiniteDuration();
    bool is_fetching = false, is_discovering = false;
  };

  // Unless one is due earlier.
  void FetchAtLocked(absl::Duration time, const std::shared_ptr<State>& state) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void OnTimer(const std::shared_ptr<State>& state, uint64_t timer);
  void OnFetched(const std::shared_ptr<State>& state, const absl::StatusOr<std::shared_ptr<const KeySet>>& fetched);
  void OnDiscovered(const std::shared_ptr<State>& state, const absl::StatusOr<SignInEndpoints>& found);
  common::Gauge& AwayGauge(const std::string& issuer);

  common::Clock& clock_;
  common::Metrics& metrics_;
  std::atomic<uint64_t> version_ = 0;
  mutable absl::Mutex mutex_;
  Fetching fetching_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, std::shared_ptr<State>> states_ ABSL_GUARDED_BY(mutex_);  // by name; it guards them, too
};

}  // namespace fulmar::security

#endif  // FULMAR_COMMON_SECURITY_ISSUER_KEYS_H_
