#include "tools/bench/library_load.h"

#include <cstring>
#include <random>
#include <string_view>
#include <utility>

#include "absl/time/clock.h"
#include "tools/bench/process.h"

namespace fulmar::bench {

LibraryLoad::LibraryLoad(LibraryOptions options)
    : options_(std::move(options)), run_(std::random_device()()), body_(options_.load.body_bytes, '.') {
  std::minstd_rand chance;
  for (char& c : body_) c = static_cast<char>('a' + chance() % 26);
}

client::ConnectionOptions LibraryLoad::Connection() {
  client::ConnectionOptions connection{.endpoints = {options_.load.endpoint}};
  if (!options_.ca_file.empty()) connection.tls = client::TlsOptions{.ca_file = options_.ca_file};
  connection.on_log = [this](client::LogLevel level, std::string_view text) {
    const std::lock_guard lock(mutex_);
    if (level >= client::LogLevel::kWarning && !stopping_) ++received_.failures[std::string(text)];
  };
  return connection;
}

absl::Status LibraryLoad::Begin() {
  constexpr size_t kPrefetchedBatches = 5;  // the library's widest window, and the batch that is being processed
  const LoadOptions& load = options_.load;
  client::PushConsumerOptions push{.group = options_.group, .subscriptions = {{load.topic}}};
  push.threads = options_.listeners;
  push.prefetch.max_messages = kPrefetchedBatches * options_.receive_batch + push.threads;
  auto consumer = client::PushConsumer::Create(Connection(), push, [this](const client::ReceivedMessage& message) {
    OnReceived(message);
    return client::Outcome::kAck;
  });
  if (!consumer.ok()) return absl::UnavailableError(consumer.status().message());
  consumer_ = *std::move(consumer);

  client::ProducerOptions sending{.topics = {load.topic}};
  sending.batch.max_messages = load.batch;
  sending.batch.linger = absl::ToChronoMilliseconds(options_.linger);
  sending.buffer.max_messages = sending.batch.max_messages * load.in_flight;
  auto producer = client::Producer::Create(Connection(), sending);
  if (!producer.ok()) return absl::UnavailableError(producer.status().message());
  producer_ = *std::move(producer);
  sender_ = std::thread([this] { SendAll(); });
  return absl::OkStatus();
}

void LibraryLoad::SendAll() {
  const double rate = options_.load.rate;
  const absl::Duration begun = Now();
  for (int64_t number = 0; !stopping_;) {
    const absl::Duration now = Now();
    const absl::Duration due = rate > 0 ? begun + absl::Seconds(static_cast<double>(number) / rate) : now;
    if (due > now) SleepUntil(due);
    const bool is_ahead = rate == 0 && options_.max_ahead > 0 && number - consumed_ >= options_.max_ahead;
    is_ahead ? SleepUntil(now + absl::Milliseconds(1)) : Send(number++, due);
  }
}

void LibraryLoad::Send(uint64_t number, absl::Duration due) {
  client::Message message{.topic = options_.load.topic, .body = body_};
  Stamp stamp{absl::ToInt64Nanoseconds(due), run_ >> 8, number};
  if (options_.load.kind == MessageKind::kFifo)
    message.message_group = std::to_string(number % options_.message_groups);
  if (options_.load.kind == MessageKind::kDelayed) {
    const absl::Time at = absl::FromUnixMillis(absl::ToUnixMillis(absl::Now() + options_.delay));
    message.deliver_at = absl::ToChronoTime(at);
    stamp.nanoseconds = absl::ToUnixNanos(at);
  }
  static_assert(sizeof stamp == kStampBytes);
  std::memcpy(message.body.data(), &stamp, sizeof stamp);
  producer_->SendAsync(std::move(message),
                       [this, number, due](const auto& sent) { OnSent(number, due, sent.status()); });
}

void LibraryLoad::OnSent(uint64_t number, absl::Duration due, const client::Status& status) {
  const absl::Duration took = Now() - due;
  const std::lock_guard lock(mutex_);
  if (!status.ok()) {
    ++consumed_;
    if (measuring_) ++sent_.refused[status.message().substr(0, status.message().find_first_of(":'"))];
    return;
  }
  ledger_.Sent(number, 1);
  if (!measuring_) return;
  ++sent_.messages;
  sent_.latency.Add(took);
}

void LibraryLoad::OnReceived(const client::ReceivedMessage& message) {
  const absl::Duration now = options_.load.kind == MessageKind::kDelayed ? WallNow() : Now();
  Stamp stamp{};
  message.body.copy(reinterpret_cast<char*>(&stamp), sizeof stamp);
  const bool is_ours = stamp.run == run_ >> 8 && message.body.size() == body_.size();
  const std::lock_guard lock(mutex_);
  if (is_ours) {
    ++consumed_;
    ledger_.Received(stamp.number);
  }
  if (!measuring_) return;
  ++received_.received;
  if (message.attempt > 1) ++received_.redelivered;
  if (is_ours) received_.latency.Add(now - absl::Nanoseconds(stamp.nanoseconds));
}

void LibraryLoad::BeginMeasuring() {
  measuring_ = true;
  acknowledged_before_ = consumer_ ? consumer_->statistics().acknowledged : 0;
}

void LibraryLoad::EndMeasuring() {
  received_.acknowledged = consumer_->statistics().acknowledged - acknowledged_before_;
  measuring_ = false;
}

void LibraryLoad::StopSending() {
  stopping_ = true;
  if (sender_.joinable()) sender_.join();
  if (producer_) producer_->Close();
}

Ledger::Totals LibraryLoad::totals() {
  const std::lock_guard lock(mutex_);
  return ledger_.totals();
}

}  // namespace fulmar::bench
