#ifndef FULMAR_BROKER_TRANSACTIONS_H_
#define FULMAR_BROKER_TRANSACTIONS_H_

#include <cstdint>
#include <string>

#include "services/broker/base/auto_create.h"
#include "services/broker/held/held_ends.h"
#include "services/broker/held/producers.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/api/transaction.h"

namespace fulmar::broker {

// Ends half messages, for producers and for operators.
//
// The first end whose record is in the log is final. The same one again is OK, for clients repeat a call whose answer got lost; who asks for the
// other one is told what happened. A commit is a small record that gives the message its place; a roll back leaves its bytes where they are.
// Whoever has the id decides. Only the answer "roll back" of a client that was asked and did not send the message is merely noted: see TransactionChecks.
// Leader only. Borrows: everything given.
class Transactions {
 public:
  Transactions(ShardContext& context, HeldEnds& ends, AutoCreate& definitions, Producers& producers)
      : context_(context), ends_(ends), definitions_(definitions), producers_(producers) {}

  // Of a producer. Errors: TopicNotFound; InvalidTransactionId for all that is wrong with the id or comes too late; those of HeldEnds.
  void End(const EndTransactionCommand& command, DoneStatus done);
  // Of an operator, who may name the message by its number, too, and have its producers asked anew. Errors: NotFound, PreconditionFailed
  // (ended the other way), those of HeldEnds.
  void Resolve(const std::string& id, Resolution resolution, DoneStatus done);

 private:
  void EndByNumber(const EndTransactionCommand& command, DoneStatus done);
  void EndIn(const Topic& topic, const EndTransactionCommand& command, DoneStatus done);
  // `name`: of the transaction, for errors. `client`: ClientHash() of who answers a question so; 0: this is a decision.
  void Settle(int64_t id, std::string name, uint64_t client, Resolution resolution, DoneStatus done);

  ShardContext& context_;
  HeldEnds& ends_;
  AutoCreate& definitions_;
  Producers& producers_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TRANSACTIONS_H_
