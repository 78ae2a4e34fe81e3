// Random operations on a whole shard, one after the other, each answer held against a model of what clients must see: delivery to concurrent and
// ordered groups, priorities, expiry, dead letters, delayed messages and their recall, retention, resets, steps of the wall clock, and restarts
// by kill -9, power loss and an index made anew.
//
// A few seconds of it run with every test. The long run: FULMAR_MODEL_STEPS=10000000 shard_model_test. Replay: FULMAR_SEED=<seed>.
#include "services/broker/testing/models/shard_model.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "services/broker/groups/priority_order.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using index::TopicType;

// A fault that the model must find.
enum class Planted { kNothing, kNoOrder, kForgottenFlights, kFastClock, kForgottenRecalls };

constexpr char kTopic[] = "t";
constexpr int kStepsOfOneWorld = 600;
constexpr int64_t kMaxBacklog = 30;  // a receive can take all of it
constexpr int64_t kMaxInvisibleMs = 8100;
constexpr absl::Duration kLook = absl::Seconds(1);  // how long a step of the wall clock may stay unnoticed

// One delayed message.
struct Held {
  enum class Fate { kWaiting, kDelivered, kRecalled };
  std::string body, handle;
  int64_t due_ms = 0;
  Fate fate = Fate::kWaiting;
  bool sure = true;  // else the process ended before it answered: stored or not, recalled or not
};

// One world, from its beginning to a group that has everything.
class ModelRun {
 public:
  ModelRun(uint64_t seed, Planted planted) : random_(seed), planted_(planted), world_(seed) { Build(); }

  // The number of steps done. Not all: see problem().
  int Run() {
    for (int step = 0; step < kStepsOfOneWorld; ++step) {
      Step();
      if (!Check()) return step + 1;
    }
    Finish();
    return kStepsOfOneWorld;
  }
  const std::string& problem() const { return problem_; }
  // What the last steps were.
  std::string history() const { return absl::StrCat(about_, "\n", absl::StrJoin(history_, "\n")); }

 private:
  struct Consumer {
    index::GroupDefinition definition;
    std::unique_ptr<GroupModel> model;
    int64_t dead = 0;  // messages seen in its dead-letter topic
    bool seen = false;
  };

  // ---- chance
  int64_t Below(int64_t bound) { return static_cast<int64_t>(random_.Next() % static_cast<uint64_t>(bound)); }
  bool Chance(int percent) { return Below(100) < percent; }
  template <class T>
  const T& One(const std::vector<T>& of) {
    return of[static_cast<size_t>(Below(std::ssize(of)))];
  }

  // ---- the world
  ModelTime Now() const { return {absl::ToInt64Milliseconds(world_.clock.Steady()), absl::ToUnixMillis(world_.clock.Now())}; }
  void Build();
  void Problem(std::string what) {
    if (problem_.empty()) problem_ = std::move(what);
  }
  void Note(std::string what) {
    history_.push_back(absl::StrCat(Now().steady, " ", std::move(what)));
    if (history_.size() > 60) history_.erase(history_.begin());
  }
  bool Check() {
    for (const Consumer& consumer : consumers_) {
      if (!consumer.model->problem().empty()) Problem(absl::StrCat("group ", consumer.definition.name, ": ", consumer.model->problem()));
    }
    return problem_.empty();
  }
  // The answer to a command that was just given; it comes while time stands still.
  template <class T>
  absl::StatusOr<T> Answer(std::optional<absl::StatusOr<T>>& answer) {
    world_.scheduler.RunUntilIdle();
    if (answer) return *std::move(answer);
    Problem("a command was not answered at once");
    return absl::DeadlineExceededError("no answer");
  }

  // ---- steps
  void Step();
  SendCommand MakeSend(std::vector<QueueContents::Message>& messages, std::vector<int64_t>& due);
  void Send();
  void Recall();
  void Receive(Consumer& consumer, int32_t max, int64_t invisible_ms);
  void UseTicket(Consumer& consumer);
  void LetTimePass(int64_t ms);
  void JumpWall(int64_t ms);
  void Suspend(Consumer& consumer);
  void Reset(Consumer& consumer);
  void Describe(Consumer& consumer);
  void Crash();
  void Restart();
  void Finish();

  // ---- what came without being asked for
  void Look();
  void Learn();
  void Place(size_t queue, const Delivered& message);
  void LookForDeadLetters(Consumer& consumer, bool more);

  sim::SeededRandom random_;
  const Planted planted_;
  common::LogCapture quiet_;
  ShardWorld world_;
  TopicType type_ = TopicType::kNormal;
  bool expiry_ = false, retention_ = false, jumps_ = false;
  std::vector<QueueContents> contents_;
  std::map<std::string, std::pair<int32_t, int64_t>> place_of_;  // by body
  std::map<uint64_t, int32_t> home_of_;                          // of message groups
  std::vector<Consumer> consumers_;
  std::vector<Held> held_;
  std::map<std::string, size_t> held_by_body_;
  std::map<std::string, uint64_t> unanswered_;  // sends that a crash met, with their message group
  int64_t jumped_ms_ = INT64_MIN / 2;           // steady clock
  int64_t sent_ = 0;
  uint64_t dead_letters_ = 0;                   // counted by the shard when they were last looked at
  std::string problem_, about_;
  std::vector<std::string> history_;
};

void ModelRun::Build() {
  type_ = One(std::vector<TopicType>{TopicType::kNormal, TopicType::kFifo, TopicType::kFifo, TopicType::kPriority, TopicType::kDelay, TopicType::kMixed, TopicType::kMixed});
  if (planted_ == Planted::kNoOrder) type_ = TopicType::kFifo;
  if (planted_ == Planted::kFastClock || planted_ == Planted::kForgottenRecalls) type_ = TopicType::kDelay;
  const bool delays = type_ == TopicType::kDelay || type_ == TopicType::kMixed;
  expiry_ = !delays && Chance(25);
  jumps_ = type_ == TopicType::kDelay && Chance(50);
  retention_ = !expiry_ && !jumps_ && Chance(25);
  const int64_t forget_ms = Chance(50) ? 100 : 0;

  ShardOptions& options = world_.options;
  options.log.segment_bytes = 64 << 10;
  options.log.tick_interval = absl::Minutes(10);  // a single voter needs no ticks
  options.progress_flush_interval = absl::Milliseconds(forget_ms);
  options.min_invisible = absl::Milliseconds(1);
  options.error_delay = absl::ZeroDuration();
  options.priority_age_step = absl::Seconds(5);
  options.index_flush_interval = absl::Seconds(1 + Below(30));
  // In half of the runs, even little progress is saved in changes and parts.
  if (const int64_t drawn = absl::ToInt64Seconds(options.index_flush_interval); drawn % 2 == 0) options.progress_part_size = 2 + drawn / 4;
  if (retention_) {
    options.retention_time = options.retention_keep_unconsumed = absl::Minutes(2);
    options.retention_check_interval = absl::Seconds(10);
  }

  index::TopicDefinition topic;
  topic.name = kTopic;
  topic.topic_id = 900;
  topic.version = 900;
  topic.type = type_;
  topic.queues = static_cast<int32_t>(type_ == TopicType::kPriority ? 3 + Below(3) : 1 + Below(3));
  if (expiry_ && (type_ == TopicType::kFifo || Chance(50))) topic.message_ttl = absl::Seconds(5 + Below(20));
  world_.definitions.topics[kTopic] = topic;
  contents_.resize(static_cast<size_t>(topic.queues));

  for (const char* name : {"g", "h"}) {
    Consumer consumer;
    consumer.definition.name = name;
    consumer.definition.order = consumers_.empty() && planted_ != Planted::kNoOrder ? index::DeliveryOrder::kByTopic : index::DeliveryOrder::kConcurrent;
    consumer.definition.retry.max_attempts = One(std::vector<int32_t>{1, 2, 4, 1000});
    world_.definitions.EnsureGroup(consumer.definition, [](const auto&) {});
    GroupModel::Options expected;
    expected.in_order = (type_ == TopicType::kFifo || type_ == TopicType::kMixed) && consumers_.empty();
    expected.max_attempts = consumer.definition.retry.max_attempts;
    expected.priority = type_ == TopicType::kPriority;
    expected.age_step_ms = absl::ToInt64Milliseconds(options.priority_age_step);
    expected.min_retry_ms = absl::ToInt64Milliseconds(options.min_retry_delay);
    expected.may_forget_ms = forget_ms;
    consumer.model = std::make_unique<GroupModel>(contents_, expected);
    consumers_.push_back(std::move(consumer));
    if (Chance(60)) break;
  }
  world_.counts.has_planted_fault = planted_ == Planted::kForgottenFlights;
  if (planted_ == Planted::kFastClock) world_.clock_ahead = absl::Milliseconds(2);
  about_ = absl::StrCat("topic of type ", static_cast<int>(type_), ", ", topic.queues, " queues", expiry_ ? ", expiry" : "", retention_ ? ", retention" : "",
                        jumps_ ? ", wall clock jumps" : "", ", progress is written after ", forget_ms, " ms");
  Restart();
}

void ModelRun::Step() {
  Consumer& consumer = consumers_[static_cast<size_t>(Below(std::ssize(consumers_)))];
  const int64_t choice = Below(1000);
  if (choice < 200) {
    if (!held_.empty() && Chance(25)) Recall();
    else Send();
  } else if (choice < 450) {
    Receive(consumer, static_cast<int32_t>(expiry_ || Chance(30) ? 32 : 1 + Below(6)), 100 + Below(kMaxInvisibleMs - 100));
  } else if (choice < 800) {
    UseTicket(consumer);
  } else if (choice < 930) {
    LetTimePass(Chance(80) ? Below(1500) : Below(retention_ ? 60000 : 15000));
  } else if (choice < 950) {
    Describe(consumer);
  } else if (choice < 965) {
    Suspend(consumer);
  } else if (choice < 975) {
    Reset(consumer);
  } else if (choice < 980) {
    world_.progress.away = Chance(30);
  } else if (choice < 990) {
    if (jumps_) JumpWall(Below(20000) - 10000);
  } else if (choice < 995) {
    Crash();
  }
  Look();
}

// ---- sending

SendCommand ModelRun::MakeSend(std::vector<QueueContents::Message>& messages, std::vector<int64_t>& due) {
  SendCommand command;
  command.client.client_id = "producer";
  command.topic = kTopic;
  command.type = type_ == TopicType::kPriority ? 6 : type_ == TopicType::kFifo ? 2 : type_ == TopicType::kDelay ? 3 : 1;
  if (type_ == TopicType::kMixed) command.type = static_cast<uint8_t>(1 + Below(3));
  const int64_t wall = Now().wall;
  for (int64_t i = 1 + Below(4); i > 0; --i) {
    QueueContents::Message& message = messages.emplace_back();
    message.body = absl::StrCat("m", ++sent_, retention_ ? std::string(static_cast<size_t>(Below(6000)), '.') : "");
    message.store_ms = wall;
    const int64_t topic_ttl = absl::ToInt64Milliseconds(world_.definitions.topics.at(kTopic).message_ttl);
    if (topic_ttl > 0) message.expires_ms = wall + topic_ttl;
    MessageView view;
    std::string user;
    // A TTL of its own is seen with the body only: what was acknowledged behind such a message counts or comes again, as it happens.
    if (expiry_ && type_ != TopicType::kFifo && Chance(30)) {
      const int64_t ttl = 1000 + Below(9000);
      message.expires_ms = std::min(message.expires_ms, wall + ttl);
      user = ShardWorld::UserProperty("FULMAR_TTL_MS", absl::StrCat(ttl));
    }
    const std::string id = absl::StrCat("id-", sent_);
    view.type = command.type;
    view.message_id = id;
    view.user = user;
    view.body = message.body;
    if (command.type == 2) view.group_hash = MessageGroupHash(absl::StrCat("group-", Below(5)));
    command.messages.push_back({.record = EncodeMessageRecord(view), .message_id = id, .priority = static_cast<int32_t>(Below(7)), .group_hash = view.group_hash});
    if (command.type == 3) {
      due.push_back(Chance(10) ? wall - Below(100000) : wall + Below(20000));
      command.messages.back().delivery_ms = due.back();
    }
  }
  return command;
}

void ModelRun::Send() {
  int64_t backlog = 0;
  for (const Consumer& consumer : consumers_) backlog = std::max(backlog, consumer.model->Backlog());
  if (backlog >= kMaxBacklog - 4) return;
  std::vector<QueueContents::Message> messages;
  std::vector<int64_t> due;
  const SendCommand command = MakeSend(messages, due);
  Note(absl::StrCat("send ", messages.size(), " of type ", static_cast<int>(command.type), " from m", sent_ - std::ssize(messages) + 1));
  std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
  world_.shard->Send(command, [&](auto result) { answer = std::move(result); });
  const auto outcomes = Answer(answer);
  if (!outcomes.ok()) return Problem(absl::StrCat("a send was refused: ", outcomes.status().message()));
  for (size_t i = 0; i < messages.size(); ++i) {
    const SendOutcome& outcome = (*outcomes)[i];
    if (!outcome.status.ok()) return Problem(absl::StrCat("a send was refused: ", outcome.status.message()));
    if (command.type == 3) {
      held_by_body_[messages[i].body] = held_.size();
      held_.push_back({.body = messages[i].body, .handle = outcome.recall_handle, .due_ms = due[i]});
      continue;
    }
    const uint64_t group = command.messages[i].group_hash;
    const auto queue = static_cast<size_t>(outcome.queue);
    if (outcome.offset != std::ssize(contents_[queue].messages)) return Problem(absl::StrCat("offset ", outcome.offset, " was given behind ", contents_[queue].messages.size()));
    if (type_ == TopicType::kPriority && outcome.queue != PriorityLevel(command.messages[i].priority, contents_.size())) return Problem("a message is in another level");
    if (group != 0 && home_of_.try_emplace(group, outcome.queue).first->second != outcome.queue) return Problem("a message group is in two queues");
    place_of_[messages[i].body] = {outcome.queue, outcome.offset};
    contents_[queue].Add(messages[i], group);
  }
}

void ModelRun::Recall() {
  if (held_.empty()) return;
  Held& held = held_[static_cast<size_t>(std::max<int64_t>(0, std::ssize(held_) - 1 - Below(20)))];
  if (held.handle.empty()) return;
  const auto before = planted_ == Planted::kForgottenRecalls ? world_.kv->Contents() : std::map<std::string, std::string>();
  std::optional<absl::StatusOr<std::string>> answer;
  world_.shard->Recall(kTopic, held.handle, [&](auto result) { answer = std::move(result); });
  const auto recalled = Answer(answer);
  Note(absl::StrCat("recall ", held.body.substr(0, 12), ": ", recalled.ok() ? "ok" : "refused"));
  if (!recalled.ok() && V2CodeOf(recalled.status()) != 40401) return Problem(absl::StrCat("a recall was refused: ", recalled.status().message()));
  const bool due = held.due_ms <= Now().wall;  // after a step of the clock it may still wait
  switch (held.fate) {
    case Held::Fate::kWaiting:
      if (recalled.ok()) held.fate = Held::Fate::kRecalled;
      else if (!due && held.sure) Problem(absl::StrCat("the recall of ", held.body, " was refused before its time"));
      break;
    case Held::Fate::kDelivered:
      if (recalled.ok()) Problem(absl::StrCat(held.body, " was delivered, and then recalled"));
      break;
    case Held::Fate::kRecalled:
      if (!recalled.ok() && !retention_) Problem(absl::StrCat("the second recall of ", held.body, " was refused"));
      break;
  }
  if (planted_ == Planted::kForgottenRecalls && recalled.ok()) {
    index::KvBatch undo;
    for (const auto& [key, value] : before) {
      if (key.starts_with("w")) undo.Put(key, value);
    }
    world_.kv->Write(undo);
  }
}

// ---- consuming

void ModelRun::Receive(Consumer& consumer, int32_t max, int64_t invisible_ms) {
  ReceiveCommand command;
  command.max_messages = max;
  command.invisible_duration = absl::Milliseconds(invisible_ms);
  if (consumer.model->Sure() && !expiry_ && Chance(30)) command.attempt_id = absl::StrCat("try-", Below(3));
  std::optional<absl::StatusOr<std::vector<Delivered>>> answer;
  world_.shard->Receive(world_.MakeReceive(kTopic, consumer.definition.name, command), [&](auto result) { answer = std::move(result); });
  const auto received = Answer(answer);
  consumer.seen = true;
  if (!received.ok() && V2CodeOf(received.status()) != 40401) return Problem(absl::StrCat("a receive was refused: ", received.status().message()));
  const std::vector<Delivered> messages = received.ok() ? *received : std::vector<Delivered>();
  std::string names;
  for (const Delivered& message : messages) {
    const auto queue = static_cast<size_t>(message.queue);
    absl::StrAppend(&names, " ", message.queue, "/", message.offset, "#", message.attempt);
    if (message.offset >= std::ssize(contents_[queue].messages)) return Problem(absl::StrCat("received offset ", message.offset, ", which nobody sent"));
    const QueueContents::Message& sent = contents_[queue].messages[static_cast<size_t>(message.offset)];
    const absl::StatusOr<MessageView> view = ParseMessageRecord(message.record.view());
    if (!view.ok() || view->body != sent.body) return Problem(absl::StrCat("queue ", queue, " offset ", message.offset, " has another body"));
    if (view->store_time_ms != sent.store_ms) return Problem(absl::StrCat("queue ", queue, " offset ", message.offset, " has another store time"));
  }
  Note(absl::StrCat(consumer.definition.name, " receive ", max, " for ", invisible_ms, command.attempt_id.empty() ? "" : " ", command.attempt_id, ":", names));
  consumer.model->Received(messages, max, invisible_ms, command.attempt_id);
}

void ModelRun::UseTicket(Consumer& consumer) {
  GroupModel& model = *consumer.model;
  if (model.tickets() <= 1) return;
  const uint32_t newest = model.tickets() - 1;
  const auto number = static_cast<uint32_t>(std::max<int64_t>(1, newest - Below(Chance(90) ? 12 : 60)));
  if (model.MayBeLate(number)) return;
  const GroupModel::Ticket ticket = model.ticket(number);
  const std::string& group = consumer.definition.name;
  const std::string name = absl::StrCat(group, " #", number, " ", ticket.queue, "/", ticket.offset);
  const int64_t choice = Below(100);
  if (choice < 75) {
    if (model.MayBeOvertaken(number)) return;
    std::optional<absl::StatusOr<std::vector<absl::Status>>> answer;
    world_.shard->Ack({.client = {.client_id = "consumer"}, .topic = kTopic, .group = group, .entries = {{ticket.handle, ""}}},
                      [&](auto result) { answer = std::move(result); });
    const auto statuses = Answer(answer);
    const bool ok = statuses.ok() && statuses->front().ok();
    Note(absl::StrCat("ack ", name, ok ? ": ok" : ": refused"));
    model.Acknowledged(number, ok);
  } else if (choice < 87) {
    const int64_t invisible_ms = Below(6000);
    std::optional<absl::StatusOr<std::string>> answer;
    world_.shard->ChangeInvisible({.client = {.client_id = "consumer"},
                                   .topic = kTopic,
                                   .group = group,
                                   .receipt_handle = ticket.handle,
                                   .message_id = "",
                                   .invisible_duration = absl::Milliseconds(invisible_ms)},
                                  [&](auto result) { answer = std::move(result); });
    const auto handle = Answer(answer);
    Note(absl::StrCat("change ", name, " to ", invisible_ms, handle.ok() ? ": ok" : ": refused"));
    model.Changed(number, invisible_ms, handle);
  } else if (choice < 92) {
    std::optional<absl::StatusOr<bool>> answer;
    world_.shard->ForwardToDeadLetter(
        {.client = {.client_id = "consumer"}, .topic = kTopic, .group = group, .receipt_handle = ticket.handle, .message_id = "", .delivery_attempt = ticket.attempt},
        [&](const absl::Status& status) { answer = status.ok() ? absl::StatusOr<bool>(true) : absl::StatusOr<bool>(status); });
    const bool ok = Answer(answer).ok();
    Note(absl::StrCat("forward ", name, ok ? ": ok" : ": refused"));
    model.Forwarded(number, ok);
  } else {
    Note(absl::StrCat("return ", name));
    world_.shard->ReturnUndelivered(group, {ticket.handle});
    world_.scheduler.RunUntilIdle();
    model.Returned(number);
  }
}

void ModelRun::Suspend(Consumer& consumer) {
  consumer.definition.suspended = !consumer.definition.suspended;
  Note(absl::StrCat(consumer.definition.suspended ? "suspend " : "resume ", consumer.definition.name));
  world_.definitions.UpdateGroup(consumer.definition, [](const auto&) {});
  world_.scheduler.RunUntilIdle();
  consumer.model->Suspend(consumer.definition.suspended);
}

void ModelRun::Reset(Consumer& consumer) {
  ResetOffset reset;
  const int64_t choice = Below(4), offset = Below(200), time_ms = Now().wall - Below(30000);
  if (choice == 0) reset.policy = OffsetPolicy::kBeginning;
  if (choice == 1) reset.policy = OffsetPolicy::kEnd;
  if (choice == 2) reset.offset = offset;
  if (choice == 3) {
    reset.policy = OffsetPolicy::kTime;
    reset.time = absl::FromUnixMillis(time_ms);
  }
  std::vector<int64_t> targets;
  for (const QueueContents& queue : contents_) {
    const int64_t end = std::ssize(queue.messages);
    int64_t target = choice == 0 ? queue.min : choice == 1 ? end : std::clamp(offset, queue.min, end);
    if (choice == 3) {
      target = queue.min;
      while (target < end && queue.messages[static_cast<size_t>(target)].store_ms < time_ms) ++target;
    }
    targets.push_back(target);
  }
  int64_t backlog = 0;
  for (size_t i = 0; i < targets.size(); ++i) backlog += std::ssize(contents_[i].messages) - targets[i];
  if (backlog > kMaxBacklog) return;
  Note(absl::StrCat("reset ", consumer.definition.name, " to ", absl::StrJoin(targets, " ")));
  std::optional<absl::Status> answer;
  world_.shard->ResetGroupOffset(consumer.definition.name, kTopic, reset, [&](const absl::Status& status) { answer = status; });
  world_.scheduler.RunUntilIdle();
  consumer.seen = true;
  consumer.model->Reset(targets);
  // It is answered when it is kept: with the next write, or with the one to the log behind an attempt at an offset service that is away.
  for (int i = 0; i < 2 && !answer; ++i) LetTimePass(absl::ToInt64Milliseconds(world_.options.progress_flush_interval));
  if (!answer || !answer->ok()) Problem("a reset was not answered with OK");
}

void ModelRun::Describe(Consumer& consumer) {
  if (!consumer.seen) return;
  std::optional<absl::StatusOr<GroupState>> answer;
  world_.shard->DescribeGroup(consumer.definition.name, [&](auto result) { answer = std::move(result); });
  const auto state = Answer(answer);
  if (!state.ok()) return Problem(absl::StrCat("a group is not described: ", state.status().message()));
  for (const GroupQueueState& queue : state->queues) {
    if (queue.topic != kTopic) continue;
    Note(absl::StrCat("describe ", consumer.definition.name, " queue ", queue.queue, ": cursor ", queue.cursor, " lag ", queue.lag));
    consumer.model->Described(queue.queue, queue.cursor, queue.lag);
  }
}

// ---- time

void ModelRun::LetTimePass(int64_t ms) {
  Note(absl::StrCat("let ", ms, " ms pass"));
  world_.shard->TouchClient({.client_id = "consumer"}, "");  // with its stream it lives on, so that nothing is delivered alone
  const int64_t end = Now().steady + ms;
  do {
    // What retention took while it was open can become no dead letter later: so time stops there.
    const uint64_t lost = world_.counts.lost;
    world_.scheduler.RunUntil([&] { return world_.counts.lost != lost; }, absl::Milliseconds(end - Now().steady));
    world_.scheduler.RunUntilIdle();
    for (const Consumer& consumer : consumers_) consumer.model->Passed(Now());
    if (retention_) Learn();
  } while (Now().steady < end && problem_.empty());
}

void ModelRun::JumpWall(int64_t ms) {
  Note(absl::StrCat("the wall clock jumps by ", ms));
  world_.clock.JumpWall(absl::Milliseconds(ms));
  jumped_ms_ = Now().steady;
  for (const Consumer& consumer : consumers_) consumer.model->Passed(Now());
}

// ---- ends

void ModelRun::Crash() {
  world_.progress.away = false;
  for (const Consumer& consumer : consumers_) consumer.model->Remember();
  LetTimePass(absl::ToInt64Milliseconds(2 * world_.options.progress_flush_interval) + 1);
  Look();
  // What these do may be forgotten.
  for (int64_t i = Below(6); i > 0 && Check(); --i) {
    Consumer& consumer = consumers_[static_cast<size_t>(Below(std::ssize(consumers_)))];
    switch (Below(4)) {
      case 0: Receive(consumer, 32, 100 + Below(3000)); break;
      case 1:
      case 2: UseTicket(consumer); break;
      case 3: LetTimePass(Below(80)); break;
    }
    Look();
  }
  if (!Check()) return;
  if (!expiry_ && Chance(30)) {  // in the middle of a send
    std::vector<QueueContents::Message> messages;
    std::vector<int64_t> due;
    const SendCommand command = MakeSend(messages, due);
    for (size_t i = 0; i < messages.size(); ++i) {
      unanswered_[messages[i].body] = command.messages[i].group_hash;
      if (command.type != 3) continue;
      held_by_body_[messages[i].body] = held_.size();
      held_.push_back({.body = messages[i].body, .due_ms = due[i], .sure = false});
    }
    Note("a send without an answer");
    world_.shard->Send(command, [](const auto&) {});
    for (int64_t i = Below(12); i > 0; --i) world_.scheduler.RunOne();
  }
  const int64_t end = Below(3);
  Note(end == 0 ? "kill" : end == 1 ? "power loss" : "stop");
  if (end == 0) world_.Kill();
  if (end == 1) world_.LosePower();
  if (end == 2) world_.Stop();
  if (planted_ == Planted::kForgottenFlights) {
    for (auto& [key, kept] : world_.progress.kept) kept.in_flight.clear();
  }
  if (Chance(20)) world_.kv = std::make_unique<index::MemKv>();
  if (Chance(30)) world_.scheduler.RunFor(absl::Milliseconds(Below(5000)));
  Restart();
}

void ModelRun::Restart() {
  world_.Start(/*wait=*/false);
  world_.scheduler.RunUntilIdle();
  for (int i = 0; i < 1000 && !world_.Status().serving; ++i) world_.scheduler.RunFor(absl::Milliseconds(1));
  if (!world_.Status().serving) return Problem(absl::StrCat("it does not serve: ", world_.Status().health.message()));
  // Where the wall clock has jumped, what is in flight comes earlier, or as late as if it had just been delivered.
  if (jumps_) world_.scheduler.RunFor(absl::Milliseconds(kMaxInvisibleMs));
  world_.shard->ClientStream({.client_id = "consumer"}, +1);
  Learn();
  dead_letters_ = UINT64_MAX;  // a crash may have met one
  for (Consumer& consumer : consumers_) {
    consumer.model->Restarted(Now());
    consumer.seen = false;
  }
}

// Everybody gets everything.
void ModelRun::Finish() {
  world_.progress.away = false;
  for (Consumer& consumer : consumers_) {
    if (consumer.definition.suspended) Suspend(consumer);
  }
  if (jumps_) JumpWall(60000);
  LetTimePass(30000);
  Look();
  for (Consumer& consumer : consumers_) {
    for (int round = 0; round < 100 && Check() && consumer.model->Backlog() > 0; ++round) {
      const uint32_t before = consumer.model->tickets();
      Receive(consumer, 32, 1000);
      for (uint32_t number = before; number < consumer.model->tickets() && Check(); ++number) {
        std::optional<absl::StatusOr<std::vector<absl::Status>>> answer;
        world_.shard->Ack({.client = {.client_id = "consumer"}, .topic = kTopic, .group = consumer.definition.name, .entries = {{consumer.model->ticket(number).handle, ""}}},
                          [&](auto result) { answer = std::move(result); });
        const auto statuses = Answer(answer);
        consumer.model->Acknowledged(number, statuses.ok() && statuses->front().ok());
      }
      LetTimePass(1000);
      Look();
    }
    if (Check() && consumer.model->Backlog() > 0) Problem(absl::StrCat(consumer.definition.name, " never got ", consumer.model->Backlog(), " messages"));
  }
  for (const Held& held : held_) {
    if (held.fate == Held::Fate::kWaiting && held.sure) Problem(absl::StrCat(held.body, " was neither delivered nor recalled"));
  }
}

// ---- what came without being asked for

void ModelRun::Look() {
  if (!Check()) return;
  if (!held_.empty() || retention_) Learn();
  const bool more = std::exchange(dead_letters_, world_.counts.dead_lettered) != world_.counts.dead_lettered;
  for (Consumer& consumer : consumers_) LookForDeadLetters(consumer, more);
}

// Delayed messages whose time came, sends that a crash met, and what retention took.
void ModelRun::Learn() {
  world_.scheduler.RunUntilIdle();
  std::optional<absl::StatusOr<TopicState>> answer;
  world_.shard->DescribeTopic(kTopic, [&](auto result) { answer = std::move(result); });
  const auto state = Answer(answer);
  if (!state.ok()) return Problem(absl::StrCat("the topic is not described: ", state.status().message()));
  const int64_t wall = Now().wall;
  bool trimmed = false;
  for (const QueueState& queue : state->queues) {
    QueueContents& contents = contents_[static_cast<size_t>(queue.queue)];
    if (queue.next_offset < std::ssize(contents.messages)) return Problem(absl::StrCat("queue ", queue.queue, " ends at ", queue.next_offset, " instead of ", contents.messages.size()));
    while (queue.next_offset > std::ssize(contents.messages)) {
      std::optional<absl::StatusOr<PullOutcome>> pulled;
      world_.shard->Pull({.client = {.client_id = "looker"}, .topic = kTopic, .group = "", .queue = queue.queue, .offset = std::ssize(contents.messages), .filter = {}},
                         [&](auto result) { pulled = std::move(result); });
      const auto outcome = Answer(pulled);
      if (!outcome.ok() || outcome->messages.empty()) return Problem(absl::StrCat("queue ", queue.queue, " cannot be read from ", contents.messages.size()));
      for (const Delivered& message : outcome->messages) Place(static_cast<size_t>(queue.queue), message);
      if (!problem_.empty()) return;
    }
    for (int64_t i = contents.min; i < queue.min_offset; ++i) {
      const int64_t age_ms = wall - contents.messages[static_cast<size_t>(i)].store_ms;
      if (age_ms <= absl::ToInt64Milliseconds(world_.options.retention_time)) return Problem(absl::StrCat("retention took a message of ", age_ms, " ms"));
    }
    trimmed = trimmed || queue.min_offset > contents.min;
    contents.min = queue.min_offset;
  }
  if (trimmed) {
    Note("retention took messages");
    for (const Consumer& consumer : consumers_) consumer.model->Trimmed();
  }
  // After a step of the clock all may be a little late.
  if (Now().steady - jumped_ms_ <= absl::ToInt64Milliseconds(kLook)) return;
  for (const Held& held : held_) {
    if (held.fate == Held::Fate::kWaiting && held.sure && held.due_ms <= wall) return Problem(absl::StrCat(held.body, " is late by ", wall - held.due_ms, " ms"));
  }
}

void ModelRun::Place(size_t queue, const Delivered& message) {
  QueueContents& contents = contents_[queue];
  const absl::StatusOr<MessageView> view = ParseMessageRecord(message.record.view());
  if (!view.ok()) return Problem(absl::StrCat("a message cannot be read: ", view.status().message()));
  const std::string body(view->body);
  Note(absl::StrCat(body.substr(0, 12), " is in queue ", queue, " at ", message.offset));
  if (message.offset != std::ssize(contents.messages)) return Problem(absl::StrCat("queue ", queue, " has ", message.offset, " behind ", contents.messages.size()));
  if (!contents.messages.empty() && view->store_time_ms < contents.messages.back().store_ms) return Problem(absl::StrCat("store times go back in queue ", queue));
  if (!place_of_.emplace(body, std::pair(static_cast<int32_t>(queue), message.offset)).second) return Problem(absl::StrCat(body, " came twice"));
  const auto held = held_by_body_.find(body);
  const auto unanswered = unanswered_.find(body);
  if (held != held_by_body_.end()) {
    Held& its = held_[held->second];
    if (its.fate == Held::Fate::kRecalled) return Problem(absl::StrCat(body, " was recalled, and then delivered"));
    if (its.due_ms > Now().wall) return Problem(absl::StrCat(body, " is early by ", its.due_ms - Now().wall, " ms"));
    its.fate = Held::Fate::kDelivered;
  } else if (unanswered == unanswered_.end()) {
    return Problem(absl::StrCat(body, " came from nowhere"));
  }
  contents.Add({.body = body, .store_ms = view->store_time_ms}, view->group_hash);
}

void ModelRun::LookForDeadLetters(Consumer& consumer, bool more) {
  std::vector<std::pair<int32_t, int64_t>> came;
  const std::string topic = index::DeadLetterTopicOf(consumer.definition.name);
  while (more && world_.definitions.topics.contains(topic)) {
    std::optional<absl::StatusOr<PullOutcome>> answer;
    world_.shard->Pull({.client = {.client_id = "undertaker"}, .topic = topic, .group = "", .queue = 0, .offset = consumer.dead, .filter = {}},
                       [&](auto result) { answer = std::move(result); });
    const auto pulled = Answer(answer);
    if (!pulled.ok()) return Problem(absl::StrCat("dead letters cannot be read: ", pulled.status().message()));
    if (pulled->messages.empty()) break;
    for (const Delivered& letter : pulled->messages) {
      const std::string body = ShardWorld::Body(letter);
      const auto place = place_of_.find(body);
      if (place == place_of_.end()) return Problem(absl::StrCat("the dead letter ", body, " came from nowhere"));
      Note(absl::StrCat("dead letter ", place->second.first, "/", place->second.second));
      came.push_back(place->second);
    }
    consumer.dead = pulled->next_offset;
  }
  consumer.model->DeadLetters(came);
}

// ---- tests

struct Outcome {
  int64_t steps = 0;
  uint64_t seed = 0;
  std::string problem;
};

// Worlds with the seeds `seed`, `seed` + 1, ... until a problem or enough steps.
Outcome RunWorlds(uint64_t seed, int64_t steps, Planted planted = Planted::kNothing) {
  Outcome outcome;
  while (outcome.steps < steps && outcome.problem.empty()) {
    outcome.seed = seed++;
    ModelRun run(outcome.seed, planted);
    outcome.steps += run.Run();
    if (!run.problem().empty()) outcome.problem = absl::StrCat(run.problem(), "\n", run.history());
  }
  return outcome;
}

// Goal: a shard and the model agree on every answer, whatever happens. Replay: FULMAR_SEED=<seed>, which begins with the world that failed.
TEST(ShardModelTest, EveryAnswerIsOneThatTheModelExpects) {
  int64_t steps = 25'000;
  if (const char* wanted = std::getenv("FULMAR_MODEL_STEPS"); wanted != nullptr) {
    ASSERT_TRUE(absl::SimpleAtoi(wanted, &steps)) << wanted;
  }
  const Outcome outcome = RunWorlds(sim::TestSeed(), steps);
  std::cerr << outcome.steps << " steps, worlds of seeds " << sim::TestSeed()
            << " to " << outcome.seed << "\n";
  if (!outcome.problem.empty()) ADD_FAILURE() << "FULMAR_SEED=" << outcome.seed << ": " << outcome.problem;
}

// Goal: the model can find what it is there for.
class PlantedTest : public testing::TestWithParam<Planted> {};
TEST_P(PlantedTest, IsFound) {
  const Outcome outcome = RunWorlds(sim::TestSeed(), 100'000, GetParam());
  EXPECT_NE(outcome.problem, "");
  std::cerr << "found after " << outcome.steps << " steps: " << outcome.problem.substr(0, outcome.problem.find('\n')) << "\n";
}
INSTANTIATE_TEST_SUITE_P(ShardModel, PlantedTest,
                         testing::Values(Planted::kNoOrder, Planted::kForgottenFlights, Planted::kFastClock, Planted::kForgottenRecalls));

}  // namespace
}  // namespace fulmar::broker
