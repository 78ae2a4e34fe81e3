// What ShardImpl does to give dead letters back to their groups (dead_letter_calls.h).
#include <utility>

#include "services/broker/shard_impl.h"

namespace fulmar::broker {

void ShardImpl::RetryDeadLetters(RetryLettersCommand command, Done<RetriedLetters> done) {
  When(Need::kServe, [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    dead_letter_retries_.Retry(std::move(command), std::move(done));
  });
}

void ShardImpl::StoreRetry(std::string group, std::string copy, DoneStatus done) {
  const uint64_t bytes = copy.size();
  auto store = [this, group = std::move(group), copy = std::move(copy),
                done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    dead_letter_retries_.StoreCopy(group, std::move(copy), std::move(done));
  };
  When(Need::kServe, std::move(store), bytes);
}

void ShardImpl::StoreRedrive(std::string topic, std::string copy, DoneStatus done) {
  const uint64_t bytes = copy.size();
  auto store = [this, topic = std::move(topic), copy = std::move(copy),
                done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    dead_letter_retries_.StoreRedrive(topic, std::move(copy), std::move(done));
  };
  When(Need::kServe, std::move(store), bytes);
}

void ShardImpl::MarkRetried(LettersOf letters, LetterPlace place, DoneStatus done) {
  When(Need::kServe,
       [this, letters = std::move(letters), place, done = std::move(done)](const absl::Status& ready) mutable {
         if (!ready.ok()) return std::move(done)(ready);
         dead_letter_retries_.Mark(letters, {place}, DeadLetterRetries::As::kSent, std::move(done));
       });
}

void ShardImpl::DismissLetters(LettersOf letters, std::vector<LetterPlace> places, DoneStatus done) {
  When(Need::kServe, [this, letters = std::move(letters), places = std::move(places),
                      done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    dead_letter_retries_.Mark(letters, std::move(places), DeadLetterRetries::As::kDismissed, std::move(done));
  });
}

}  // namespace fulmar::broker
