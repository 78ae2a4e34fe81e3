#include "services/broker/edge/send_rounds.h"

#include <utility>

#include "services/broker/edge/digest/md5_lanes.h"

namespace fulmar::broker {

void SendRounds::Send(SendCommand command, Done<std::vector<SendOutcome>> done) {
  messages_ += command.messages.size();
  waiting_.push_back({std::move(command), std::move(done)});
  if (messages_ >= Md5Lanes()) return PassOn();  // while the bodies are in the processor's cache
  if (waiting_.size() == 1) loop_.Post([this] { PassOn(); });
}

void SendRounds::PassOn() {
  for (Waiting& send : waiting_) {
    for (NewMessage& message : send.command.messages) digester_.Add(message.record);
  }
  digester_.DigestAdded();
  for (Waiting& send : waiting_) shard_.Send(std::move(send.command), std::move(send.done));
  waiting_.clear();
  messages_ = 0;
}

}  // namespace fulmar::broker
