#ifndef FULMAR_CLASSIC_HELD_CALLS_H_
#define FULMAR_CLASSIC_HELD_CALLS_H_

#include <cstdint>
#include <functional>
#include <string>

#include "services/broker/api/transaction.h"
#include "services/classic/base/calls.h"
#include "services/classic/base/clients.h"

namespace fulmar::classic {

// Passes a request to another replica of the shard, and always answers.
using PassToReplica = std::function<void(uint64_t replica, Call call, Reply reply)>;

// END_TRANSACTION and RECALL_MESSAGE. `pass` takes the ends of transactions to the leader; null: there is no other
// replica.
void AddHeldCalls(Calls& calls, PassToReplica pass = nullptr);

// Asks a classic client for the end of a half message. `taken` is told whether somebody was asked: the client is here,
// belongs to the message's producer group, and may send to its topic. Any loop may ask.
void AskClassicProducer(const Calls& calls, const Clients& clients, const std::string& client_id,
                        const broker::OrphanedTransaction& question, absl::AnyInvocable<void(bool taken) &&> taken);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_HELD_CALLS_H_
