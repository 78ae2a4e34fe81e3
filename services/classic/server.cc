#include "services/classic/server.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/classic/connection.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/common/threads/event_loops.h"
#include "services/common/threads/run_and_wait.h"

namespace fulmar::classic {
namespace {

constexpr absl::Duration kGaveWayLogPeriod = absl::Seconds(10);

}  // namespace

Server::Server(common::Metrics& metrics, Options options)
    : metrics_(metrics),
      options_(options),
      open_(metrics.AddGauge("fulmar_classic_connections", "Connections of classic clients that are open now")),
      gave_way_(metrics.AddCounter("fulmar_classic_gave_way_total",
                                   "Connections of classic clients closed because the memory for clients was full and "
                                   "this one held most of it")) {}

Server::~Server() = default;

void Server::ServeOn(common::EventLoop& loop, CallTable& calls, common::Http2Server& grpc) {
  common::Gauge& dealt =
      metrics_.AddGauge("fulmar_classic_loop_connections", "Open classic connections of each loop (server.loops).",
                        {{"loop", absl::StrCat(parts_.size())}});
  parts_.emplace_back(new Part{.loop = loop,
                               .calls = calls,
                               .grpc = grpc,
                               .dealt = dealt,
                               .requests = std::make_shared<RequestMetrics>(metrics_),
                               .held = common::HeldBytes(grpc.held()),
                               .buffer = std::make_unique_for_overwrite<char[]>(common::ReadSize::kMost)});
  max_held_bytes_ = grpc.max_held_bytes() / 2;
}

// Many clients open an idle connection to their name server, and then a busy one to their broker. In a fixed order,
// every other loop would get all the work. So each lap begins one loop further: 0 1 2 3, 1 2 3 0, 2 3 0 1.
Server::Part& Server::Deal() {
  std::vector<size_t> counts;
  counts.reserve(parts_.size());
  for (const std::unique_ptr<Part>& part : parts_) counts.push_back(static_cast<size_t>(part->dealt.value()));
  const size_t fewest = std::ranges::min(counts);
  size_t number = fewest % counts.size();
  while (counts[number] != fewest) number = (number + 1) % counts.size();
  return *parts_[number];
}

void Server::Add(std::unique_ptr<common::Socket> socket, std::shared_ptr<void> closed) {
  Part& part = Deal();
  part.dealt.Add(1);
  part.loop.Post([this, &part, socket = std::move(socket), closed = std::move(closed)]() mutable {
    if (part.stopped) return part.dealt.Add(-1);
    Open(part, std::move(socket), std::move(closed));
  });
}

void Server::Open(Part& part, std::unique_ptr<common::Socket> socket, std::shared_ptr<void> closed) {
  auto made = std::make_unique<Connection>(*this, part, std::move(socket));
  Connection& connection = *made;
  {
    const absl::MutexLock lock(&mutex_);
    connections_[&connection] = {.part = &part, .connection = std::move(made), .closed = std::move(closed)};
  }
  open_.Add(1);
  connection.Begin();
  CheckHeld(part);
  if (!std::exchange(part.ticking, true)) part.loop.After(options_.tick, [this, &part] { Tick(part); });
}

void Server::Remove(Part& part, Connection& connection) {
  for (ConsumerWatcher* const watcher : part.calls.watchers()) watcher->OnEnd(connection.session());
  part.dealt.Add(-1);
  open_.Add(-1);
  const absl::MutexLock lock(&mutex_);
  part.loop.Retire(std::move(connections_.at(&connection).connection));
  connections_.erase(&connection);
}

std::vector<Connection*> Server::ConnectionsOf(const Part& part, Which which) {
  std::vector<Connection*> own;
  const absl::MutexLock lock(&mutex_);
  for (const auto& [connection, entry] : connections_) {
    if (entry.part == &part && (which == Which::kAll || entry.gives_way)) own.push_back(connection);
  }
  return own;
}

void Server::Tick(Part& part) {
  const std::vector<Connection*> own = ConnectionsOf(part);
  for (Connection* const connection : own) connection->OnTick();
  part.ticking = !own.empty();
  if (part.ticking) part.loop.After(options_.tick, [this, &part] { Tick(part); });
}

bool Server::IsFull() const {
  size_t bytes = 0;
  for (const std::unique_ptr<Part>& part : parts_) bytes += part->held.bytes();
  return bytes > max_held_bytes_;
}

void Server::CheckHeld(Part& part) {
  if (!IsFull()) return part.grpc.CheckHeld();
  if (std::exchange(part.making_room, true)) return;
  part.loop.AtEndOfRound([this, &part] {
    part.making_room = false;
    if (!ChooseWhoGivesWay()) return;
    for (const std::unique_ptr<Part>& each : parts_) common::RunOrPost(each->loop, [this, &each] { CutChosen(*each); });
  });
}

bool Server::ChooseWhoGivesWay() {
  absl::ReleasableMutexLock lock(&mutex_);
  using Held = std::pair<size_t, Entry*>;
  std::vector<Held> staying;
  size_t before = 0;
  for (auto& [connection, entry] : connections_) {
    if (!entry.gives_way) before += staying.emplace_back(connection->held_bytes(), &entry).first;
  }
  std::ranges::sort(staying, std::greater(), &Held::first);
  size_t left = before;
  for (const auto& [bytes, entry] : staying) {
    if (left <= max_held_bytes_ - max_held_bytes_ / 8) break;
    entry->gives_way = true;
    gave_way_.Add();
    left -= bytes;
  }
  lock.Release();
  if (left == before) return false;
  FULMAR_LOG_EVERY(kGaveWayLogPeriod, kWarn, "classic_memory_given_back",
                   {{"held_bytes", before},
                    {"max_bytes", max_held_bytes_},
                    {"now_bytes", left},
                    {"why", "clients send more than they finish, or do not read their answers"}});
  return true;
}

void Server::CutChosen(const Part& part) {
  for (Connection* const connection : ConnectionsOf(part, Which::kChosen))
    connection->Cut(errors::TooManyRequests("the memory for clients is full, and this client holds most of it"));
}

void Server::Stop(absl::Duration patience) {
  const auto end_all = [this](void (Connection::*end)()) {
    for (const std::unique_ptr<Part>& part : parts_) {
      common::RunAndWait(part->loop, [&] {
        part->stopped = true;
        for (Connection* const connection : ConnectionsOf(*part)) (connection->*end)();
      });
    }
  };
  end_all(&Connection::EndWhenEmpty);
  {
    const auto is_empty = [this]() ABSL_SHARED_LOCKS_REQUIRED(mutex_) { return connections_.empty(); };
    const absl::MutexLock lock(&mutex_);
    mutex_.AwaitWithTimeout(absl::Condition(&is_empty), patience);
  }
  end_all(&Connection::Close);
}

}  // namespace fulmar::classic
