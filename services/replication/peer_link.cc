#include "services/common/base/format_version.h"
#include "services/replication/peer_link.h"

#include <algorithm>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/grpc/addressee.h"
#include "services/common/grpc/call_context.h"
#include "services/common/monitoring/log.h"
#include "services/common/net/host_port.h"
#include "services/replication/replica_wire.h"

namespace fulmar::replication {
namespace {

// Given to HTTP/2 at a time; what it has cannot be dropped any more.
constexpr int64_t kGivenBytes = 256 << 10;
// Of votes, answers and rounds of the lease, some hundred bytes each: many seconds of them.
constexpr int64_t kMostOtherBytes = 1 << 20;
constexpr absl::Duration kLogPeriod = absl::Seconds(10);
constexpr int64_t kMessageOverhead = 100;

int64_t SizeOf(const log::ReplicaMessage& message) {
  size_t bytes = message.raft.size() + message.store_chunk.rows.size();
  for (const log::ReplicaPayload& payload : message.payloads) bytes += payload.bytes.size();
  return static_cast<int64_t>(bytes) + kMessageOverhead;
}

// How gRPC says where a message begins: not compressed, its size.
std::string FrameHead(const std::vector<common::OutBytes>& parts) {
  size_t size = 0;
  for (const common::OutBytes& part : parts) size += part.size();
  return {0, static_cast<char>(size >> 24), static_cast<char>(size >> 16), static_cast<char>(size >> 8), static_cast<char>(size)};
}

}  // namespace

// --- A stream.

bool PeerStream::Reserve(int64_t bytes) {
  const int64_t before = waiting_bytes_.fetch_add(bytes, std::memory_order_relaxed);
  if (before == 0 || before + bytes <= max_waiting_bytes_) return true;
  waiting_bytes_.fetch_sub(bytes, std::memory_order_relaxed);
  return false;
}

void PeerStream::Add(log::ReplicaMessage message, int64_t bytes) {
  waiting_.push_back({std::move(message), bytes});
  SendWaiting();
}

void PeerStream::Begin() {
  code_.clear();
  text_.clear();
  SendWaiting();
}

void PeerStream::SendWaiting() {
  const uint64_t log = link_.options_.log ? link_.options_.log() : 0;
  while (is_open() && !waiting_.empty() && given_bytes_ < kGivenBytes) {
    std::vector<common::OutBytes> parts = EncodeReplicaMessage({link_.options_.shard, link_.options_.id, log, kNewestFormatVersion}, std::move(waiting_.front().message));
    ++given_messages_;
    given_bytes_ += waiting_.front().bytes;
    waiting_.pop_front();
    std::string head = FrameHead(parts);
    for (common::OutBytes& part : parts) SendBody(std::exchange(head, {}), std::move(part));
  }
}

void PeerStream::OnBodySent() {
  link_.messages_.Add(std::exchange(given_messages_, 0));
  link_.bytes_.Add(static_cast<uint64_t>(given_bytes_));
  waiting_bytes_.fetch_sub(std::exchange(given_bytes_, 0), std::memory_order_relaxed);
  SendWaiting();
}

uint64_t PeerStream::DropAll() {
  for (const Waiting& waiting : waiting_) given_bytes_ += waiting.bytes;
  waiting_bytes_.fetch_sub(std::exchange(given_bytes_, 0), std::memory_order_relaxed);
  return std::exchange(waiting_, {}).size() + std::exchange(given_messages_, 0);
}

void PeerStream::OnHeader(std::string_view name, std::string_view value) {
  if (name == "grpc-status") code_ = value;
  if (name == "grpc-message") text_ = value;
}

void PeerStream::OnData(std::string_view bytes) {
  Consumed(bytes.size());
  link_.OnAccepted();
}

void PeerStream::OnEnd(const absl::Status& status) {
  int code = 0;
  if (!status.ok() || !absl::SimpleAtoi(code_, &code)) return link_.OnStreamEnd(status);
  link_.OnStreamEnd(absl::Status(static_cast<absl::StatusCode>(code), common::DecodeGrpcMessage(text_)));
}

// --- The link.

PeerLink::PeerLink(const ReplicaTransport::Options& options, const ReplicaTransport::Env& env, common::Executor& resolver, Peer peer,
                   std::shared_ptr<const common::TlsContext> tls)
    : options_(options),
      env_(env),
      resolver_(resolver),
      peer_(std::move(peer)),
      messages_(env.metrics.AddCounter("fulmar_replication_sent_messages_total", "Messages sent to another replica.", {{"peer", absl::StrCat(peer_.id)}})),
      bytes_(env.metrics.AddCounter("fulmar_replication_sent_bytes_total", "Bytes of messages sent to another replica.", {{"peer", absl::StrCat(peer_.id)}})),
      dropped_(env.metrics.AddCounter("fulmar_replication_dropped_messages_total", "Messages to another replica that were dropped because too many waited. Raft sends again what matters.",
                                      {{"peer", absl::StrCat(peer_.id)}})),
      connected_(env.metrics.AddGauge("fulmar_replication_connected", "1 while this replica is connected to the other one.", {{"peer", absl::StrCat(peer_.id)}})),
      tls_(std::move(tls)),
      entries_(*this, options.max_waiting_bytes),
      others_(*this, kMostOtherBytes),
      pause_(options.min_pause) {}

void PeerLink::Send(log::ReplicaMessage message) {
  PeerStream& stream = message.in_order ? entries_ : others_;
  const int64_t bytes = SizeOf(message);
  if (!stream.Reserve(bytes)) return dropped_.Add();
  env_.loop.Post([self = shared_from_this(), &stream, bytes, message = std::move(message)]() mutable {
    if (!self->closed_) stream.Add(std::move(message), bytes);
  });
}

void PeerLink::LookUp() {
  if (closed_) return;
  resolver_.Post([self = shared_from_this(), &loop = env_.loop] {
    const absl::StatusOr<common::HostPort> server = common::ParseHostPort(self->peer_.address);
    loop.Post([self, host = server.ok() ? server->host : "", addresses = server.ok() ? common::Resolve(*server) : server.status()] {
      self->Connect(host, addresses);
    });
  });
}

void PeerLink::Connect(const std::string& host, const absl::StatusOr<std::vector<common::SocketAddress>>& addresses) {
  if (closed_) return;
  if (!addresses.ok()) return Retry(addresses.status());
  client_ = std::make_unique<common::Http2Client>(env_.loop, peer_.address, *addresses,
                                                  common::Http2Client::Options{.ping_after = options_.ping_after, .tls = tls_, .host = host, .grace = grace_});
  security::AccessControl::OwnProof proof;
  if (env_.access != nullptr) proof = env_.access->SignOwnCall();
  common::Http2Fields fields = {{":method", "POST"},
                                {":scheme", tls_ == nullptr ? "http" : "https"},
                                {":path", "/fulmar.replication.v1.Replication/Carry"},
                                {":authority", peer_.address},
                                {"content-type", "application/grpc"},
                                {"te", "trailers"},
                                {"user-agent", common::AddresseeOfLog(options_.shard)}};
  if (!proof.authorization.empty()) {
    fields.push_back({"authorization", proof.authorization});
    fields.push_back({"x-mq-date-time", proof.date_time});
  }
  for (PeerStream* const stream : {&entries_, &others_}) {
    client_->Start(*stream, fields, absl::InfiniteDuration());
    stream->Begin();
  }
}

void PeerLink::OnAccepted() {
  if (std::exchange(accepted_, true)) return;
  connected_.Set(1);
  FULMAR_LOG(kInfo, "replica_connected", {{"shard", options_.shard}, {"peer", peer_.id}, {"address", peer_.address}});
}

void PeerLink::OnStreamEnd(const absl::Status& why) {
  if (closed_ || std::exchange(ending_, true)) return;
  env_.loop.Post([self = shared_from_this(), why] {
    if (!self->closed_) self->Retry(why);
  });
}

void PeerLink::Retry(const absl::Status& why) {
  if (client_ != nullptr) {
    grace_ = client_->grace();
    client_->Close();
  }
  client_.reset();
  ending_ = false;
  connected_.Set(0);
  dropped_.Add(entries_.DropAll() + others_.DropAll());
  const bool was_accepted = std::exchange(accepted_, false);
  if (was_accepted) FULMAR_LOG(kWarn, "replica_lost", {{"shard", options_.shard}, {"peer", peer_.id}, {"address", peer_.address}, {"why", why}});
  else FULMAR_LOG_EVERY(kLogPeriod, kWarn, "replica_unreachable", {{"shard", options_.shard}, {"peer", peer_.id}, {"address", peer_.address}, {"why", why}});

  // One that refuses what it is sent will do so again.
  if (was_accepted && (absl::IsUnavailable(why) || absl::IsCancelled(why))) pause_ = options_.min_pause;
  const int64_t half_us = std::max<int64_t>(1, absl::ToInt64Microseconds(pause_ / 2));
  const absl::Duration pause = pause_ - absl::Microseconds(common::RandomBelow(env_.random, static_cast<uint64_t>(half_us)));
  pause_ = std::min(pause_ * 2, options_.max_pause);
  retry_timer_ = env_.loop.After(pause, [self = shared_from_this()] { self->LookUp(); });
}

void PeerLink::Close() {
  if (std::exchange(closed_, true)) return;
  if (retry_timer_ != 0) env_.loop.Cancel(retry_timer_);
  if (client_ != nullptr) client_->Close();
  client_.reset();
  connected_.Set(0);
  dropped_.Add(entries_.DropAll() + others_.DropAll());
}

}  // namespace fulmar::replication
