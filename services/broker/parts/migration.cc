#include "services/broker/parts/migration.h"

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/format_version.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/index/drains.h"
#include "services/index/format_record.h"
#include "services/log/api/migration.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kRetryAfter = absl::Seconds(1);

// The first leader of every version has logged a key, so an old log counts as old even if it has no topic.
bool IsNew(const ShardState& state) {
  return state.newest_key() == nullptr && state.topics().empty() && state.groups().empty();
}

}  // namespace

void Migration::Start() {
  Stop();
  phase_.Enter(Phase::kMigrating);
  TakeNextStep();
}

void Migration::TakeNextStep() {
  FULMAR_CHECK(phase_ == Phase::kMigrating, "a migration goes on after its phase");
  const ShardState& state = context_.state;
  if (state.format_version() < kOldestRunningFormat) return RaiseFormat();
  index::Drains drains = state.drains();
  index::TakeNewer(context_.options.earlier_drains, drains);
  const bool has_drains = drains.empty() || (state.has_drains_record() && drains == state.drains());
  if (!has_drains) return Append(log::RecordType::kDrains, index::Encode(drains));
  reactions_.done();
}

void Migration::RaiseFormat() {
  const auto append = [this] {
    Append(log::RecordType::kShardFormat, index::EncodeFormatRecord(kOldestRunningFormat));
  };
  if (IsNew(context_.state)) return append();
  const uint32_t version = context_.state.format_version();
  if (const absl::Status allowed = log::CheckMayRun(context_.options.log, version); !allowed.ok())
    return reactions_.step_down(Phase::kOutdated, allowed);
  FULMAR_LOG_EVERY(absl::Seconds(10), kInfo, "shard_migrates",
                   {{"shard", context_.options.name}, {"from", version}, {"to", kOldestRunningFormat}});
  names_.PrepareMigration(
      life_.Bind([this, append](const absl::Status& prepared) { prepared.ok() ? append() : RetryLater(prepared); }));
}

void Migration::Append(log::RecordType type, std::string body) {
  const auto logged = [this](const absl::StatusOr<log::RecordPlace>& place) {
    if (!place.ok()) return RetryLater(place.status());
    phase_.SetHealth(absl::OkStatus());
    TakeNextStep();
  };
  context_.log->Append(type, std::move(body), log::Durability::kSync, log::AppendClass::kInternal, life_.Bind(logged));
}

void Migration::RetryLater(const absl::Status& why) {
  FULMAR_LOG_EVERY(absl::Seconds(10), kError, "migration_not_logged",
                   {{"shard", context_.options.name}, {"error", why}});
  phase_.SetHealth(errors::HaNotAvailable(absl::StrCat("the log of shard '", context_.options.name,
                                                       "' cannot be brought to format version ", kOldestRunningFormat,
                                                       ": ", why.message())));
  life_.After(kRetryAfter, [this] { TakeNextStep(); });
}

}  // namespace fulmar::broker
