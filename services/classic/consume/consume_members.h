#ifndef FULMAR_CLASSIC_CONSUME_MEMBERS_H_
#define FULMAR_CLASSIC_CONSUME_MEMBERS_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "services/classic/base/calls.h"

namespace fulmar::classic {

// Tells the shard who consumes, and the clients when that changes. Answers GET_CONSUMER_LIST_BY_GROUP and
// CHECK_CLIENT_CONFIG. Borrows: the calls. Threads: the loop's.
class ConsumeMembers final : public ConsumerWatcher {
 public:
  explicit ConsumeMembers(Calls& calls);
  ~ConsumeMembers() override;

  void OnHeartbeat(Session& session) override;
  void OnLeave(Session& session, const std::string& group) override;
  void OnEnd(Session& session) override;

 private:
  struct Connection {
    uint64_t number = 0;  // by which the shard names it
    std::weak_ptr<Session> session;
    absl::btree_set<std::string> groups;
  };
  void List(Call call, Reply reply);
  void CheckClient(Call call, Reply reply);
  std::shared_ptr<Session> SessionOf(uint64_t connection) const;
  void Tell(uint64_t connection, const std::string& group);
  void Tell(uint64_t connection, const broker::NewPlaces& places);

  const Core& core_;
  absl::flat_hash_map<const Session*, Connection> connections_;
  absl::flat_hash_map<uint64_t, std::weak_ptr<Session>> by_number_;
  uint64_t last_number_ = 0;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

// What the client's last heartbeat says of the group; null: it is no member, as far as we know. A client may ask before
// we have heard its heartbeat, when this server has just begun.
const ConsumerGroup* FindGroup(const Session& session, std::string_view group);

// A consumer may start before the first message of its topic. Creates the topic if that is allowed; `then` runs on the
// loop in any case.
void WithConsumedTopic(const Core& core, const Call& call, const std::string& topic,
                       absl::AnyInvocable<void() &&> then);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CONSUME_MEMBERS_H_
