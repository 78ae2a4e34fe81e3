#ifndef FULMAR_BROKER_CLIENT_TABLE_H_
#define FULMAR_BROKER_CLIENT_TABLE_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/function_ref.h"
#include "absl/time/time.h"
#include "services/broker/api/client_times.h"

namespace fulmar::broker {

struct ClientRef;

enum class Presence : uint8_t { kHere, kHungUp, kLeft, kVanished };

// Which clients are there, for every protocol. No other rule decides that: they ask, or Departures tells them.
//
//              ┌─── calls ────────────────────────┐
//              ▼                                  │
//   calls ─► kHere ── its connection ends ──► kHungUp ─┬─ says goodbye, or an operator does ─► kLeft
//              └───────────────────────────────────────┴─ is silent for too long ────────────► kVanished
//
// Too long is times::kSilenceMs without a call, or kSlowSilenceMs if it beats slowly or has a stream open. A classic member also stays for
// kMemberSilenceMs after each heartbeat, until its connection ends. A new leader knows nobody, and expects everybody until heard_all_ms().
//
// One that has hung up keeps everything, but reports no longer count it as connected.
//
// Silence may hand work to others, but it never hides a waiting message. When a client has left or vanished:
//
// - Its messages go to others. If it has vanished, it may have died of them, so the attempt counts.
// - Its filter ends when other members have run for kFilterMemoryMs without it. A new leader counts that time anew.
// - Its locks end at once if it has left, and else after kLockMs.
// - Its channels end if it has left. Else they stay in the lag until a client subscribes that is there after it has vanished, or until an
//   operator ends them. Idle ones end after kKeptMs.
// - Its place in a broadcast group waits for it or for a successor (BroadcastStarts). It stays in the lag while no other client reads the topic.
//
// Whatever is removed while it is in the lag counts as a loss.
//
// A caller without a session (over HTTP) is known by its address, so its silence decides nothing. Its messages come again after their
// invisible time, and its filter lasts until an operator ends it.
//
// A client that is gone is forgotten, and has another number if it returns. Clients with one id and different nonces are different clients.
// Times are milliseconds of the steady clock.
//
// Memory: anybody can call with a new client id each time. Beyond Limits::max_bytes, the clients without a stream are forgotten that were silent
// longest, first those that never got a message: they lose nothing and are known again with their next call. Official clients keep a
// stream open, which the server counts as a call.
class ClientTable {
 public:
  struct Limits {
    absl::Duration silence = absl::Milliseconds(times::kSilenceMs);
    absl::Duration slow_silence = absl::Milliseconds(times::kSlowSilenceMs);  // also the bound with streams open
    size_t max_bytes = 64 << 20;                      // of memory for what is known of all clients, about
  };
  explicit ClientTable(Limits limits);

  // The number of this client; made at its first call.
  uint64_t Touch(const ClientRef& client, int64_t now_ms);
  // A client without a stream says nothing else while its receive waits, so it is there until that one's deadline.
  void Waits(uint64_t number, int64_t until_ms);
  // The heartbeat of a classic member; and the end of its last membership.
  void Beat(const ClientRef& client, int64_t now_ms);
  void EndBeats(const ClientRef& client);
  // This replica begins to serve. The clients of the earlier leader have not found it yet.
  void ExpectAll(int64_t now_ms) { expects_since_ms_ = now_ms; }
  int64_t expects_since_ms() const { return expects_since_ms_; }
  int64_t heard_all_ms() const { return expects_since_ms_ + silence_ms_; }
  // It has said something over a stream.
  void Heard(const ClientRef& client, int64_t now_ms);
  void Stream(const ClientRef& client, int delta, int64_t now_ms);
  // A client is in a few groups; of more than kMaxGroupsOfClient one is forgotten for each new one.
  static constexpr size_t kMaxGroupsOfClient = 64;
  void JoinGroup(uint64_t number, std::string_view group);
  void LeaveGroup(uint64_t number, std::string_view group);
  bool IsIn(uint64_t number, std::string_view group) const;
  // 0 when it was not there.
  uint64_t Find(const ClientRef& client) const;
  // All clients with the id. Returns their numbers, ascending.
  std::vector<uint64_t> FindAll(std::string_view client_id) const;
  // It has left.
  void Remove(uint64_t number) { Move(number, Presence::kLeft); }
  // Forgets those whose time is over and returns their numbers, ascending.
  std::vector<uint64_t> TakeGone(int64_t now_ms);
  // Clients whose connection has ended since the last call, ascending, each with the time since which it may have missed what was sent to it:
  // somewhat before its last call over that connection. Streams of Rust's clients, which end them as soon as they are open, say nothing, nor does a stream
  // that ended alone: a proxy closes what is idle (ClientRef::still_connected).
  // What was sent to a client that may lack a stream, and does, counts as missed: nothing would say that its connection has ended, too.
  struct Cut { uint64_t number = 0; int64_t since_ms = 0; };
  std::vector<Cut> TakeCut();
  // Nothing would say that the client's connection has ended.
  bool Blind(uint64_t number) const;
  // Blind, but it asks for messages late after an error: then its next receive says whether it got the last answer.
  bool BlindButPauses(uint64_t number) const;
  // The client has an answer on its way. `renewed`: its messages are renewed while the client lives.
  void Sent(uint64_t number, int64_t now_ms, bool renewed = true);
  // So much more (or less) memory is taken elsewhere for what this client said.
  void Charge(uint64_t number, int64_t bytes);
  // Nothing more should be remembered that clients merely say of themselves.
  bool is_full() const { return bytes_ > max_bytes_; }
  size_t bytes() const { return bytes_; }
  bool Alive(uint64_t number) const { return clients_.contains(number); }
  bool IsGuest(uint64_t number) const;
  // One that has hung up has probably died. Of one that is forgotten, it says kVanished.
  Presence PresenceOf(uint64_t number) const;
  // Whether the client with this ClientHash() is neither there nor expected.
  bool IsAbsent(uint64_t client_hash, int64_t now_ms) const { return NumberOf(client_hash) == 0 && now_ms >= heard_all_ms(); }
  // Its ClientHash(). It must be there.
  uint64_t HashOf(uint64_t number) const;
  // CallingUser::hash() of its last call that named a user. It must be there.
  uint64_t UserOf(uint64_t number) const { return clients_.at(number).user; }
  // Empty: it is not there.
  std::string IdOf(uint64_t number) const;
  // The id of a client that has a stream open, so that it can be told something; else nothing.
  std::optional<std::string> Reachable(uint64_t number) const;
  // Of the client whose id and nonce have this ClientHash(); 0: it is not there.
  uint64_t NumberOf(uint64_t client_hash) const;
  // The same, with only the upper half of the hash.
  uint64_t NumberOfHalf(uint64_t upper_half) const;
  // These three ask about all clients with the id.
  bool Alive(std::string_view client_id) const;
  // It has a stream open: sooner known to be untrue than Alive(), but not true of every living client.
  bool Connected(std::string_view client_id) const;
  // When it last said something itself; nothing if it has hung up or is gone. A machine that dies closes no connection, so only this shows that it lives.
  std::optional<int64_t> SpokeMs(std::string_view client_id) const;
  std::vector<std::string> MembersOf(std::string_view group) const;
  // Their numbers, ascending.
  std::vector<uint64_t> NumbersOf(std::string_view group) const;
  // Every client with each of its groups.
  void ForEachMember(absl::FunctionRef<void(uint64_t number, const std::string& client_id, const std::string& group)> visit) const;
  std::vector<std::string> GroupsOf(uint64_t number) const;
  int64_t size() const { return static_cast<int64_t>(clients_.size()); }

 private:
  static constexpr int64_t kNeverMs = INT64_MIN / 2;
  using Name = std::pair<std::string, uint64_t>;  // id and nonce
  using NameView = std::pair<std::string_view, uint64_t>;
  struct ByName {
    using is_transparent = void;
    bool operator()(NameView a, NameView b) const { return a < b; }
  };
  struct Client {
    std::string id;
    uint64_t nonce = 0, user = 0;
    bool slow = false, may_lack_stream = false, pauses_after_errors = false, got_messages = false, is_guest = false;
    Presence presence = Presence::kHere;
    size_t bytes = 0;
    int streams = 0;
    int64_t connected_ms = 0;  // since when it has streams
    int64_t moved_ms = kNeverMs;  // when it opened one beside those that it had: they may be dead, which is noticed later
    int64_t heard_there_ms = 0;        // its last call before that
    int64_t last_call_ms = 0;
    int64_t waits_until_ms = kNeverMs, beats_until_ms = kNeverMs;
    int64_t spoke_ms = 0;  // the same, without what its streams have done in its name
    absl::btree_set<std::string> groups;
  };
  Client& Get(const ClientRef& client, int64_t now_ms, uint64_t& number);
  void ForEachWithId(std::string_view client_id, absl::FunctionRef<void(const Client&)> visit) const;
  // Every change of presence but the return to kHere passes here. Of a client that is gone, only the count of its streams is kept: they may live
  // on, and so may the client.
  void Move(uint64_t number, Presence to);
  // Forgets some when there is no room for all.
  void MakeRoom();
  int64_t GoneAt(const Client& client) const;

  const int64_t silence_ms_, slow_silence_ms_;
  const size_t max_bytes_;
  size_t bytes_ = 0;                 // of all clients
  size_t least_bytes_ = 0;           // what MakeRoom() could not free the last time
  std::vector<uint64_t> forgotten_;  // by it, until TakeGone()
  absl::btree_map<Name, uint64_t, ByName> numbers_;
  absl::btree_map<uint64_t, Client> clients_;
  std::vector<Cut> cut_;
  absl::btree_map<uint64_t, int64_t> sent_blindly_;  // to clients without a stream, since the last TakeCut(): number -> the first time
  absl::btree_map<uint64_t, uint64_t> by_hash_;     // ClientHash() -> number
  absl::btree_set<std::pair<uint64_t, uint64_t>> by_group_;  // ClientHash() of each group of a client, and its number
  absl::btree_map<Name, int, ByName> left_streams_;  // open ones of clients that are not there
  uint64_t last_number_ = 0;
  int64_t expects_since_ms_ = kNeverMs;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_CLIENT_TABLE_H_
