#ifndef FULMAR_BROKER_EDGE_SEND_ROUNDS_H_
#define FULMAR_BROKER_EDGE_SEND_ROUNDS_H_

#include <cstddef>
#include <vector>

#include "services/broker/api/shard.h"
#include "services/broker/edge/digest/body_digest.h"
#include "services/common/threads/executor.h"

namespace fulmar::broker {

// Digests together the bodies of the sends that arrive in one round of the loop, and passes them to the shard in order.
// So single sends fill the lanes of md5_lanes.h, too. No send waits for one that has not arrived yet.
// Borrows: shard and loop. It must live until all its sends are answered. Threads: the loop's.
class SendRounds {
 public:
  SendRounds(Shard& shard, common::Executor& loop) : shard_(shard), loop_(loop) {}

  // As Shard::Send(), but records may lack their MD5.
  void Send(SendCommand command, Done<std::vector<SendOutcome>> done);

 private:
  struct Waiting {
    SendCommand command;
    Done<std::vector<SendOutcome>> done;
  };
  void PassOn();

  Shard& shard_;
  common::Executor& loop_;
  BodyDigester digester_;
  std::vector<Waiting> waiting_;
  size_t messages_ = 0;  // of those
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_EDGE_SEND_ROUNDS_H_
