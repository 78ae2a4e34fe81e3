#include "services/backup/bucket_target.h"

#include <algorithm>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/backup/catalog.h"
#include "services/common/base/status.h"
#include "services/common/base/status_fields.h"

namespace fulmar::backup {
namespace {

constexpr char kLocksFolder[] = "locks";
constexpr absl::Duration kBetweenRenewals = absl::Seconds(5);

struct OtherRuns {
  int64_t generation = 0;  // the highest that they have published or locked
  bool alive = false;      // one of them has a lock that has not ended
};

absl::StatusOr<bool> IsAlive(Target& target, const std::string& lock, absl::Time now) {
  const absl::StatusOr<std::string> text = target.Read(lock, 32);
  if (!absl::IsNotFound(text.status())) FULMAR_RETURN_IF_ERROR(text.status());
  int64_t renewed_ms = 0;
  return text.ok() && absl::SimpleAtoi(*text, &renewed_ms) &&
         absl::AbsDuration(now - absl::FromUnixMillis(renewed_ms)) < BucketTarget::kLockLifetime;
}

// A lock that has ended stays until a higher generation is published, so that nobody else takes its number.
absl::StatusOr<OtherRuns> LookAtOthers(Target& target, std::string_view own_lock, const common::Clock& clock) {
  // In this order, because a run publishes before it removes its lock.
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> names, target.List(kLocksFolder));
  FULMAR_ASSIGN_OR_RETURN(const int64_t newest, NewestGeneration(target));
  OtherRuns others{.generation = newest};
  for (const std::string& name : names) {
    const std::string lock = absl::StrCat(kLocksFolder, "/", name);
    int32_t generation = 0;
    if (lock == own_lock || !absl::SimpleAtoi(name.substr(0, name.find('-')), &generation)) continue;
    if (generation < newest) {
      target.Remove(lock).IgnoreError();
      continue;
    }
    FULMAR_ASSIGN_OR_RETURN(const bool alive, IsAlive(target, lock, clock.Now()));
    others.alive = others.alive || alive;
    others.generation = std::max<int64_t>(others.generation, generation);
  }
  return others;
}

class BucketLock final : public TargetLock {
 public:
  BucketLock(Target& target, common::Clock& clock, int64_t generation, uint64_t owner)
      : target_(target),
        clock_(clock),
        generation_(generation),
        path_(absl::StrCat(kLocksFolder, "/", absl::Dec(generation, absl::kZeroPad10), "-",
                           absl::Hex(owner, absl::kZeroPad16))) {}

  // Of two runs that write their locks at the same time, at least one sees the other and gives way.
  absl::StatusOr<bool> Take() {
    FULMAR_ASSIGN_OR_RETURN(const OtherRuns others, WriteAndLook());
    return !others.alive && others.generation < generation_;
  }

  int64_t generation() const override { return generation_; }
  absl::Status Renew() override { return clock_.Steady() - renewed_ < kBetweenRenewals ? absl::OkStatus() : Confirm(); }
  absl::Status Confirm() override {
    FULMAR_ASSIGN_OR_RETURN(const OtherRuns others, WriteAndLook());
    if (others.generation <= generation_) return absl::OkStatus();
    return absl::CancelledError(absl::StrCat("another backup has taken over ", target_.NameOf(""),
                                             ", because this one did not renew its lock for ",
                                             absl::FormatDuration(BucketTarget::kLockLifetime)));
  }
  void Release() override { target_.Remove(path_).IgnoreError(); }

 private:
  absl::StatusOr<OtherRuns> WriteAndLook() {
    renewed_ = clock_.Steady();
    FULMAR_RETURN_IF_ERROR(target_.Write(path_, absl::StrCat(absl::ToUnixMillis(clock_.Now()))));
    return LookAtOthers(target_, path_, clock_);
  }

  Target& target_;
  common::Clock& clock_;
  const int64_t generation_;
  const std::string path_;
  absl::Duration renewed_;
};

}  // namespace

std::string BucketTarget::NameOf(std::string_view path) const { return absl::StrCat(folder_, "/", path); }

absl::StatusOr<std::string> BucketTarget::Read(std::string_view path, uint64_t most) {
  absl::StatusOr<std::string> bytes = objects_.Read(NameOf(path), 0, most);
  if (ReasonOf(bytes.status()) == Reason::kRangeBeyondObject) return std::string();  // the object is empty
  return bytes;
}

absl::Status BucketTarget::Write(std::string_view path, std::string_view bytes) {
  return objects_.Write(NameOf(path), bytes);
}

absl::Status BucketTarget::Remove(std::string_view path) { return objects_.Remove(NameOf(path)); }

absl::StatusOr<std::vector<std::string>> BucketTarget::List(std::string_view folder) {
  return objects_.List(NameOf(folder));
}

absl::StatusOr<std::unique_ptr<TargetLock>> BucketTarget::TryLock() {
  FULMAR_ASSIGN_OR_RETURN(const OtherRuns others, LookAtOthers(*this, "", clock_));
  if (others.alive) return std::unique_ptr<TargetLock>();
  auto lock = std::make_unique<BucketLock>(*this, clock_, others.generation + 1, random_.Next());
  const absl::StatusOr<bool> taken = lock->Take();
  if (taken.value_or(false)) return std::unique_ptr<TargetLock>(std::move(lock));
  lock->Release();
  FULMAR_RETURN_IF_ERROR(taken.status());
  return std::unique_ptr<TargetLock>();
}

}  // namespace fulmar::backup
