#include "services/broker/held/transaction_checks.h"

#include <algorithm>
#include <optional>
#include <tuple>

#include "services/broker/held/held_handles.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kLogPeriod = absl::Seconds(10);

// How often what waits for its sender's program is looked at although nobody came.
constexpr absl::Duration kLookAnyway = absl::Hours(1);

// Each message begins with other clients, so that the questions are spread over all.
uint64_t Mixed(int64_t id, uint64_t client) { return (static_cast<uint64_t>(id) ^ client) * 0x9E3779B97F4A7C15; }

absl::StatusOr<common::SharedBytes> MessageIn(const absl::StatusOr<common::SharedBytes>& body) {
  if (!body.ok()) return body.status();
  const absl::StatusOr<HeldMessageRecord> held = DecodeHeldMessage(body->view());
  if (!held.ok()) return held.status();
  return body->Sub(static_cast<size_t>(held->message.data() - body->view().data()), held->message.size());
}

}  // namespace

TransactionChecks::TransactionChecks(ShardContext& context, HeldEnds& ends, Producers& producers, const AskProducer& ask)
    : context_(context),
      ends_(ends),
      producers_(producers),
      ask_(ask),
      line_(context, ends, HeldLine::kHalves, {.at_once = 1, .under_way = kMaxUnderWay},
            [this](std::vector<HeldTimers::Due> due, HeldTimers::Fired done) { Fire(std::move(due.front()), std::move(done)); }) {}

void TransactionChecks::Start() { line_.Start(); }

void TransactionChecks::Look() {
  // Not while the line is still walked: those at its end would never have their turn.
  if (passed_over_.empty() || !line_.caught_up()) return;
  const bool long_ago = !producers_.answers().empty() && context_.NowMs() - looked_ms_ >= absl::ToInt64Milliseconds(kLookAnyway);
  const auto came = [this](const auto& topic) { return SomebodyCame(topic.first.first, topic.first.second, topic.second); };
  if (!long_ago && std::none_of(passed_over_.begin(), passed_over_.end(), came)) return;
  passed_over_.clear();
  line_.Start();
}

bool TransactionChecks::SomebodyCame(uint32_t topic_id, const Circle& circle, const PassedOver& passed) {
  const Topic* topic = context_.state.FindTopic(topic_id);
  if (topic == nullptr) return true;
  const std::vector<Producers::Producer> there = producers_.Reachable(circle.name, circle.user);
  if (std::any_of(there.begin(), there.end(), [&](const Producers::Producer& one) { return !passed.present.contains(one.number); })) return true;
  return std::any_of(passed.senders.begin(), passed.senders.end(), [&](uint64_t sender) { return producers_.AddSender(sender, circle.name, circle.user); });
}

bool TransactionChecks::Waits(HeldDue due) const {
  const std::optional<HeldState> state = context_.state.held().Find(due.id);
  return state && state->stage == HeldStage::kWaiting && !state->parked && state->due_ms == due.due_ms;
}

void TransactionChecks::Fire(HeldTimers::Due message, HeldTimers::Fired done) {
  const HeldDue due{message.due_ms, message.turn.id()};
  // One that is being asked about for its earlier time (an operator resumed it meanwhile) is handed in again by Finish().
  if (!Waits(due) || questions_.contains(due.id)) return std::move(done)(true);
  FireIn(std::move(message.turn), due, std::move(done));
}

void TransactionChecks::FireIn(HeldEnds::Turn turn, HeldDue due, HeldTimers::Fired done) {
  const HeldState state = *context_.state.held().Find(due.id);
  const Topic* topic = context_.state.FindStoredTopic(state.topic_id);
  const absl::Time now = context_.env.clock.Now();
  const auto changed = [this, &done, id = due.id] {
    producers_.answers().Forget(id);
    return [done = std::move(done)](const absl::Status& status) mutable { std::move(done)(status.ok()); };
  };
  if (topic == nullptr || topic->deleting) return ends_.Drop(std::move(turn), state, DropReason::kTopicDeleted, changed());
  if (topic->definition.deleted) {  // no answer could count before it is back
    const int64_t due_ms = absl::ToUnixMillis(now + context_.options.transaction_check_interval);
    return ends_.Update(std::move(turn), {.parked = false, .checks = state.checks, .id = due.id, .due_ms = due_ms}, changed());
  }
  const std::string& name = topic->definition.name;
  const uint64_t group = context_.state.held().ChoiceOf(due.id, state).producer_group;
  const Circle circle{.name = group == 0 ? name : ProducerGroupKey(group), .user = OwnerOf(context_, state)};
  if (state.sender != 0) producers_.AddSender(state.sender, circle.name, circle.user);
  std::vector<std::string> clients = WhoMayKnow(due.id, state, circle);
  const bool rolled_back = OthersRolledBack(due.id, *topic, circle);
  if (state.checks >= static_cast<uint32_t>(context_.options.transaction_max_checks) && !rolled_back) {
    FULMAR_LOG_EVERY(kLogPeriod, kWarn, "transaction_parked",
                     {{"shard", context_.options.name}, {"topic", name}, {"id", due.id}, {"checks", state.checks}});
    return ends_.Update(std::move(turn), {.parked = true, .checks = state.checks, .id = due.id, .due_ms = absl::ToUnixMillis(now)}, changed());
  }
  if (!clients.empty()) return Ask(due, state, *topic, std::move(clients), std::move(done));
  if (rolled_back && !producers_.Alive(state.sender) && now - absl::FromUnixMillis(due.due_ms) >= kRollBackAfter) {
    FULMAR_LOG_EVERY(kLogPeriod, kInfo, "transaction_rolled_back", {{"shard", context_.options.name}, {"topic", name}, {"id", due.id}});
    context_.observer().OnTransactionEnd(ShardObserver::TransactionEnd::kRolledBack);
    return ends_.Drop(std::move(turn), state, DropReason::kRolledBack, changed());
  }
  PassOver(state, circle, std::move(done));
}

std::vector<std::string> TransactionChecks::WhoMayKnow(int64_t id, const HeldState& state, const Circle& circle) {
  const TransactionAnswers& answers = producers_.answers();
  const bool spent = state.checks >= static_cast<uint32_t>(context_.options.transaction_max_checks);
  std::vector<std::pair<std::tuple<bool, uint32_t, bool, uint64_t>, std::string>> ranked;
  absl::btree_set<uint64_t> seen;  // clients with one id are asked together
  for (Producers::Producer& one : producers_.Reachable(circle.name, circle.user)) {
    const uint64_t hash = producers_.HashOf(one.client_id, state.sender);
    if (!seen.insert(hash).second) continue;
    const TransactionAnswers::Answer answer = answers.Of(id, hash);
    // When no check is left, only those who came since are asked.
    if (answer.rolled_back || (spent && answer.asked > 0)) continue;
    ranked.push_back({{hash != state.sender, answer.asked, one.why != Producers::Because::kSentHalf, Mixed(id, hash)}, std::move(one.client_id)});
  }
  std::sort(ranked.begin(), ranked.end());
  std::vector<std::string> clients;
  for (auto& [rank, client] : ranked) clients.push_back(std::move(client));
  return clients;
}

bool TransactionChecks::OthersRolledBack(int64_t id, const Topic& topic, const Circle& circle) {
  const TransactionAnswers& answers = producers_.answers();
  if (!answers.AnyRolledBack(id)) return false;
  const std::vector<Producers::Producer> there = producers_.Reachable(circle.name, circle.user);
  return std::none_of(there.begin(), there.end(), [&](const Producers::Producer& one) {
    const TransactionAnswers::Answer answer = answers.Of(id, ClientHash(one.client_id));
    // Who only sends other messages to the topic has nothing that could answer, and never will.
    const bool must_know = one.why == Producers::Because::kSentHalf || topic.definition.type == index::TopicType::kTransaction || circle.name != topic.definition.name;
    return must_know && answer.asked > 0 && !answer.rolled_back;
  });
}

void TransactionChecks::PassOver(const HeldState& state, const Circle& circle, HeldTimers::Fired done) {
  if (passed_over_.empty()) looked_ms_ = context_.NowMs();
  const auto [row, is_first] = passed_over_.try_emplace({state.topic_id, circle});
  PassedOver& passed = row->second;
  if (state.sender != 0 && passed.senders.size() < kMaxSenders) passed.senders.insert(state.sender);
  // Whoever was away for one of these messages may know of it.
  absl::btree_set<uint64_t> present_for_all;
  for (const Producers::Producer& one : producers_.Reachable(circle.name, circle.user)) {
    if (is_first || passed.present.contains(one.number)) present_for_all.insert(one.number);
  }
  passed.present = std::move(present_for_all);
  // In a task of its own, for there may be very many of them.
  life_.Post([done = std::move(done)]() mutable { std::move(done)(true); });
}

void TransactionChecks::Ask(HeldDue due, const HeldState& state, const Topic& topic, std::vector<std::string> clients, HeldTimers::Fired done) {
  std::reverse(clients.begin(), clients.end());
  const uint64_t step = ++last_step_;
  Question& question = questions_[due.id];
  question = {.due = due, .text = {.topic = topic.definition.name, .record = {}, .transaction_id = "", .user = OwnerOf(context_, state)}, .clients = std::move(clients), .sender = state.sender, .done = std::move(done), .step = step};
  context_.log->Read(state.body, state.body_bytes, life_.Bind([this, id = due.id, step](const absl::StatusOr<common::SharedBytes>& body) {
    Question* asked = Get(id, step);
    if (asked == nullptr) return;
    absl::StatusOr<common::SharedBytes> record = MessageIn(body);
    const absl::StatusOr<MessageView> message = record.ok() ? ParseMessageRecord(record->view()) : record.status();
    const absl::StatusOr<std::string> handle =
        message.ok() ? MakeHeldHandle(context_, HeldKind::kHalf, id, message->message_id, asked->text.topic) : message.status();
    if (!handle.ok()) {
      FULMAR_LOG_EVERY(kLogPeriod, kError, "half_message_unreadable", {{"shard", context_.options.name}, {"id", id}, {"error", handle.status()}});
      return Count(id, /*asked=*/false);
    }
    asked->text.record = *std::move(record);
    asked->text.transaction_id = *handle;
    AskNext(id);
  }));
}

void TransactionChecks::AskNext(int64_t id) {
  Question& question = questions_.find(id)->second;
  if (question.clients.empty() || question.took >= kMaxOthers || question.did_not >= kMaxTries || !ask_) return Count(id, question.took > 0);
  if (!Waits(question.due)) return Finish(id, question.step, true);
  const std::string client = std::move(question.clients.back());
  question.clients.pop_back();
  question.asking = producers_.HashOf(client, question.sender);
  const uint64_t step = question.step = ++last_step_;
  question.timer = life_.After(kTakeWithin, [this, id, step] { OnTaken(id, step, false); });
  ask_(client, question.text, life_.OnShard<bool>([this, id, step](bool taken) { OnTaken(id, step, taken); }));
}

void TransactionChecks::OnTaken(int64_t id, uint64_t step, bool taken) {
  Question* question = Get(id, step);
  if (question == nullptr) return;
  context_.env.shard.Cancel(std::exchange(question->timer, 0));
  ++(taken ? question->took : question->did_not);
  if (taken) producers_.answers().Asked(id, question->asking);
  if (taken && question->asking == question->sender) return Count(id, /*asked=*/true);
  AskNext(id);
}

void TransactionChecks::Count(int64_t id, bool asked) {
  context_.observer().OnTransactionCheck(asked ? ShardObserver::TransactionCheck::kAsked : ShardObserver::TransactionCheck::kNotTaken);
  const uint64_t step = questions_.find(id)->second.step = ++last_step_;
  ends_.With(id, life_.Bind([this, id, step, asked](absl::StatusOr<HeldEnds::Turn> turn) {
    const Question* question = Get(id, step);
    if (question == nullptr) return;
    if (!turn.ok()) return Finish(id, step, false);
    if (!Waits(question->due)) return Finish(id, step, true);
    const uint32_t checks = context_.state.held().Find(id)->checks + (asked ? 1 : 0);
    const absl::Time next = context_.env.clock.Now() + context_.options.transaction_check_interval;
    ends_.Update(*std::move(turn), {.parked = false, .checks = checks, .id = id, .due_ms = absl::ToUnixMillis(next)},
                 life_.Bind([this, id, step](const absl::Status& status) { Finish(id, step, status.ok()); }));
  }));
}

void TransactionChecks::Finish(int64_t id, uint64_t step, bool settled) {
  Question* question = Get(id, step);
  if (question == nullptr) return;
  HeldTimers::Fired done = std::move(question->done);
  const HeldDue due = question->due;
  questions_.erase(id);
  std::move(done)(settled);
  const std::optional<HeldState> state = context_.state.held().Find(id);
  if (state && state->stage == HeldStage::kWaiting && !state->parked && state->due_ms != due.due_ms) line_.Add({state->due_ms, id});
}

TransactionChecks::Question* TransactionChecks::Get(int64_t id, uint64_t step) {
  const auto it = questions_.find(id);
  return it == questions_.end() || it->second.step != step ? nullptr : &it->second;
}

}  // namespace fulmar::broker
