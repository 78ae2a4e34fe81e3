#ifndef FULMAR_TESTS_SIMULATION_GROUP_MEMBER_H_
#define FULMAR_TESTS_SIMULATION_GROUP_MEMBER_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "tests/simulation/accounts.h"
#include "tests/simulation/growing_cluster.h"

namespace fulmar::simulation {

// A consumer of a GrowingCluster, which does each thing when its model says so, and books what it has finished.
class Member {
 public:
  enum class Kind : uint8_t { kPush, kSimple, kPop, kStream, kClassic };
  static constexpr uint64_t kKinds = 5;
  // What it asks for in a topic.
  struct Wish {
    std::string tags;  // one letter each
    bool is_sql = false;
  };

  Member(GrowingCluster& cluster, Accounts& accounts, Kind kind, std::string group, uint64_t number)
      : cluster_(cluster), accounts_(accounts), kind_(kind), group_(std::move(group)), number_(number) {}

  // From its next call on.
  void Want(const std::string& topic, Wish wish);
  void Heartbeat();
  // Takes what the shard has for it. Errors: the shard has refused its filter.
  absl::Status Take(const std::string& topic, size_t shard);
  // Acknowledges what it has taken, or makes it a dead letter. A classic member has saved its offsets at once.
  void Finish();
  void SayGoodbye();
  // Only the end of its streams is noticed at once.
  void Vanish();

  const std::string& group() const { return group_; }
  const std::map<std::string, Wish>& wishes() const { return wishes_; }
  Kind kind() const { return kind_; }
  bool hides_filter = false;  // a planted fault: the shard knows a classic member's filter only during its pull

 private:
  struct Held {
    std::string topic;
    size_t shard = 0;
    broker::Delivered message;
    std::shared_ptr<const broker::HandleSource> source;
  };
  broker::ClientRef client() const;
  broker::StreamRef StreamOf(const std::string& topic) const;
  std::string ExpressionOf(const std::string& topic) const;
  broker::Filter FilterOf(const std::string& topic) const;
  absl::Status Receive(const std::string& topic, size_t shard);
  absl::Status Pull(const std::string& topic, size_t shard, int32_t queue);
  bool End(const Held& held, index::Outcome how);
  void EndStream(const std::string& topic, broker::StreamEnd how);

  GrowingCluster& cluster_;
  Accounts& accounts_;
  const Kind kind_;
  const std::string group_;
  const uint64_t number_;
  std::map<std::string, Wish> wishes_;
  std::map<std::string, uint64_t> streams_;
  uint64_t opened_streams_ = 0;
  std::vector<Held> held_;
};

}  // namespace fulmar::simulation

#endif  // FULMAR_TESTS_SIMULATION_GROUP_MEMBER_H_
