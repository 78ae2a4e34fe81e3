#include "services/classic/server.h"

#include <algorithm>
#include <utility>

#include "absl/synchronization/notification.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/common/threads/run_and_wait.h"

namespace fulmar::classic {
namespace {

constexpr absl::Duration kGaveWayLogPeriod = absl::Seconds(10);

}  // namespace

Server::Server(common::EventLoop& loop, CallTable& calls, common::Http2Server& grpc, common::Metrics& metrics,
               Options options)
    : loop_(loop),
      calls_(calls),
      grpc_(grpc),
      options_(options),
      open_(metrics.AddGauge("fulmar_classic_connections", "Connections of classic clients that are open now")),
      gave_way_(metrics.AddCounter("fulmar_classic_gave_way_total",
                                   "Connections of classic clients closed because the memory for clients was full and "
                                   "this one held most of it")),
      requests_(std::make_shared<RequestMetrics>(metrics)),
      held_(grpc.held()),
      buffer_(new char[kBufferBytes]) {}

Server::~Server() = default;

void Server::Add(std::unique_ptr<common::Socket> socket, std::shared_ptr<void> closed) {
  loop_.Post([this, socket = std::move(socket), closed = std::move(closed)]() mutable {
    if (stopped_) return;
    auto made = std::make_unique<Connection>(*this, std::move(socket));
    Connection& connection = *made;
    connections_[&connection] = {std::move(made), std::move(closed)};
    open_.Add(1);
    connection.Begin();
    CheckHeld();
    if (!std::exchange(ticking_, true)) loop_.After(options_.tick, [this] { Tick(); });
  });
}

std::vector<Connection*> Server::Connections() const {
  std::vector<Connection*> all;
  all.reserve(connections_.size());
  for (const auto& [connection, entry] : connections_) all.push_back(connection);
  return all;
}

void Server::Tick() {
  ticking_ = !connections_.empty();
  if (!ticking_) return;
  for (Connection* const connection : Connections()) {
    if (connections_.contains(connection)) connection->OnTick();
  }
  loop_.After(options_.tick, [this] { Tick(); });
}

void Server::Remove(Connection& connection) {
  const auto found = connections_.find(&connection);
  for (ConsumerWatcher* const watcher : calls_.watchers()) watcher->OnEnd(connection.session());
  loop_.Retire(std::move(found->second.connection));
  connections_.erase(found);
  open_.Add(-1);
  if (connections_.empty() && when_empty_) std::exchange(when_empty_, nullptr)();
}

bool Server::IsFull() const { return held_.bytes() > grpc_.max_held_bytes() / 2; }

void Server::CheckHeld() {
  if (!IsFull()) return grpc_.CheckHeld();
  if (!std::exchange(making_room_, true)) loop_.AtEndOfRound([this] { MakeRoom(); });
}

void Server::MakeRoom() {
  making_room_ = false;
  const size_t before = held_.bytes(), most = grpc_.max_held_bytes() / 2;
  std::vector<Connection*> connections = Connections();
  std::sort(connections.begin(), connections.end(),
            [](const Connection* a, const Connection* b) { return a->held_bytes() > b->held_bytes(); });
  for (Connection* const connection : connections) {
    if (held_.bytes() <= most - most / 8) break;
    gave_way_.Add();
    connection->Cut(errors::TooManyRequests("the memory for clients is full, and this client holds most of it"));
  }
  FULMAR_LOG_EVERY(kGaveWayLogPeriod, kWarn, "classic_memory_given_back",
                   {{"held_bytes", before},
                    {"max_bytes", most},
                    {"now_bytes", held_.bytes()},
                    {"why", "clients send more than they finish, or do not read their answers"}});
}

void Server::Stop(absl::Duration patience) {
  const auto empty = std::make_shared<absl::Notification>();
  loop_.Post([this, empty] {
    stopped_ = true;
    if (connections_.empty()) return empty->Notify();
    when_empty_ = [empty] { empty->Notify(); };
    for (Connection* const connection : Connections()) connection->EndWhenEmpty();
  });
  if (empty->WaitForNotificationWithTimeout(patience)) return;
  common::RunAndWait(loop_, [this] {
    for (Connection* const connection : Connections()) connection->Close();
  });
}

}  // namespace fulmar::classic
