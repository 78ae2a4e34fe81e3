#ifndef FULMAR_MIRROR_MIRROR_H_
#define FULMAR_MIRROR_MIRROR_H_

#include <map>
#include <memory>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "absl/synchronization/mutex.h"
#include "absl/synchronization/notification.h"
#include "services/common/files/files.h"
#include "services/common/system/clock.h"
#include "services/mirror/caller.h"
#include "services/mirror/fulmar_target.h"
#include "services/mirror/plan.h"
#include "services/mirror/report.h"
#include "services/mirror/rocketmq_source.h"

namespace fulmar::mirror {

// Copies a RocketMQ cluster to Fulmar for as long as it lives.
// Owns:    a thread that asks the brokers what they have, and some that share the topics. Borrows: files and clock.
// Threads: any may call.
class Mirror {
 public:
  struct Options {
    Caller::Options source, target;
    std::vector<std::string> topics;  // empty: all
    int64_t from_ms = 0;
    std::string dir, moved_dir;  // for checkpoints, and for the files of groups that have moved; both exist
    size_t threads = 1;
    std::vector<Origin> skip;
  };
  Mirror(Options options, common::Files& files, const common::Clock& clock);
  ~Mirror();

  Report MakeReport() const;

 private:
  struct Survey {
    absl::Time time;  // all that it says is at least as new
    std::map<std::string, std::string> masters;
    Plan plan;
  };
  absl::Status LookAtSource();
  absl::Status EnsureGroups(Plan& plan);
  void CountAndCompare(const Plan& plan, absl::Time began);
  std::set<std::string> FindDifferences(const Plan& plan, const std::map<std::string, BrokerFacts>& facts);
  void Publish(Survey survey);
  void CopyTopics(size_t thread);
  void Note(const std::string& topic, const TopicProgress& progress, absl::Time surveyed);

  const Options options_;
  common::Files& files_;
  const common::Clock& clock_;

  // Of the thread that looks at the source. A broker that is away stays, with what it said last.
  RocketMqSource source_;
  FulmarTarget target_;
  std::map<std::string, BrokerContents> brokers_;
  std::set<std::string> clusters_, groups_made_;
  absl::Time all_answered_;
  int64_t surveys_ = 0;
  absl::Duration next_count_;

  mutable absl::Mutex mutex_;
  std::shared_ptr<const Survey> survey_ ABSL_GUARDED_BY(mutex_) = std::make_shared<Survey>();
  Report report_ ABSL_GUARDED_BY(mutex_);
  absl::Notification stop_;
  std::vector<std::thread> threads_;
};

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_MIRROR_H_
