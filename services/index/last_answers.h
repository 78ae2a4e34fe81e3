#ifndef FULMAR_INDEX_LAST_ANSWERS_H_
#define FULMAR_INDEX_LAST_ANSWERS_H_

#include <atomic>
#include <memory>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "services/common/threads/executor.h"

namespace fulmar::index {

// For questions about a definition that a consumer waits for. The offset service may take 5 s to say that it has no
// leader, while clients give up after 3 s, and some then drop their queues. So its last answer counts meanwhile.
// Copies share their memory. Borrows: `timers`. Answers may come after the destructor. Threads: any.
template <class Definition>
class LastAnswers {
 public:
  using Answer = absl::StatusOr<Definition>;
  using Done = absl::AnyInvocable<void(Answer) &&>;
  static constexpr absl::Duration kPatience = absl::Milliseconds(500);

  explicit LastAnswers(common::Executor& timers) : timers_(timers) {}

  // Returns the callback to give to the offset service. `done` runs once, within kPatience, with the definition or
  // NotFound, as the service says now or has said last. It gets another error only if the service has never said.
  Done Await(std::string name, Done done) {
    const auto question = std::make_shared<Question>(memory_, std::move(name), std::move(done));
    timers_.After(kPatience, [weak = std::weak_ptr<Question>(question)] {
      if (const auto open = weak.lock()) open->Take(absl::UnavailableError("the offset service does not answer"));
    });
    return [question](Answer answer) { question->Take(std::move(answer)); };
  }

 private:
  static constexpr size_t kMostNames = 100'000;

  struct Memory {
    absl::Mutex mutex;
    absl::flat_hash_map<std::string, Answer> answers ABSL_GUARDED_BY(mutex);
  };

  class Question {
   public:
    Question(std::shared_ptr<Memory> memory, std::string name, Done done)
        : memory_(std::move(memory)), name_(std::move(name)), done_(std::move(done)) {}

    void Take(Answer answer) {
      {
        absl::MutexLock lock(&memory_->mutex);
        auto& answers = memory_->answers;
        const auto last = answers.find(name_);
        if (!answer.ok() && !absl::IsNotFound(answer.status())) {
          if (last != answers.end()) answer = last->second;
        } else if (last != answers.end() || answers.size() < kMostNames) {
          answers.insert_or_assign(name_, answer);
        }
      }
      if (!is_answered_.exchange(true)) std::exchange(done_, nullptr)(std::move(answer));
    }

   private:
    const std::shared_ptr<Memory> memory_;
    const std::string name_;
    Done done_;
    std::atomic<bool> is_answered_ = false;
  };

  common::Executor& timers_;
  const std::shared_ptr<Memory> memory_ = std::make_shared<Memory>();
};

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_LAST_ANSWERS_H_
