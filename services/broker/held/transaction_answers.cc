#include "services/broker/held/transaction_answers.h"

#include <algorithm>

namespace fulmar::broker {

TransactionAnswers::Answer& TransactionAnswers::Get(int64_t id, uint64_t client) {
  if (const auto message = answers_.find(id); message != answers_.end()) {
    if (const auto known = message->second.find(client); known != message->second.end()) return known->second;
  }
  if (kept_ >= kMaxKept) Forget(answers_.begin()->first);
  ++kept_;
  return answers_[id][client];
}

void TransactionAnswers::Forget(int64_t id) {
  const auto message = answers_.find(id);
  if (message == answers_.end()) return;
  kept_ -= message->second.size();
  answers_.erase(message);
}

void TransactionAnswers::Clear() {
  answers_.clear();
  kept_ = 0;
}

TransactionAnswers::Answer TransactionAnswers::Of(int64_t id, uint64_t client) const {
  const auto message = answers_.find(id);
  if (message == answers_.end()) return {};
  const auto known = message->second.find(client);
  return known == message->second.end() ? Answer() : known->second;
}

bool TransactionAnswers::AnyRolledBack(int64_t id) const {
  const auto message = answers_.find(id);
  return message != answers_.end() && std::any_of(message->second.begin(), message->second.end(),
                                                  [](const auto& client) { return client.second.rolled_back; });
}

}  // namespace fulmar::broker
