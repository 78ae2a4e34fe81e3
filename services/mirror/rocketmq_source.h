#ifndef FULMAR_MIRROR_ROCKETMQ_SOURCE_H_
#define FULMAR_MIRROR_ROCKETMQ_SOURCE_H_

#include <map>
#include <set>
#include <string>
#include <utility>

#include "nlohmann/json.hpp"
#include "services/mirror/broker_facts.h"
#include "services/mirror/caller.h"
#include "services/mirror/plan.h"
#include "services/mirror/sides.h"

namespace fulmar::mirror {

// The mirror's requests to RocketMQ. None changes anything there: it joins no group, saves no offset, and
// pulls in the name of a group that every broker has for tools.
class RocketMqSource final : public Source {
 public:
  RocketMqSource(Caller::Options options, const common::Clock& clock) : caller_(std::move(options), clock) {}

  struct Brokers {
    std::map<std::string, std::string> masters;  // name -> address, or empty
    std::set<std::string> clusters;
  };
  absl::StatusOr<Brokers> FindBrokers();
  // Where the calls below go.
  void Use(std::map<std::string, std::string> masters) { masters_ = std::move(masters); }

  absl::StatusOr<BrokerContents> ContentsOf(const std::string& broker);
  absl::StatusOr<BrokerFacts> FactsOf(const std::string& broker, const BrokerContents& contents);
  // Whether one of the queue's newest messages asks for a reply.
  absl::StatusOr<bool> HasRequests(const SourceQueue& queue);
  absl::StatusOr<Pulled> Pull(const SourceQueue& queue, int64_t offset) override;
  absl::StatusOr<int64_t> OffsetNear(const SourceQueue& queue, int64_t time_ms) override;
  absl::StatusOr<Range> RangeFrom(const SourceQueue& queue, int64_t offset) override;
  absl::StatusOr<classic::Frame> Call(const std::string& broker, const Request& request);
  // The JSON object in the answer, which is empty after one of the request's expected codes.
  absl::StatusOr<nlohmann::json> Ask(const std::string& broker, const Request& request);

 private:
  Caller caller_;
  std::map<std::string, std::string> masters_;
};

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_ROCKETMQ_SOURCE_H_
