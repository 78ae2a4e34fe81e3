// Random operations on half messages, each answer held against a small model of what must become of them: sends and their repeats, ends from
// producers and operators, answers to checks that come late or twice, clients that come and go, kill -9 and power loss with calls under way,
// retention, an index made anew. The clients belong to two programs, which send to the same topics: each says "roll back" of what the other sent.
//
// A few seconds of it run with every test. The long run: FULMAR_MODEL_STEPS=10000000 shard_held_test --gtest_filter='*TransactionModel*'.
// Replay: FULMAR_SEED=<seed>, which begins with the world that failed.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <iostream>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

// A fault that the model must find.
// kAnyoneDecides: what a program says of messages that it does not know counts as if their sender had said it.
enum class Planted { kNothing, kTurnedEnd, kLostEnd, kInventedCheck, kAnyoneDecides };

constexpr int kStepsOfOneWorld = 1000;
constexpr int kMaxChecks = 4;
constexpr absl::Duration kFirstCheck = absl::Seconds(6), kInterval = absl::Seconds(30);
constexpr absl::Duration kPatience = absl::Seconds(4);  // until a check that is due must have been made
constexpr absl::Duration kRetention = absl::Minutes(10);

enum class Fate { kOpen, kCommitted, kRolledBack };

struct Half {
  std::string topic, id;
  std::string sender = "producer";     // a client; its first letter is its program
  std::set<std::string> rolled_back;   // other clients that said so: they need not be asked again
  Fate fate = Fate::kOpen;
  std::optional<Fate> perhaps;  // the process ended before this end was answered
  bool delivered = false;
  absl::Time next_check;        // not before
  absl::Time last_question;
  bool taken = false;           // by somebody, in the last check
  int asked = 0;                // that a client took the question; since it was sent or resumed
  int uncounted = 0;            // of them, crashes may have forgotten so many
  bool crashed = false;         // since the last question: the next one may come early
  absl::Time ended;
};

class TransactionWorld {
 public:
  TransactionWorld(uint64_t seed, Planted planted) : planted_(planted), random_(seed), world_(seed) {
    world_.options.log.segment_bytes = 64 << 10;
    world_.options.retention_time = kRetention;
    world_.options.retention_check_interval = absl::Seconds(10);
    world_.options.slow_client_silence = absl::Hours(1000);
    world_.options.transaction_max_checks = kMaxChecks;
    Topic("money", index::TopicType::kTransaction, absl::ZeroDuration());
    Topic("once", index::TopicType::kMixed, absl::Minutes(1));
    Topic("plain", index::TopicType::kNormal, absl::ZeroDuration());
    world_.ask_producer = [this](const std::string& client, OrphanedTransaction question, absl::AnyInvocable<void(bool) &&> done) {
      Asked(client, std::string(ParseMessageRecord(question.record.view())->body), question.transaction_id, std::move(done));
    };
    world_.Start();
    drained_ = Now();
  }

  int Run() {
    for (int step = 0; step < kStepsOfOneWorld; ++step) {
      Step();
      if (!problem_.empty()) return step + 1;
    }
    Drain();
    Compare();
    Rebuild();
    return kStepsOfOneWorld;
  }
  const std::string& problem() const { return problem_; }
  std::string history() const { return absl::StrJoin(history_, "\n"); }

 private:
  void Topic(const std::string& name, index::TopicType type, absl::Duration dedup_window) {
    index::TopicDefinition topic;
    topic.name = name;
    topic.topic_id = static_cast<uint32_t>(900 + world_.definitions.topics.size());
    topic.version = 900;
    topic.type = type;
    topic.queues = 2;
    topic.dedup_window = dedup_window;
    world_.definitions.topics[name] = topic;
  }
  int64_t Below(int64_t bound) { return static_cast<int64_t>(random_.Next() % static_cast<uint64_t>(bound)); }
  bool Chance(int percent) { return Below(100) < percent; }
  absl::Time Now() const { return world_.clock.Now(); }
  void Problem(std::string what) {
    if (problem_.empty()) problem_ = absl::StrCat(absl::ToUnixMillis(Now()), " ", std::move(what));
  }
  void Note(std::string what) {
    history_.push_back(absl::StrCat(absl::ToUnixMillis(Now()), " ", std::move(what)));
    if (history_.size() > 60) history_.erase(history_.begin());
  }
  // One that was sent and answered; null when there is none.
  std::pair<const std::string, Half>* One() {
    if (halves_.empty()) return nullptr;
    return &*std::next(halves_.begin(), Below(std::ssize(halves_)));
  }

  // ---- what the shard does by itself

  void Asked(const std::string& client, const std::string& body, const std::string& id, absl::AnyInvocable<void(bool) &&> done) {
    const bool takes = reading_.contains(client);
    Note(absl::StrCat("asks ", client, " about ", body, takes ? "" : ", who does not read"));
    const auto it = halves_.find(body);
    if (it != halves_.end()) {
      Half& half = it->second;
      if (client != half.sender && Now() - Since(half.sender) > absl::Seconds(1)) Problem(absl::StrCat(client, " is asked about ", body, ", whose sender is there"));
      half.perhaps.reset();  // now we know
      if (half.fate != Fate::kOpen) Problem(absl::StrCat(body, " is checked behind its end"));
      if (half.id != id) Problem(absl::StrCat(body, " is checked under another id"));
      // In one turn several clients may be tried.
      const bool same_turn = Now() - half.last_question < absl::Milliseconds(1);
      if (!half.crashed && !same_turn && Now() < half.next_check - absl::Milliseconds(1)) Problem(absl::StrCat(body, " is checked too early"));
      if (!same_turn) half.taken = false;
      half.last_question = Now();
      half.next_check = Now() + kInterval;
      half.crashed = false;
      if (takes && !std::exchange(half.taken, true)) ++half.asked;
      // Who comes when the others have all said "roll back" is asked all the same.
      if (half.asked - half.uncounted > kMaxChecks && half.rolled_back.empty()) Problem(absl::StrCat(body, " is checked ", half.asked, " times"));
    } else if (!unanswered_.contains(body)) {
      Problem(absl::StrCat("nobody sent ", body));
    }
    if (takes && Chance(60)) answers_.push_back({Now() + absl::Milliseconds(Below(Chance(20) ? 60'000 : 500)), {body, client}});
    std::move(done)(takes || (planted_ == Planted::kInventedCheck && Chance(20)));
  }

  // ---- steps

  void Step() {
    if (Now() - drained_ > kRetention / 4) return Drain();  // before anything of it is too old
    const int64_t what = Below(1000);
    if (what < 250) Send();
    else if (what < 550) End();
    else if (what < 850) Pass(absl::Milliseconds(Below(Chance(10) ? 40'000 : 3'000)));
    else if (what < 900) Clients();
    else if (what < 940) Operate();
    else if (what < 970) Drain();
    else if (what < 985) Compare();
    else if (what < 997) Crash();
    else Age();
  }

  std::string AnyClient() { return absl::StrCat(Chance(50) ? "a" : "b", 1 + Below(2)); }
  // Since when the client has been there, and reads.
  absl::Time Since(const std::string& client) const {
    const auto it = connected_.find(client);
    return it == connected_.end() || !reading_.contains(client) ? absl::InfiniteFuture() : std::max(it->second, reading_.at(client));
  }
  SendCommand MakeSend(const std::string& topic, const std::string& body, const std::string& client = "producer") {
    SendCommand command = ShardWorld::MakeSend(topic, {body}, "");
    command.client.client_id = client;
    command.type = 4;
    return command;
  }
  void Send() {
    // Bounded, so that a list shows all.
    if (halves_.size() > 150) return Drain();
    const std::string topic = Chance(50) ? "money" : "once", body = absl::StrCat("m", ++last_);
    const std::string sender = AnyClient();
    SendCommand command = MakeSend(topic, body, sender);
    const absl::Duration recovery = Chance(30) ? absl::Seconds(1 + Below(60)) : absl::ZeroDuration();
    command.messages[0].recovery = recovery;
    Note(absl::StrCat("send ", body, " to ", topic));
    const std::optional<std::string> id = Call(std::move(command));
    if (!id) return Problem(absl::StrCat(body, " was not stored"));
    Half& half = halves_[body];
    half = {.topic = topic, .id = *id, .sender = sender, .next_check = Now() + (recovery > absl::ZeroDuration() ? recovery : kFirstCheck)};
    half.next_check -= absl::Milliseconds(50);  // of the way back
    if (topic == "once" && Chance(30) && Call(MakeSend(topic, body, sender)) != *id) Problem(absl::StrCat(body, " was stored twice"));
  }
  std::optional<std::string> Call(SendCommand command) {
    std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
    world_.shard->Send(std::move(command), [&](absl::StatusOr<std::vector<SendOutcome>> result) { answer = std::move(result); });
    const auto outcomes = world_.Await(answer);
    if (!outcomes.ok() || !outcomes->front().status.ok()) return std::nullopt;
    return outcomes->front().transaction_id;
  }

  static Resolution ToResolution(Fate fate) { return fate == Fate::kCommitted ? Resolution::kCommit : Resolution::kRollback; }
  void Call(const Half& half, Resolution resolution, DoneStatus done) { Call(half, half.sender, resolution, std::move(done)); }
  void Call(const Half& half, const std::string& client, Resolution resolution, DoneStatus done) {
    world_.shard->EndTransaction({.client = {.client_id = client}, .topic = half.topic, .transaction_id = half.id, .resolution = resolution}, std::move(done));
  }
  void End() {
    std::pair<const std::string, Half>* const one = One();
    if (one == nullptr) return;
    EndAs(one->first, Chance(10) ? Fate::kOpen : Chance(60) ? Fate::kCommitted : Fate::kRolledBack);
  }
  // By its producer; kOpen: it cannot tell.
  void EndAs(const std::string& body, Fate wanted) {
    Half& half = halves_.at(body);
    Resolution resolution = wanted == Fate::kOpen ? Resolution::kUnknown : ToResolution(wanted);
    if (planted_ == Planted::kTurnedEnd && wanted == Fate::kRolledBack && Chance(5)) resolution = Resolution::kCommit;
    if (planted_ == Planted::kLostEnd && wanted != Fate::kOpen && Chance(5)) resolution = Resolution::kUnknown;
    std::optional<bool> ok;
    Call(half, resolution, [&](const absl::Status& status) { ok = status.ok(); });
    // At times both ends are on their way together: the first one wins.
    const Fate other = wanted == Fate::kCommitted ? Fate::kRolledBack : Fate::kCommitted;
    std::optional<bool> other_ok;
    const bool both = wanted != Fate::kOpen && Chance(10);
    if (both) Call(half, ToResolution(other), [&](const absl::Status& status) { other_ok = status.ok(); });
    world_.scheduler.RunUntil([&] { return ok && (!both || other_ok); }, absl::Minutes(1));
    Note(absl::StrCat("end ", body, " as ", static_cast<int>(wanted), ": ", ok.value_or(false) ? "ok" : "refused"));
    if (!ok || (both && !other_ok)) return Problem(absl::StrCat("no answer to the end of ", body));
    Ended(body, half, wanted, *ok);
    if (both) Ended(body, half, other, *other_ok);
  }
  // The answer of a client to a question. Of messages that its program did not send it knows nothing, and says "roll back".
  void Answer(const std::string& body, const std::string& client) {
    Half& half = halves_.at(body);
    if (client == half.sender) return EndAs(body, Chance(20) ? Fate::kOpen : Chance(50) ? Fate::kCommitted : Fate::kRolledBack);
    const bool commits = client.front() == half.sender.front() && Chance(50);
    std::optional<bool> ok;
    Call(half, planted_ == Planted::kAnyoneDecides ? half.sender : client, commits ? Resolution::kCommit : Resolution::kRollback,
         [&](const absl::Status& status) { ok = status.ok(); });
    world_.scheduler.RunUntil([&] { return ok.has_value(); }, absl::Minutes(1));
    Note(absl::StrCat(client, " says ", commits ? "commit" : "roll back", " of ", body, ": ", ok.value_or(false) ? "ok" : "refused"));
    if (!ok) return Problem(absl::StrCat("no answer to ", client, " about ", body));
    if (commits) return Ended(body, half, Fate::kCommitted, *ok);
    half.rolled_back.insert(client);
    if (half.perhaps && !*ok) half.fate = Fate::kCommitted;
    if (half.perhaps && !*ok) half.perhaps.reset();
    if (!half.perhaps && *ok != (half.fate != Fate::kCommitted)) Problem(absl::StrCat(client, "'s roll back of ", body, " was ", *ok ? "accepted" : "refused"));
  }
  void Ended(const std::string& body, Half& half, Fate wanted, bool ok) {
    if (wanted == Fate::kOpen) {
      if (!ok) Problem(absl::StrCat("'unknown' is refused for ", body));
      return;
    }
    if (half.perhaps) half.fate = ok ? wanted : *std::exchange(half.perhaps, std::nullopt);  // now we know
    half.perhaps.reset();
    if (half.fate == Fate::kOpen && ok) half.fate = wanted;
    if (ok != (half.fate == wanted)) Problem(absl::StrCat("the end of ", body, " as ", static_cast<int>(wanted), " was ", ok ? "accepted" : "refused"));
    if (half.ended == absl::Time()) half.ended = Now();
  }

  void Pass(absl::Duration time) {
    const absl::Time until = Now() + time;
    while (Now() < until && problem_.empty()) {
      const auto next = std::min_element(answers_.begin(), answers_.end());
      if (next == answers_.end() || next->first > until) {
        world_.scheduler.RunFor(until - Now());
        break;
      }
      const auto [at, answer] = *next;
      const auto [body, client] = answer;
      answers_.erase(next);
      if (at > Now()) world_.scheduler.RunFor(at - Now());
      if (halves_.contains(body)) Answer(body, client);
    }
    // While a producer reads, nothing that is due waits.
    if (Now() - reachable_since_ < kPatience) return;
    for (const auto& [body, half] : halves_) {
      const bool somebody_may_know = std::any_of(connected_.begin(), connected_.end(), [&, &half = half](const auto& client) { return !half.rolled_back.contains(client.first) && Now() - client.second > kPatience; });
      if (somebody_may_know && half.fate == Fate::kOpen && !half.perhaps && half.asked < kMaxChecks && Now() - half.next_check > kPatience) {
        Problem(absl::StrCat(body, " was not checked, which is due since ", absl::FormatDuration(Now() - half.next_check)));
      }
    }
  }

  void Clients() {
    const std::string client = AnyClient();
    const int64_t what = Below(4);
    Note(absl::StrCat("client ", client, " does ", what));
    if (what == 0) {
      if (connected_.erase(client) > 0) world_.shard->ClientTerminated({.client_id = client}, "");
      reading_.erase(client);
    } else if (what == 1) {
      reading_.erase(client);  // its stream is dead, and the server does not know yet
    } else {
      Connect(client);
      reading_.try_emplace(client, Now());
    }
    const bool all_read = !connected_.empty() && std::all_of(connected_.begin(), connected_.end(), [this](const auto& one) { return reading_.contains(one.first); });
    reachable_since_ = all_read ? std::min(reachable_since_, Now()) : absl::InfiniteFuture();
  }
  void Connect(const std::string& client) {
    if (connected_.emplace(client, Now()).second) world_.shard->ClientStream({.client_id = client}, +1);
    world_.shard->ClientProduces({.client_id = client}, {"money", "once"});
  }

  TransactionList List() {
    std::optional<absl::StatusOr<TransactionList>> answer;
    world_.shard->ListTransactions({.max = 1000}, [&](absl::StatusOr<TransactionList> result) { answer = std::move(result); });
    return world_.Await(answer).value();
  }
  static std::string BodyOf(const OpenTransaction& one) { return std::string(ParseMessageRecord(one.record.view())->body); }
  void Operate() {
    const TransactionList list = List();
    if (list.transactions.empty()) return;
    const OpenTransaction& one = list.transactions[static_cast<size_t>(Below(std::ssize(list.transactions)))];
    const std::string body = BodyOf(one);
    const auto it = halves_.find(body);
    if (it == halves_.end()) return Problem(absl::StrCat(body, " is listed, which nobody sent"));
    const Resolution resolution = Chance(60) ? Resolution::kCheckAgain : Chance(50) ? Resolution::kCommit : Resolution::kRollback;
    Note(absl::StrCat("operator: ", body, " ", static_cast<int>(resolution)));
    Half& half = it->second;
    half.perhaps.reset();  // it was listed: open
    if (resolution == Resolution::kCheckAgain) {
      half.asked = 0;
      half.uncounted = 1;  // a question that is on its way
      half.taken = false;
      half.rolled_back.clear();
      half.next_check = Now();
      half.crashed = true;
    }
    std::optional<bool> ok;
    world_.shard->ResolveTransaction(absl::StrCat(one.place.shard, ":", one.place.id), resolution, [&](const absl::Status& status) { ok = status.ok(); });
    world_.scheduler.RunUntil([&] { return ok.has_value(); }, absl::Minutes(1));
    if (!ok) return Problem(absl::StrCat("no answer to the operator about ", body));
    if (resolution != Resolution::kCheckAgain) return Ended(body, half, resolution == Resolution::kCommit ? Fate::kCommitted : Fate::kRolledBack, *ok);
    if (!*ok) Problem(absl::StrCat(body, " cannot be resumed"));
  }

  // Everything that was committed comes, and nothing else.
  void Drain() {
    drained_ = Now();
    for (const char* topic : {"money", "once"}) {
      for (const std::string& body : world_.Drain(topic, "g")) {
        const auto it = halves_.find(body);
        if (it == halves_.end()) {
          if (!gone_.contains(body)) Problem(absl::StrCat(body, " came, which nobody committed"));
          continue;
        }
        Half& half = it->second;
        if (half.perhaps == Fate::kCommitted) half.fate = *std::exchange(half.perhaps, std::nullopt);
        if (half.fate != Fate::kCommitted) Problem(absl::StrCat(body, " came, and is ", half.fate == Fate::kOpen ? "open" : "rolled back"));
        half.delivered = true;
      }
    }
    for (const auto& [body, half] : halves_) {
      if (half.fate == Fate::kCommitted && !half.delivered) Problem(absl::StrCat(body, " was committed and did not come"));
    }
    // What a crash left open is looked up before the shard forgets it.
    if (std::any_of(halves_.begin(), halves_.end(), [](const auto& one) { return one.second.perhaps.has_value(); })) Compare();
    // Old ones make room; those of the last minutes are still ended again. Nothing is known for ever.
    for (auto it = halves_.begin(); it != halves_.end();) {
      const bool over = it->second.fate != Fate::kOpen && (halves_.size() > 100 || Now() - it->second.ended > kRetention / 2);
      if (over && it->second.fate == Fate::kCommitted) gone_.insert(it->first);  // a crash may bring it again
      it = over ? halves_.erase(it) : std::next(it);
    }
  }

  // What is open is listed, with the checks that were made.
  void Compare() {
    std::map<std::string, const OpenTransaction*> listed;
    const TransactionList list = List();
    for (const OpenTransaction& one : list.transactions) listed[BodyOf(one)] = &one;  // twice when its time was moved meanwhile
    const int64_t open_ones = std::ssize(listed);
    for (auto& [body, half] : halves_) {
      const auto it = listed.find(body);
      const bool open = it != listed.end();
      if (half.perhaps) {
        if (!open) half.fate = *half.perhaps;
        half.perhaps.reset();
      }
      if (open != (half.fate == Fate::kOpen)) Problem(absl::StrCat(body, open ? " is listed behind its end" : " is open and not listed"));
      if (open && Now() - half.last_question > absl::Seconds(1)) {  // else its record may be on its way
        const int checks = static_cast<int>(it->second->checks);
        if (checks > half.asked || checks < half.asked - half.uncounted) Problem(absl::StrCat(body, " counts ", checks, " checks of ", half.asked));
        half.asked = checks;
        half.uncounted = 0;
        if (!it->second->place.undecided && checks < kMaxChecks) Problem(absl::StrCat(body, " is parked after ", checks, " checks"));
      }
      listed.erase(body);
    }
    for (const auto& [body, one] : listed) Problem(absl::StrCat(body, " is listed, which nobody sent"));
    const ShardStatus status = world_.Status();
    if (status.undecided_transactions + status.parked_transactions != open_ones) Problem("the counters are wrong");
  }

  // The process or the machine ends while calls are on their way.
  void Crash() {
    Drain();
    std::map<std::string, bool> answered;
    std::map<std::string, Fate> wanted;
    for (int64_t i = Below(4); i > 0 && !halves_.empty(); --i) {
      auto& [body, half] = *One();
      if (half.fate != Fate::kOpen || half.perhaps || wanted.contains(body)) continue;
      wanted[body] = Chance(50) ? Fate::kCommitted : Fate::kRolledBack;
      Call(half, ToResolution(wanted[body]), [&answered, body = body](const absl::Status& status) { answered[body] = status.ok(); });
    }
    for (int64_t i = Below(3); i > 0; --i) {
      const std::string body = absl::StrCat("m", ++last_);
      unanswered_[body] = "money";
      world_.shard->Send(MakeSend("money", body), [](const auto&) {});
    }
    for (int64_t i = Below(60); i > 0; --i) world_.scheduler.RunOne();
    const bool power = Chance(50);
    Note(power ? "power loss" : "kill -9");
    if (power) world_.LosePower();
    else world_.Kill();
    for (const auto& [body, fate] : wanted) {
      const auto it = answered.find(body);
      if (it != answered.end() && it->second) Ended(body, halves_.at(body), fate, true);
      else halves_.at(body).perhaps = fate;
      halves_.at(body).ended = Now();
    }
    for (auto& [body, half] : halves_) {
      half.crashed = true;
      half.rolled_back.clear();  // the next leader does not know who said so
      if (half.asked > half.uncounted) ++half.uncounted;
    }
    if (Chance(20)) world_.kv = std::make_unique<index::MemKv>();
    Begin();
  }
  void Begin() {
    world_.Start();
    for (const auto& [client, since] : std::exchange(connected_, {})) Connect(client);
    if (reachable_since_ != absl::InfiniteFuture()) reachable_since_ = Now();
    // Sends without an answer are there or not.
    for (const OpenTransaction& one : List().transactions) {
      const auto it = unanswered_.find(BodyOf(one));
      if (it == unanswered_.end()) continue;
      halves_[it->first] = {.topic = it->second, .id = one.transaction_id, .next_check = absl::FromUnixMillis(one.place.due_ms)};
      halves_[it->first].asked = halves_[it->first].uncounted = static_cast<int>(one.checks);
    }
    unanswered_.clear();
  }

  // Segments go, and with them what is known of old ends.
  void Age() {
    Note("age");
    const std::string body(8 << 10, 'x');
    Drain();
    for (int i = 0; i < 20; ++i) (void)world_.Send("plain", {absl::StrCat(i, body)});
    for (int i = 0; i < 12 && problem_.empty(); ++i) {
      Pass(absl::Minutes(1));
      Drain();
    }
    gone_.clear();
    answers_.clear();
  }

  void Rebuild() {
    const auto contents = [&] {
      std::map<std::string, std::string> all = world_.kv->Contents();
      std::erase_if(all, [](const auto& row) { return ChangesAtEachStart(row) || row.first.starts_with("d"); });  // expired dedup rows may differ
      return all;
    };
    world_.Stop();
    world_.Start();
    world_.scheduler.RunFor(absl::Milliseconds(1));
    const auto before = contents();
    world_.Kill();
    world_.kv = std::make_unique<index::MemKv>();
    reading_.clear();
    world_.Start();
    world_.scheduler.RunFor(absl::Milliseconds(1));
    if (contents() != before) Problem("the index made anew from the log is another one");
  }

  const Planted planted_;
  sim::SeededRandom random_;
  common::LogCapture quiet_;
  ShardWorld world_;
  std::map<std::string, Half> halves_;            // by body
  std::map<std::string, std::string> unanswered_;  // sends that a crash may have taken: body, topic
  std::set<std::string> gone_;
  std::map<std::string, absl::Time> connected_;  // since when
  std::map<std::string, absl::Time> reading_;    // the same
  std::vector<std::pair<absl::Time, std::pair<std::string, std::string>>> answers_;  // to checks, on their way: of which message, by whom
  absl::Time reachable_since_ = absl::InfiniteFuture();      // every client that is connected reads
  absl::Time drained_;
  int64_t last_ = 0;
  std::string problem_;
  std::vector<std::string> history_;
};

struct Outcome {
  int64_t steps = 0;
  uint64_t seed = 0;  // of the last world
  std::string problem;
};

Outcome RunWorlds(uint64_t seed, int64_t steps, Planted planted = Planted::kNothing) {
  Outcome outcome;
  for (; outcome.steps < steps && outcome.problem.empty(); ++seed) {
    TransactionWorld world(seed, planted);
    outcome.seed = seed;
    outcome.steps += world.Run();
    if (!world.problem().empty()) outcome.problem = absl::StrCat(world.problem(), "\n", world.history());
  }
  return outcome;
}

TEST(TransactionModelTest, TheShardAndTheModelAgreeWhateverHappens) {
  int64_t steps = 7'000;
  if (const char* wanted = std::getenv("FULMAR_MODEL_STEPS"); wanted != nullptr) {
    ASSERT_TRUE(absl::SimpleAtoi(wanted, &steps)) << wanted;
  }

  const Outcome outcome = RunWorlds(sim::TestSeed(), steps);

  std::cerr << outcome.steps << " steps, worlds of seeds " << sim::TestSeed() << " to " << outcome.seed << "\n";
  EXPECT_EQ(outcome.problem, "") << "FULMAR_SEED=" << outcome.seed;
}

class PlantedTransactionFaultTest : public testing::TestWithParam<Planted> {};

TEST_P(PlantedTransactionFaultTest, IsFound) {
  const Outcome outcome = RunWorlds(sim::TestSeed(), 50'000, GetParam());
  EXPECT_NE(outcome.problem, "") << "after " << outcome.steps << " steps";
}
INSTANTIATE_TEST_SUITE_P(All, PlantedTransactionFaultTest, testing::Values(Planted::kTurnedEnd, Planted::kLostEnd, Planted::kInventedCheck,
                                                                          Planted::kAnyoneDecides));

}  // namespace
}  // namespace fulmar::broker
