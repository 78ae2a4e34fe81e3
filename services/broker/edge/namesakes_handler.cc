#include "services/broker/edge/namesakes_handler.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "services/broker/edge/with_user.h"
#include "services/broker/state/message_record.h"

namespace fulmar::broker {

std::vector<Namesakes::Stream> Namesakes::Choose(std::vector<Stream> streams, const OrphanedTransaction& question) {
  const absl::StatusOr<MessageView> half = ParseMessageRecord(question.record.view());
  std::erase_if(streams, [&](const Stream& stream) {
    // Anybody can open a stream under the id of another user's client.
    const bool is_of_other_user = question.user != 0 && question.user != UserHashOf(stream.call.caller);
    return stream.role == Stream::Role::kConsumer || is_of_other_user ||
           !stream.call.caller.CheckPub(question.topic).ok();
  });
  if (!half.ok() || streams.empty()) return {};
  if (!streams.back().is_of_our_library) return {std::move(streams.back())};  // other clients make their own ids

  std::erase_if(streams, [&](const Stream& stream) { return !absl::c_linear_search(stream.topics, question.topic); });
  const auto is_other = [&](const Stream& stream) {
    return ClientHash(stream.call.client_id, stream.call.nonce) != half->sender;
  };
  if (!absl::c_all_of(streams, is_other)) std::erase_if(streams, is_other);
  if (!streams.empty()) AwaitAnswers({question.transaction_id, std::string(streams.front().call.client_id)}, streams);
  return streams;
}

void Namesakes::AwaitAnswers(const Question& name, const std::vector<Stream>& asked) {
  const absl::MutexLock lock(&mutex_);
  if (asked.size() < 2 && !undecided_.contains(name)) return;
  const auto [question, is_new] = undecided_.insert_or_assign(name, std::multiset<uint64_t>());
  for (const Stream& stream : asked) question->second.insert(stream.call.connection);
  if (is_new) oldest_first_.push_back(name);
  if (oldest_first_.size() <= kMaxQuestions) return;
  undecided_.erase(oldest_first_.front());
  oldest_first_.pop_front();
}

bool Namesakes::AllRollBack(const std::string& transaction_id, const v2edge::CallInfo& checker) {
  const absl::MutexLock lock(&mutex_);
  const auto question = undecided_.find(Question(transaction_id, checker.client_id));
  if (question == undecided_.end()) return true;
  question->second.extract(checker.connection);
  return question->second.empty();
}

}  // namespace fulmar::broker
