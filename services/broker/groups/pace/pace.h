#ifndef FULMAR_BROKER_GROUPS_PACE_PACE_H_
#define FULMAR_BROKER_GROUPS_PACE_PACE_H_

#include <cstdint>
#include <vector>

namespace fulmar::broker {

// How many messages one member may hold: its *allowance*. That is one and a half times what it works on at once, or
// what it finishes in a few round trips if that is more. A round trip lasts from delivery to acknowledgement while
// nothing waits. Such a rate lapses as soon as the acknowledgements pause. A pure state machine. Times are milliseconds
// of the steady clock.
//
// Clients do not say how many listeners they have. But they begin their messages in order, so each finished message
// shows a lower bound. These were all at work at one moment:
//
// - the earlier messages that it has overtaken, which reveals the listeners if jobs differ in length or are stuck;
// - those that were finished within the time of the shortest job, which reveals them if jobs are alike.
//
// The time of a job is known only from messages that have not waited in the client. With 30 messages that finish in
// order after 4.5 s each, there may be 20 listeners that take 3 s, or one that takes 0.15 s. So now and then a *trial*
// lets the client's buffer run empty, which costs the listeners about 2 % of their time. Only a trial lowers the bound.
//
//   kCruise ──► kDrain ──► kRefill ──► kMeasure ──► kCruise      A member that holds nothing goes straight to kMeasure.
//
// A member that finishes nothing may have many listeners with long jobs, listeners that wait for further messages, or
// answers that never arrived. Its allowance grows with the root of the time: the first one stays 32 for 15 s, is 64
// after 45 s, and 128 after 4 min.
class Pace {
 public:
  // A message that the member holds, by the time and the serial of its delivery.
  struct Message {
    int64_t since_ms = 0;
    uint32_t serial = 0;
  };

  // A group's workers are mostly copies of one program, so a newcomer starts from another's ShownListeners().
  explicit Pace(int64_t shown_by_others = 0);
  // Returns 0 until it has been measured, and while its jobs are quick, because these show only a rate.
  int64_t ShownListeners() const;

  int64_t held() const { return held_; }
  int64_t Allowance(int64_t now_ms) const;
  // Returns how many messages a receive may take that asks for so many. It is 0 until an answer is worth its cost.
  int64_t Room(int64_t asked, int64_t now_ms) const;

  // An answer has `count` messages, whose serials follow that of `first`. Times must not go back.
  void NoteDelivered(Message first, uint32_t count);
  // A listener is done with `count` messages of one answer, from `first` on, with or without success.
  //
  // One client's topics and shards share its listeners, so its buffer runs empty only if all have their trial at the
  // same time. `wall_ms` is the clock on which they agree.
  void NoteFinished(Message first, uint32_t count, int64_t now_ms, int64_t wall_ms);

  // Messages also leave a member in other ways, which say nothing of its pace. So the owner now and then names all
  // that it still holds, between these two calls. Messages that NoteDelivered() has not had are ignored.
  void BeginRecount();
  void Count(Message message);
  void EndRecount();

 private:
  enum class Phase : uint8_t { kCruise, kDrain, kRefill, kMeasure };
  struct Answer {
    Message first;
    uint32_t count = 0, held = 0;
  };
  // The official clients have 20 listeners unless they are told otherwise. This guess allows one batch of 32.
  static constexpr int64_t kGuessedListeners = 21;
  static constexpr int64_t kLongAgoMs = INT64_MIN / 4;

  std::vector<Answer>::iterator Find(Message message);
  int64_t OvertakenBy(Message message, std::vector<Answer>::const_iterator answer, int64_t now_ms) const;
  int64_t AheadMs() const;
  bool HasRateLapsed(int64_t now_ms) const;
  int64_t WindowMs() const;
  int64_t Need(int64_t now_ms) const;
  int64_t UsualAllowance(int64_t now_ms) const;
  int64_t OverdueMs(int64_t now_ms) const;
  void NoteTime(Message message, uint32_t count, int64_t now_ms);
  void NoteListeners(int64_t overtaken, int64_t took_ms, int64_t now_ms);
  void AdvanceTrial(int64_t overtaken, int64_t now_ms, int64_t wall_ms);
  void BeginMeasuring(Phase phase, int64_t now_ms);

  std::vector<Answer> answers_;  // those of which it holds something, oldest first
  int64_t held_ = 0;

  int64_t guess_;  // the listeners with which it began, or 0 once they have been measured
  int64_t listeners_ = guess_;
  int64_t raised_ms_ = kLongAgoMs;  // when that last grew
  int64_t job_ms_ = 0;              // the shortest time from delivery to end since the last trial
  int64_t stay_ms_ = 0;             // the usual time from delivery to end

  // A window begins with a finished message, and lasts WindowMs(). That of a fast member lasts only AheadMs().
  int64_t window_since_ms_ = kLongAgoMs, finished_ms_ = kLongAgoMs;
  int64_t in_window_ = 0, in_last_window_ = 0;

  // When it last finished a message or got one within its usual allowance, and how many it held then.
  int64_t active_ms_ = 0, held_when_active_ = 0;

  Phase phase_ = Phase::kCruise;
  bool was_loaded_ = false;     // It has held `listeners_` messages, so it had the chance to show them.
  int64_t listeners_seen_ = 0;  // since the measuring began
  int64_t measures_since_ms_ = 0, first_sample_ms_ = 0, samples_ = 0;
  int64_t last_wall_ms_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_PACE_PACE_H_
