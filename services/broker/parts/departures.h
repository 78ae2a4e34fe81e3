#ifndef FULMAR_BROKER_PARTS_DEPARTURES_H_
#define FULMAR_BROKER_PARTS_DEPARTURES_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "services/broker/base/shard_context.h"
#include "services/broker/parts/rules.h"
#include "services/broker/parts/shard_phase.h"

namespace fulmar::broker {

// Tells the rules of clients that say goodbye, fall silent or lose their connection.
// Owns: nothing, because ClientTable knows who is there. Borrows: everything given. Threads: the shard's.
class Departures {
 public:
  Departures(ShardContext& context, const ShardPhase& phase, ShardRules& rules)
      : context_(context), phase_(phase), rules_(rules) {}

  // The client has said that it leaves this group. A producer names none.
  void Terminated(const ClientRef& client, const std::string& group);
  // These clients have left all their groups.
  void Left(const std::vector<uint64_t>& numbers);
  // Finds the clients that have fallen silent or lost their connection. Every replica calls it once a second.
  void SweepClients();
  // Ends what absent members, subscribers and broadcast clients have left behind. Only while the shard serves.
  void SweepGroups();
  // Notes in the progress which messages clients have surely received, before another leader takes over.
  void NoteReceived();

 private:
  // `group`: the clients have left only that one.
  void Gone(const std::vector<uint64_t>& numbers, Presence how, std::string_view group = "");

  ShardContext& context_;
  const ShardPhase& phase_;
  ShardRules& rules_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PARTS_DEPARTURES_H_
