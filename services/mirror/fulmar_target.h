#ifndef FULMAR_MIRROR_FULMAR_TARGET_H_
#define FULMAR_MIRROR_FULMAR_TARGET_H_

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "services/classic/wire/stored_message.h"
#include "services/mirror/broker_settings.h"
#include "services/mirror/caller.h"
#include "services/mirror/sides.h"

namespace fulmar::mirror {

// Every request that the mirror sends to Fulmar.
class FulmarTarget final : public Target {
 public:
  FulmarTarget(Caller::Options options, const common::Clock& clock) : caller_(std::move(options), clock) {}

  // Makes the group with RocketMQ's settings. One that is there stays as it is.
  absl::Status EnsureGroup(const std::string& group, const std::string& settings);
  absl::StatusOr<std::vector<BrokerSettings>> SettingsOfShards();
  absl::StatusOr<bool> HasTopic(const std::string& topic);
  // One that is there stays as it is. `type`: as RocketMQ writes it, such as "FIFO".
  absl::Status EnsureTopic(const std::string& topic, std::string_view type, int64_t queues);
  // As a producer does. Unlike a copy, such a message waits if its properties ask for that.
  absl::Status Send(const TargetQueue& queue, const classic::StoredMessage& message);

  absl::StatusOr<std::vector<TargetQueue>> Open(const std::string& topic, const TopicPlan& plan) override;
  absl::StatusOr<std::vector<TargetQueue>> Find(const std::string& topic) override;
  absl::Status Store(const TargetQueue& queue, std::string messages) override;
  absl::StatusOr<int64_t> End(const TargetQueue& queue) override;
  absl::StatusOr<TargetMark> MarkAt(const TargetQueue& queue, int64_t offset) override;
  absl::StatusOr<Page> Origins(const TargetQueue& queue, int64_t offset) override;
  absl::StatusOr<GroupPlace> EndConsumed(const std::string& group, const TargetQueue& queue,
                                         const Consumed& consumed) override;

 private:
  // Their addresses, by name.
  absl::StatusOr<std::map<std::string, std::string>> FindShards();
  absl::StatusOr<classic::Frame> CallAnyShard(const Request& request);
  // Sends `make` unless `look` succeeds.
  absl::Status Ensure(const Request& look, const Request& make);
  absl::StatusOr<classic::Frame> CallAbout(const TargetQueue& queue, Request request);

  Caller caller_;
  std::map<std::string, std::string> leaders_;  // by shard, as the newest route says
};

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_FULMAR_TARGET_H_
