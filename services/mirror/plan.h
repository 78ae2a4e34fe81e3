#ifndef FULMAR_MIRROR_PLAN_H_
#define FULMAR_MIRROR_PLAN_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "services/mirror/origin.h"

namespace fulmar::mirror {

using Positions = std::map<SourceQueue, int64_t>;  // of one group: the first offset that it has not consumed

struct SourceTopic {
  int32_t queues = 0;    // that producers or consumers use
  int32_t readable = 0;  // the first of these
  bool has_priorities = false;
  std::vector<std::string> not_kept = {};  // settings that its copy does not get
  bool is_fifo = false;
  bool is_lite = false;
};

inline constexpr int64_t kDefaultRetries = 16;  // of a group, on both sides

struct SourceGroup {
  std::string settings;  // as JSON, without those of `not_kept`
  bool bans_broadcast = false;
  std::set<std::string> not_kept = {};
  std::set<std::string> settings_of_brokers = {};  // in a plan: the settings of each broker
  std::string lite_topic = {};                     // to which RocketMQ has bound it
  bool gets_all_channels = false;
  // RocketMQ applies a group's number of retries and their delays only to gRPC consumers, and Fulmar to all.
  enum class Retries {
    kNoMatter,  // They are the defaults, or the group has neither consumers nor positions.
    kKept,      // Nothing shows that it has classic consumers.
    kLeftOut,   // It has classic push consumers.
  };
  Retries retries = Retries::kNoMatter;
};
// Whether its number of retries or their delays differ from the defaults.
bool HasOwnRetries(const SourceGroup& group);

// What one broker of RocketMQ has.
struct BrokerContents {
  std::map<std::string, SourceTopic> topics;
  std::map<std::string, SourceGroup> groups;
  std::map<std::string, Positions> positions;  // by group
  // What the connected consumers of the groups with their own retry settings subscribe to. Parse() leaves it empty.
  std::map<std::string, std::set<std::string>> subscribed = {};

  struct Answers {
    std::string_view topics, groups, positions;
  };
  // Errors: InvalidArgument.
  static absl::StatusOr<BrokerContents> Parse(const std::string& broker, const Answers& answers);
};

struct TopicPlan {
  std::set<SourceQueue> queues;
  std::set<SourceQueue> unreadable;            // of these: RocketMQ lets nobody pull them
  int32_t priorities = 0;                      // levels; 0: it is no priority topic
  std::set<std::string> not_kept;              // see SourceTopic
  std::set<std::string> retried;               // of a group's retries: the topics that the group consumes
  std::map<std::string, Positions> positions;  // by group
  bool is_fifo = false;                        // on some broker
  bool is_lite = false;                        // on some broker
  bool has_other_type = false;                 // on some broker
  int64_t survey = 0;                          // counts the mirror's looks at RocketMQ

  // What the topic gets in Fulmar. Where a broker has it with another type, gRPC producers may send what a fifo topic
  // would refuse.
  std::string_view type() const {
    if (is_lite) return "LITE";
    return priorities > 0 ? "PRIORITY" : is_fifo && !has_other_type ? "FIFO" : "MIXED";
  }
  int64_t queue_count() const { return priorities > 0 ? priorities : std::ssize(queues); }
};

// What is to be copied.
struct Plan {
  std::map<std::string, TopicPlan> topics;  // by their names in Fulmar
  std::map<std::string, SourceGroup> groups;
  std::set<SourceQueue> not_copied;  // the queues of all other topics of applications
};

// Leaves out what RocketMQ has for itself. `chosen`: only these topics, their groups, and the retries and dead letters
// of those; empty: all.
Plan MakePlan(const std::map<std::string, BrokerContents>& brokers, const std::set<std::string>& clusters,
              const std::vector<std::string>& chosen);

// Errors: NotFound names the first of the chosen topics that RocketMQ lacks.
absl::Status CheckHasChosen(const Plan& plan, const std::vector<std::string>& chosen);

inline constexpr std::string_view kChannelPositionsStay =
    "positions in its channels are not copied, so subscribers get all copied messages again unless they choose a start";

inline constexpr std::string_view kRequestsMoveTogether =
    "it has requests, and a reply reaches its requester only within one cluster; switch the producers of this topic "
    "together with the consumers that reply";

bool IsSystemGroup(std::string_view name);

inline constexpr std::string_view kRetryPrefix = "%RETRY%", kDeadLetterPrefix = "%DLQ%";
// Whether it has the retries or the dead letters of a group.
inline bool IsOfGroup(std::string_view topic) {
  return topic.starts_with(kRetryPrefix) || topic.starts_with(kDeadLetterPrefix);
}

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_PLAN_H_
