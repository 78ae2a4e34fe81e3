#ifndef FULMAR_OFFSET_DRAIN_MEMORY_H_
#define FULMAR_OFFSET_DRAIN_MEMORY_H_

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/strings/str_cat.h"
#include "services/common/monitoring/log.h"
#include "services/common/system/clock.h"
#include "services/common/threads/executor.h"
#include "services/index/ports.h"

namespace fulmar::offset {

// The last `shard drain` of a shard, or its cancellation.
struct DrainMark {
  bool drained = false;
  int64_t version = 0;  // microseconds, so that it still grows after the service has lost everything
};
using DrainMarks = std::map<std::string, DrainMark>;  // by shard

// Takes the marks of `given` that are newer than those of `own`, and returns their shards.
inline std::vector<std::string> TakeNewer(const DrainMarks& given, DrainMarks& own) {
  std::vector<std::string> changed;
  for (const auto& [shard, mark] : given) {
    const auto known = own.find(shard);
    if (known != own.end() && known->second.version >= mark.version) continue;
    own[shard] = mark;
    changed.push_back(shard);
  }
  return changed;
}

// Keeps a restore of the offset service, or an empty start, from undoing a drain. Every broker stores the marks of all
// shards, because a drained one may be gone. A process of the service has them only in memory. So it cannot tell which
// ones its log has lost, and repeats each drain that brokers give back; that changes nothing if the log has it.
//
// It repeats none while a topic is still open on the shard. That definition is outdated, and a change would win over
// the newer one that a shard is about to give back. New topics wait meanwhile.
//
// Borrows: everything given. Threads: any may call; the work and all callbacks run on `executor`.
class DrainMemory {
 public:
  DrainMemory(index::DefinitionStore& store, common::Clock& clock, common::Executor& executor)
      : store_(store), clock_(clock), executor_(executor) {}

  // New topics wait for the first broker. A restored service surely lacks something, so it is more patient.
  enum class Log { kAsLeft, kRestored };
  void Start(Log log) {
    executor_.After(log == Log::kRestored ? absl::Minutes(10) : kTimeForBrokers, [this] {
      if (!met_broker_) Heard();
    });
  }

  // As DefinitionStore's.
  void DrainShard(std::string shard, bool drain, index::DoneStatus done) {
    executor_.Post([this, shard = std::move(shard), drain, done = std::move(done)]() mutable {
      ++commands_;
      Call(shard, drain, [this, shard, drain, done = std::move(done)](const absl::Status& status) mutable {
        --commands_;
        if (status.ok()) {
          marks_[shard] = {drain, std::max(marks_[shard].version + 1, absl::ToUnixMicros(clock_.Now()))};
          Settle(shard);
        }
        std::move(done)(status);
      });
    });
  }

  // Takes what a broker has, and answers all marks.
  void Exchange(DrainMarks given, absl::AnyInvocable<void(const DrainMarks&) &&> done) {
    executor_.Post([this, given = std::move(given), done = std::move(done)]() mutable {
      for (const std::string& shard : TakeNewer(given, marks_)) {
        Settle(shard);
        // A cancellation is repeated only to take back what an outdated mark has done here. The log may have a later
        // drain by a version without marks.
        if (marks_[shard].drained || repeated_.contains(shard)) Unsettle(shard);
      }
      met_broker_ = true;
      Heard();
      std::move(done)(marks_);
    });
  }

  // A shard has claimed its progress, or renewed the claim. That is how an empty service learns of it.
  void OnClaim(std::string shard) {
    executor_.Post([this, shard = std::move(shard)] {
      if (unknown_.erase(shard) > 0) Unsettle(shard);
      if (std::exchange(met_broker_, true)) return;
      heard_ = false;  // its marks follow at once, unless it has an earlier version
      executor_.After(absl::Seconds(1), [this] { Heard(); });
    });
  }

  // `place` lets the store choose the shards of a topic. It runs when the store knows all drains, or after some seconds
  // with the reason why it does not (Unavailable).
  void WhenKnown(index::DoneStatus place) {
    executor_.Post([this, place = std::move(place)]() mutable {
      waiting_.push_back({clock_.Steady() + kTimeForBrokers, std::move(place)});
      Release();
      if (!waiting_.empty()) executor_.After(kTimeForBrokers, [this] { Release(); });
    });
  }

 private:
  // Brokers call every second, and faster while nobody answers.
  static constexpr absl::Duration kTimeForBrokers = absl::Seconds(3), kBetweenTries = absl::Milliseconds(500);

  struct Pending {
    absl::Status doubt = absl::UnavailableError("the offset service is repeating a drain");  // OK: topics need not wait
  };
  struct Waiting {
    absl::Duration until;
    index::DoneStatus place;
  };

  void Call(const std::string& shard, bool drain, index::DoneStatus done) {
    store_.DrainShard(shard, drain, [this, done = std::move(done)](absl::Status status) mutable {
      executor_.Post([status = std::move(status), done = std::move(done)]() mutable { std::move(done)(status); });
    });
  }
  void Heard() {
    heard_ = true;
    Release();
  }
  void Settle(const std::string& shard) {
    pending_.erase(shard);
    unknown_.erase(shard);
    executor_.Post([this] { Release(); });
  }
  void Unsettle(const std::string& shard) {
    pending_[shard] = {};
    Try(shard, marks_[shard].version);
  }
  // False: a newer mark has come since.
  bool IsPending(const std::string& shard, int64_t version) {
    return pending_.contains(shard) && marks_[shard].version == version;
  }

  void Try(const std::string& shard, int64_t version) {
    if (!IsPending(shard, version)) return;
    store_.ListTopics([this, shard, version](absl::StatusOr<std::vector<index::TopicDefinition>> topics) {
      executor_.Post([this, shard, version, topics = std::move(topics)] {
        if (!IsPending(shard, version)) return;
        if (!topics.ok()) return TryLater(shard, version, absl::OkStatus());  // it does not lead, so it places nothing
        if (commands_ > 0) return TryLater(shard, version, pending_[shard].doubt);  // one may cancel this drain
        const absl::Status outdated = marks_[shard].drained ? CheckNoneIsOpen(shard, *topics) : absl::OkStatus();
        if (!outdated.ok()) return TryLater(shard, version, outdated);
        repeated_.insert(shard);
        Call(shard, marks_[shard].drained,
             [this, shard, version](const absl::Status& status) { OnRepeated(shard, version, status); });
      });
    });
  }
  static absl::Status CheckNoneIsOpen(const std::string& shard, const std::vector<index::TopicDefinition>& topics) {
    for (const index::TopicDefinition& topic : topics) {
      if (std::find(topic.shards.begin(), topic.shards.end(), shard) == topic.shards.end()) continue;
      return absl::UnavailableError(absl::StrCat(
          "no topic can be created: shard '", shard,
          "' was drained, but the offset service has older data, in which topic '", topic.name,
          "' is still there. Start the shards that have this topic now. If it was deleted, delete it again. ",
          "If the shard is in use again, run `fulmarctl shard drain ", shard, " --cancel`"));
    }
    return absl::OkStatus();
  }
  void OnRepeated(const std::string& shard, int64_t version, const absl::Status& status) {
    if (!IsPending(shard, version)) return;
    if (!status.ok() && !absl::IsNotFound(status)) {
      return TryLater(shard, version,
                      absl::UnavailableError(absl::StrCat("no topic can be created, because the drain of shard '",
                                                          shard, "' cannot be repeated yet: ", status.message())));
    }
    Settle(shard);
    if (status.ok()) {
      FULMAR_LOG(kInfo, "drain_repeated", {{"shard", shard}, {"drained", marks_[shard].drained}});
    } else {
      unknown_.insert(shard);
    }
  }
  void TryLater(const std::string& shard, int64_t version, absl::Status doubt) {
    if (!doubt.ok()) FULMAR_LOG_EVERY(absl::Minutes(1), kWarn, "drain_not_repeated", {{"error", doubt}});
    pending_[shard].doubt = std::move(doubt);
    executor_.After(kBetweenTries, [this, shard, version] { Try(shard, version); });
    Release();
  }

  void Release() {
    absl::Status doubt;
    if (!heard_) doubt = absl::UnavailableError("no broker has connected to the offset service yet");
    for (const auto& [shard, pending] : pending_) doubt.Update(pending.doubt);
    while (!waiting_.empty() && (doubt.ok() || waiting_.front().until <= clock_.Steady())) {
      index::DoneStatus place = std::move(waiting_.front().place);
      waiting_.pop_front();
      std::move(place)(doubt);
    }
  }

  index::DefinitionStore& store_;
  common::Clock& clock_;
  common::Executor& executor_;
  DrainMarks marks_;
  std::map<std::string, Pending> pending_;  // the store may not have the marks of these shards
  std::set<std::string> unknown_;           // the store knows no such shard
  std::set<std::string> repeated_;          // this process has repeated a mark of theirs
  int commands_ = 0;                        // DrainShard() under way
  bool met_broker_ = false;
  bool heard_ = false;           // a broker has given its marks, or the time for that is over
  std::deque<Waiting> waiting_;  // calls, which the server bounds
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_DRAIN_MEMORY_H_
