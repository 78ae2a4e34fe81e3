#ifndef FULMAR_CLASSIC_CONSUME_MEMBERS_H_
#define FULMAR_CLASSIC_CONSUME_MEMBERS_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/synchronization/mutex.h"
#include "services/classic/base/calls.h"
#include "services/classic/base/clients.h"

namespace fulmar::classic {

// Tells the shard who consumes, and the clients when that changes. All loops share one.
//
// Go's client asks its name servers in turn, and each gateway names itself as the broker. So every 30 s the client may
// move to another address. It keeps its earlier connections and comes back to them. The shard knows all these
// connections by one number. Two connections to the same address are still two clients.
//
// Borrows: the shard and the contacts. Threads: any; the destructor while no task of the shard runs.
class ConsumeMembers final : public ConsumerWatcher {
 public:
  ConsumeMembers(broker::Shard& shard, std::string shard_name, Clients& contacts);
  ~ConsumeMembers() override;
  // The contacts hear of each heartbeat first, because the shard may tell the client something at once.
  void Watch(Calls& calls) {
    calls.AddWatcher(contacts_);
    calls.AddWatcher(*this);
  }

  void OnHeartbeat(Session& session) override;
  void OnLeave(Session& session, const std::string& group) override;
  void OnEnd(Session& session) override;

  // A client that has moved pulls before its heartbeat says who it is, usually a second before. The shard would take it
  // for a stranger with another member's offsets, and would not know its filter. This says whether the call may be such
  // a pull. If its client is in fact another one, then it is no member, and the members read its queues.
  bool AwaitsName(const Call& call) const;

 private:
  using Name = std::pair<security::Address, std::string>;  // the client's host and id
  struct Client {
    uint64_t number = 0;  // by which the shard names its connections
    Name name;
    // Each with the address that it goes to. The one with the latest heartbeat is the last.
    std::vector<std::pair<const Session*, Host>> connections;
    absl::btree_set<std::string> groups;

    bool HasConnectionTo(const Host& address) const;
    void Forget(const Session& session);
  };
  Client& Attach(Session& session) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Detach(Session& session) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::optional<Contact> ContactOf(uint64_t connection) const;
  void Tell(uint64_t connection, const std::string& group);
  void Tell(uint64_t connection, const broker::NewPlaces& places);

  broker::Shard& shard_;
  const std::string shard_name_;
  Clients& contacts_;
  // Changes are posted to the shard under this lock, so that they arrive in their order.
  mutable absl::Mutex mutex_;
  absl::flat_hash_map<uint64_t, Client> clients_ ABSL_GUARDED_BY(mutex_);  // by number
  absl::flat_hash_map<const Session*, uint64_t> numbers_ ABSL_GUARDED_BY(mutex_);
  absl::btree_map<Name, uint64_t> movers_ ABSL_GUARDED_BY(mutex_);  // the number of the newest Go client with each name
  uint64_t last_number_ ABSL_GUARDED_BY(mutex_) = 0;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

// GET_CONSUMER_LIST_BY_GROUP and CHECK_CLIENT_CONFIG.
void AddMemberHandlers(Calls& calls);

// What the client's last heartbeat says of the group; null: it is no member, as far as we know. A client may ask before
// we have heard its heartbeat, when this server has just begun.
const ConsumerGroup* FindGroup(const ClientFacts& client, std::string_view group);

// A consumer may start before the first message of its topic. Creates the topic if that is allowed; `then` runs on the
// loop in any case.
void WithConsumedTopic(const Core& core, const Call& call, const std::string& topic,
                       absl::AnyInvocable<void() &&> then);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CONSUME_MEMBERS_H_
