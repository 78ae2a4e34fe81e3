#ifndef FULMAR_BROKER_API_DEAD_LETTER_CALLS_H_
#define FULMAR_BROKER_API_DEAD_LETTER_CALLS_H_

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "services/broker/api/found_message.h"
#include "services/broker/filter/filter.h"
#include "services/index/ports.h"

namespace fulmar::broker {

// In a dead-letter topic.
struct LetterPlace {
  int32_t queue = 0;
  int64_t offset = 0;
  friend auto operator<=>(const LetterPlace&, const LetterPlace&) = default;
};

struct LettersOf {
  std::string group;
  std::string progress_group;  // what this group is done with in the dead-letter topic was sent again
  // For a redrive of the messages that wait in an ordinary topic, instead of the group's dead letters.
  struct Source {
    std::string topic;
    std::vector<std::string> groups;  // a message is left out if there are some, and all of them have finished it
    bool is_delayed = false;          // its timers; the offset of a LetterPlace is then the id of one
  };
  std::optional<Source> source = std::nullopt;

  std::string topic() const { return source ? source->topic : index::DeadLetterTopicOf(group); }
  bool are_timers() const { return source && source->is_delayed; }
};

// Where a run of several batches goes on.
struct LetterPage {
  LetterPlace from;
  int64_t until_ms = 0;  // later dead letters are not part of the run, which may have caused them; 0: it begins now
};

struct RetryLettersCommand {
  LettersOf letters;
  Filter tags;
  std::vector<std::pair<std::string, std::string>> properties;  // all must match
  std::optional<std::vector<LetterPlace>> only;                 // sorted
  size_t max_messages = 100;
  int32_t max_redrives = 3;
  LetterPage page;
  bool is_preview = false;
  // The letters go to a topic, for all its groups.
  struct Redrive {
    std::string to;                           // empty: each to the topic that it came from
    std::vector<std::string> allowed_topics;  // letters for others are refused, except in a preview
    bool allows_any_topic = false;
  };
  std::optional<Redrive> redrive = std::nullopt;
};

struct RetriedLetter {
  // Numbers are those of fulmar.admin.v1.
  enum class Outcome : uint8_t { kRetried = 1, kHeldBack = 2, kRefused = 3, kSentBefore = 4 };
  FoundMessage letter;
  Outcome outcome = Outcome::kRetried;
  std::string error;
  std::string topic;  // under which the group gets it
  // If it was refused because this shard lacks that topic: for StoreRetries() or StoreRedrives() of another one.
  std::string copy;
};

struct RetriedLetters {
  std::vector<RetriedLetter> results;
  std::optional<LetterPage> next;
  bool ends_run = false;  // of a redrive: later letters would overtake the last one, which was refused for now
};

// Whether a redrive goes on after this refusal. After the others, the next letter would fare no better, or overtake.
inline bool RefusesOnlyThisLetter(const absl::Status& why) {
  return absl::IsInvalidArgument(why) || absl::IsFailedPrecondition(why) || absl::IsNotFound(why);
}

// Gives dead letters back to their group, or to a topic. Threads and callbacks as Shard's.
class DeadLetterCalls {
 public:
  virtual ~DeadLetterCalls() = default;

  // One batch. Errors: those of a send, such as a full disk; repeat the batch then.
  virtual void RetryDeadLetters(RetryLettersCommand command, index::Done<RetriedLetters> done) = 0;
  // The two steps for dead letters whose topic is on another shard. The first one stores the copies in their order, and
  // stops at one that it cannot store at once. `done` gets how many it has stored, or the error of the first copy.
  virtual void StoreRetries(std::string group, std::vector<std::string> copies, index::Done<size_t> done) = 0;
  virtual void StoreRedrives(std::string topic, std::vector<std::string> copies, index::Done<size_t> done) = 0;
  virtual void MarkRetried(LettersOf letters, std::vector<LetterPlace> places, index::DoneStatus done) = 0;
  // Gives these letters up. Unlike a letter that was sent again, they do not wait again after a restore.
  virtual void DismissLetters(LettersOf letters, std::vector<LetterPlace> places, index::DoneStatus done) = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_DEAD_LETTER_CALLS_H_
