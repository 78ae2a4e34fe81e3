#ifndef FULMAR_BROKER_QUEUE_KEY_TURNS_H_
#define FULMAR_BROKER_QUEUE_KEY_TURNS_H_

#include <cstdint>
#include <deque>
#include <iterator>
#include <optional>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/container/inlined_vector.h"
#include "services/broker/queue/split_map.h"

namespace fulmar::broker {

class FairQueue;
struct Flight;

// Says whose turn it is among the keys of one fair subscription, over all of its queues.
//
//                  its first message             a turn, and it has more
//   (no messages) ───────────────────► quiet ───────────────────────────► in the round ◄──────► at its limit
//
// Each turn is one message. A quiet key had nothing waiting and nothing at work when its message came. Such keys go
// first, but they leave the round one turn in nine, so that a stream of new keys cannot stop it.
//
// Borrows: the queues, which join and leave by themselves. Threads: the shard's. Crash: nothing of this is stored.
class KeyTurns {
 public:
  static constexpr int kQuietInARow = 8;

  struct Turn {
    int32_t queue = 0;
    int64_t offset = 0;
  };

  // Returns whether the message counts towards the limit of its key.
  static bool IsAtWork(const Flight& flight);

  // ---- for delivery
  // At most so many messages of one key may be at work; 0 means any number.
  void SetLimit(int64_t limit);
  // Returns the message to hand out next, and the same one again until EndTurn(). Searches in the index use up
  // `budget`. Without a result, no key has a message to hand out, unless the budget is spent.
  std::optional<Turn> Next(int32_t& budget);
  // The message that Next() has named was taken, or has ended.
  void EndTurn();
  // Returns a message that is due again, for a group that has no room for new ones. It needs no EndTurn().
  std::optional<Turn> NextDue();
  // The queue gives nothing until Resume(). Its keys go on in their other queues.
  void SetAside(int32_t queue) { MemberOf(queue).is_aside = true; }
  void Resume(int32_t queue);

  // Counts the keys that wait for a turn. Those at their limit, and those that only wait for retries, are not among
  // them.
  int64_t size() const { return std::ssize(quiet_) + std::ssize(round_); }
  int64_t in_round() const { return std::ssize(round_); }
  // Delivery remembers here, for so many turns, that it has met more keys than can take turns.
  void SetCrowdedFor(int64_t turns) { crowded_turns_ = turns; }
  bool is_crowded() const { return crowded_turns_ > 0; }
  bool IsAtLimit(uint64_t key) const;
  // Returns whether messages wait, and the limit holds back all of them.
  bool AreAllAtLimit() const { return size() == 0 && (!at_limit_.empty() || has_letters_at_limit_); }

  // ---- for letters, which come through the group's retry topic and stand in none of the queues
  // Replaces all that was said about letters at work or at their limit. `keys` has one key for each letter at work.
  void RecountLetters(std::vector<uint64_t> keys);
  void AddLetterAtWork(uint64_t key);
  void NoteLettersAtLimit() { has_letters_at_limit_ = true; }
  // An answer holds either letters or messages of the queues, so whole answers take turns.
  void SetLettersNext(bool are_next) { are_letters_next_ = are_next; }
  bool are_letters_next() const { return are_letters_next_; }

  // ---- for the queues
  void Join(int32_t number, FairQueue& queue) { MemberOf(number).queue = &queue; }
  // Does nothing if another queue has taken its place.
  void Leave(int32_t number, const FairQueue& queue);
  // The queue has a message of this key to hand out. It need not report when that ends.
  void Offer(uint64_t key, int32_t queue);
  void AddAtWork(uint64_t key, int32_t messages);

 private:
  enum class Place : uint8_t { kNone, kWaitsForTurn, kAtLimit };
  struct Key {
    absl::InlinedVector<int32_t, 4> queues;  // These may have a message of the key. It takes from the first.
    int32_t at_work = 0;
    uint8_t taken_from_first = 0;
    Place place = Place::kNone;  // A key has a place exactly while it has queues.
  };
  struct Member {
    FairQueue* queue = nullptr;
    bool is_aside = false;
    std::vector<uint64_t> keys_aside;
  };

  Member& MemberOf(int32_t queue);
  bool IsAtLimit(const Key& key) const { return limit_ > 0 && key.at_work >= limit_; }
  std::deque<uint64_t>& WhoseTurn();
  // Removes the first queues of the key while they have nothing of it to give.
  void DropEmptyQueues(uint64_t id, Key& key);
  // Gives the key its place, which is the end of `line` if it may have a turn. It may erase the key.
  void Enter(uint64_t id, Key& key, std::deque<uint64_t>& line);

  SplitMap<uint64_t, Key> keys_;  // those with queues, or with messages at work
  std::deque<uint64_t> quiet_, round_;
  absl::btree_set<uint64_t> at_limit_;
  std::vector<Member> members_;  // by the number of the queue
  std::vector<uint64_t> keys_of_letters_;
  bool has_letters_at_limit_ = false, are_letters_next_ = false;
  int64_t limit_ = 0, crowded_turns_ = 0;
  int quiet_in_a_row_ = 0;
  bool is_turn_of_quiet_ = false;  // as of the last Next()
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_KEY_TURNS_H_
