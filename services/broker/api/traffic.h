#ifndef FULMAR_BROKER_API_TRAFFIC_H_
#define FULMAR_BROKER_API_TRAFFIC_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/civil_time.h"
#include "absl/time/time.h"

namespace fulmar::broker {

// What this process has stored and delivered lately, for tools that cannot calculate rates from counters.
// The shard only adds to counters. Sample() notes their values at each step of a window, if they have changed: at most
// 52 notes of 40 bytes for a topic, or a group in a topic.
// Threads: any, but only one adds to tallies and forgets them.
class Traffic {
 public:
  struct Counts {
    uint64_t messages = 0, bytes = 0;
    uint64_t calls = 0;        // sends, or answers with messages
    uint64_t handed_back = 0;  // messages that classic consumers have failed to process
    friend bool operator==(const Counts&, const Counts&) = default;
  };
  // Each begins at a step, so it is up to one step longer than its name says.
  enum Window : size_t { kTenSeconds, kMinute, kTenMinutes, kHour, kDay, kWindows };
  struct Recent : Counts {
    double seconds = 1;  // how long the window is
    double PerSecond(uint64_t count) const { return static_cast<double>(count) / seconds; }
  };
  struct Figures {
    Counts total;  // since the process began
    std::array<Recent, kWindows> in;
  };
  // The total of messages when these days began, in UTC.
  struct Mornings {
    uint64_t yesterday = 0, today = 0;
  };
  struct OfShard {
    Figures stored, delivered;
    Mornings stored_by, delivered_by;
  };

  class Tally {
   public:
    void Add(uint64_t messages, uint64_t bytes) {
      Raise(messages_, messages);
      Raise(bytes_, bytes);
      Raise(calls_, 1);
    }
    void AddHandedBack() { Raise(handed_back_, 1); }

   private:
    friend class Traffic;
    struct Note {
      int64_t step = 0;
      Counts counts;
    };
    // With a single writer, no locked instruction is needed.
    static void Raise(std::atomic<uint64_t>& counter, uint64_t more) {
      counter.store(counter.load(std::memory_order_relaxed) + more, std::memory_order_relaxed);
    }
    Counts Read() const { return {messages_, bytes_, calls_, handed_back_}; }

    std::atomic<uint64_t> messages_ = 0, bytes_ = 0, calls_ = 0, handed_back_ = 0;
    std::array<std::vector<Note>, kWindows> notes_;  // oldest first; under Traffic's mutex
  };

  // In the place of a group: what is stored in the topic. Pulls may have the group "".
  static constexpr std::string_view kStored = "(stored)";

  // Of the whole shard.
  Tally& stored() { return stored_; }
  Tally& delivered() { return delivered_; }
  // What is delivered to the group. Valid until it is forgotten.
  Tally& TallyOf(std::string_view topic, std::string_view group = kStored);
  void Forget(std::string_view topic, std::string_view group = kStored);

  // Call it once a second. `uptime`: since the process began, on the steady clock.
  void Sample(absl::Duration uptime, absl::Time now);

  // All zero for names that have no tally.
  Figures Of(std::string_view topic, std::string_view group = kStored) const;
  OfShard Whole() const;

 private:
  using Key = std::pair<std::string, std::string>;
  static void TakeNote(Tally& tally, size_t window, int64_t step);
  Figures FiguresOf(const Tally& tally) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  absl::Mutex shards_turn_;  // held by whoever gets `mutex_` next, so that Sample() cannot take that back at once
  mutable absl::Mutex mutex_ ABSL_ACQUIRED_AFTER(shards_turn_);
  Tally stored_, delivered_;
  std::map<Key, Tally> tallies_ ABSL_GUARDED_BY(mutex_);
  absl::Duration uptime_ ABSL_GUARDED_BY(mutex_);
  absl::CivilDay day_ ABSL_GUARDED_BY(mutex_);
  Mornings stored_by_ ABSL_GUARDED_BY(mutex_), delivered_by_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_TRAFFIC_H_
