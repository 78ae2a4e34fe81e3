#include "services/broker/retention/compaction.h"

#include <sodium/crypto_generichash.h>
#include <memory>

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/base/slices.h"
#include "services/broker/state/lookup_keys.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/common/threads/steps.h"

namespace fulmar::broker {
namespace {

constexpr int64_t kRestMsForEachMessage = 10;

// Sorted, because some clients keep them in a set without an order.
std::vector<std::string_view> SortedKeys(const absl::StatusOr<MessageView>& message) {
  std::vector<std::string_view> keys;
  if (message.ok()) {
    ForEachKey(*message, [&](std::string_view key) { keys.push_back(key); });
  }
  std::sort(keys.begin(), keys.end());
  return keys;
}

// Whether Compaction::IsInWork() can be true for any of its messages.
bool HasWork(const SubscribedQueue& reader) {
  const OrderedQueue* const order = reader.progress.ordered();
  const int64_t reached = std::max(reader.loan.pulled_to(), order == nullptr ? 0 : order->front());
  return reader.progress.flights() > 0 || reached > reader.progress.cursor();
}

}  // namespace

absl::Status CheckKeys(const index::TopicDefinition& topic, const SendCommand& command) {
  if (!topic.retention.latest_of_key) return absl::OkStatus();
  for (const NewMessage& message : command.messages) {
    if (!SortedKeys(ParseMessageRecord(message.record)).empty()) continue;
    return errors::IllegalMessageKey(absl::StrCat("topic '", topic.name,
                                                  "' keeps the latest message of each key, but message '",
                                                  message.message_id.view(), "' has no key"));
  }
  return absl::OkStatus();
}

std::optional<Compaction::Key> Compaction::KeyOf(const WalkedMessage& message) {
  if (!message.record.ok()) return std::nullopt;
  std::string text;
  for (const std::string_view key : SortedKeys(ParseMessageRecord(message.record->view())))
    absl::StrAppend(&text, key.size(), ":", key);
  if (text.empty()) return std::nullopt;
  Key key{};
  crypto_generichash(key.data(), key.size(), reinterpret_cast<const unsigned char*>(text.data()), text.size(), nullptr,
                     0);
  return key;
}

void Compaction::Start() {
  life_.After(context_.options.retention_check_interval, [this] { Check(); });
}

void Compaction::Check() {
  Start();
  if (pass_ || std::exchange(listing_, true)) return;
  absl::erase_if(known_, [this](const auto& known) { return context_.state.FindTopic(known.first) == nullptr; });
  const auto list = [this](const std::string&, const std::unique_ptr<Topic>& topic) {
    if (topic->definition.retention.latest_of_key) topics_.push_back(topic->definition.topic_id);
  };
  Slices::Walk(context_, life_.watch(), common::Work::kCompaction, context_.state.topics(), list, [this] {
    listing_ = false;
    NextTopic();
  });
}

void Compaction::NextTopic() {
  if (pass_) common::Discard(pass_->latest, context_.env.reader);
  pass_.reset();
  while (!topics_.empty()) {
    const Topic* const topic = context_.state.FindTopic(topics_.back());
    topics_.pop_back();
    if (topic != nullptr && Begin(*topic)) return ThenStep()(absl::OkStatus());
  }
}

bool Compaction::Begin(const Topic& topic) {
  Known known = known_[topic.definition.topic_id];
  const bool rested = context_.NowMs() - known.swept_ms >= known.left * kRestMsForEachMessage;
  known.learnt.resize(topic.queues.size());
  std::vector<QueueSpan> spans;
  int64_t fresh = 0;
  for (const Queue* const queue : topic.queues) {
    spans.push_back({queue->id, known.learnt[spans.size()], queue->counters.next});
    fresh += spans.back().to - spans.back().from;
  }
  if ((fresh == 0 && !known.spared) || (!rested && 3 * fresh < known.left)) return false;
  if (known.spared && known.learnt_all) {
    for (QueueSpan& span : spans) span.from = 0;
    std::fill(known.learnt.begin(), known.learnt.end(), 0);
    known.spared = false;
  }
  known.left = 0;
  std::vector<int64_t> ends(spans.size());
  std::transform(spans.begin(), spans.end(), ends.begin(), [](const QueueSpan& span) { return span.to; });
  // Where there are too many keys for one pass, every queue gets its turn.
  std::rotate(spans.begin(), spans.begin() + known.passes++ % std::ssize(spans), spans.end());
  pass_ = Pass{.topic_id = topic.definition.topic_id,
               .known = std::move(known),
               .ends = ends,
               .kept = ends,
               .walk = QueueWalk(std::move(spans))};
  return true;
}

const Topic* Compaction::TopicOfPass() {
  const Topic* const topic = context_.state.FindTopic(pass_->topic_id);
  return topic != nullptr && !topic->deleting && topic->definition.retention.latest_of_key ? topic : nullptr;
}

absl::AnyInvocable<void(const absl::Status&) &&> Compaction::ThenStep() {
  return life_.OnShard<const absl::Status&>([this](const absl::Status& status) { Step(status); });
}

void Compaction::Step(const absl::Status& last) {
  common::NameStep(common::Work::kCompaction);
  const Topic* const topic = TopicOfPass();
  if (topic == nullptr) return NextTopic();
  if (!last.ok()) {  // the next check tries again
    FULMAR_LOG_EVERY(absl::Minutes(1), kWarn, "topic_not_compacted",
                     {{"shard", context_.options.name}, {"topic", topic->definition.name}, {"error", last}});
    return NextTopic();
  }
  Pass& pass = *pass_;
  if (pass.sweeps && pass.walk.done()) return End(*topic);
  if (!pass.sweeps && (pass.walk.done() || pass.latest.size() >= context_.options.compaction_keys)) {
    pass.known.learnt_all = pass.walk.done();
    if (pass.known.learnt_all) pass.known.learnt = pass.ends;
    std::vector<QueueSpan> all;
    for (const int64_t end : pass.ends) all.push_back({topic->queues[all.size()]->id, 0, end});
    pass.walk = QueueWalk(std::move(all));
    pass.sweeps = true;
  }
  const absl::StatusOr<QueueWalk::Step> step = pass.walk.NextToRead(context_.state);
  if (!step.ok()) return ThenStep()(step.status());
  ReadMessages(context_, *step, life_.Bind([this, queue = step->queue](std::vector<WalkedMessage> messages) {
    for (const WalkedMessage& message : messages) pass_->known.spared |= !message.record.ok();
    return pass_->sweeps ? AskReaders(queue, std::move(messages)) : Learn(queue, messages);
  }));
}

void Compaction::Learn(index::QueueId queue, const std::vector<WalkedMessage>& messages) {
  for (const WalkedMessage& message : messages) {
    pass_->known.learnt[static_cast<size_t>(queue.queue)] = message.entry.offset + 1;
    const std::optional<Key> key = KeyOf(message);
    if (!key) continue;
    LogPosition& latest = pass_->latest[*key];
    latest = std::max(latest, message.entry.position);
  }
  ThenStep()(absl::OkStatus());
}

void Compaction::AskReaders(index::QueueId queue, std::vector<WalkedMessage> messages) {
  if (TopicOfPass() == nullptr) return NextTopic();
  const auto at_work = std::make_shared<std::vector<uint64_t>>();
  const auto add = [at_work, number = queue.queue](const Subscription& reader) {
    common::CountVisits(1);
    const SubscribedQueue* const own = reader.queues().Find(number);
    if (own != nullptr && HasWork(*own)) at_work->push_back(reader.id);
  };
  auto sweep = [this, queue, at_work, messages = std::move(messages)](const absl::StatusOr<int64_t>& awaited) {
    awaited.ok() ? Sweep(queue, messages, *awaited, *at_work) : ThenStep()(awaited.status());
  };
  auto find_awaited = [this, queue, sweep = std::move(sweep)](const Topic* /*topic*/) mutable {
    TopicOfPass() == nullptr ? NextTopic() : retention_.FindUnconsumed(queue, life_.Bind(std::move(sweep)));
  };
  consumers_.ForEachOfTopicInSlices(queue.topic_id, add, life_.Bind(std::move(find_awaited)));
}

void Compaction::Sweep(index::QueueId queue, const std::vector<WalkedMessage>& messages, int64_t awaited,
                       const std::vector<uint64_t>& at_work) {
  const Topic* const topic = TopicOfPass();
  if (topic == nullptr) return NextTopic();
  std::vector<const SubscribedQueue*> readers;
  for (const uint64_t id : at_work) {
    if (const Subscription* const reader = consumers_.Find(id); reader != nullptr)
      readers.push_back(&reader->queues().At(queue.queue));
  }
  MessagesRemoved replaced{.queue = queue};
  for (const WalkedMessage& message : messages) {
    const std::optional<Key> key = KeyOf(message);
    const auto latest = key ? pass_->latest.find(*key) : pass_->latest.end();
    if (latest == pass_->latest.end() || latest->second <= message.entry.position) continue;
    const auto has_it = [&](const SubscribedQueue* reader) { return IsInWork(*reader, message.entry.offset); };
    if (message.entry.offset >= awaited || std::ranges::any_of(readers, has_it)) {
      pass_->known.spared = true;
    } else {
      replaced.messages.push_back({message.entry.offset, message.entry.group, message.entry.key});
    }
  }
  int64_t& kept = pass_->kept[static_cast<size_t>(queue.queue)];
  size_t gone = 0;
  while (gone < replaced.messages.size() && replaced.messages[gone].offset == messages[gone].entry.offset) ++gone;
  if (gone < messages.size()) kept = std::min(kept, messages[gone].entry.offset);
  pass_->known.left += std::ssize(messages) - std::ssize(replaced.messages);
  if (replaced.messages.empty()) return ThenStep()(absl::OkStatus());
  removals_.Remove(replaced, [&context = context_, name = topic->definition.name, count = replaced.messages.size(),
                              next = ThenStep()](const absl::Status& status) mutable {
    if (status.ok()) context.observer().OnCompacted(name, count);
    std::move(next)(status);
  });
}

bool Compaction::IsInWork(const SubscribedQueue& reader, int64_t offset) const {
  GroupQueue& progress = reader.progress;
  if (offset < progress.cursor()) return false;
  if (offset < reader.loan.pulled_to() && reader.loan.IsLent(context_)) return true;
  const OrderedQueue* const order = progress.ordered();
  return progress.Find(offset) != nullptr || (order != nullptr && offset < order->front() && !order->Done(offset));
}

void Compaction::End(const Topic& topic) {
  Removals::Cuts cuts;
  pass_->known.cut.resize(pass_->kept.size());
  for (size_t i = 0; i < pass_->kept.size(); ++i) {
    const Queue& queue = *topic.queues[i];
    // A trim of the index may have moved the minimum there already, but that leaves no record for a new index.
    if (pass_->kept[i] > std::min(queue.counters.min, pass_->known.cut[i])) cuts[queue.id] = pass_->kept[i];
  }
  pass_->known.cut = pass_->kept;
  removals_.Remove(cuts, Removals::Why::kCompaction, [](const absl::Status&) {});
  pass_->known.swept_ms = context_.NowMs();
  known_[pass_->topic_id] = std::move(pass_->known);
  NextTopic();
}

}  // namespace fulmar::broker
