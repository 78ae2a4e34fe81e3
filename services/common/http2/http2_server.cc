#include "services/common/http2/http2_server.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "absl/synchronization/notification.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/system/system_clock.h"
#include "services/common/threads/run_and_wait.h"

namespace fulmar::common {
namespace {

constexpr absl::Duration kLogPeriod = absl::Seconds(10);
// Nobody has to give back what an ordinary client needs: a few open streams.
constexpr size_t kLeastShare = Http2Connection::kIdleBytes + 16 * 1024;

// What each may keep so that all together give back at least `excess`, if those with more than that come down to it. `held` in falling order.
//   {10, 6, 1}, excess 6: 5, because 10 and 6 become 5 and 5
size_t FairShare(const std::vector<size_t>& held, size_t excess) {
  size_t sum = 0;
  for (size_t i = 0; i < held.size(); ++i) {
    sum += held[i];
    const size_t next = i + 1 < held.size() ? held[i + 1] : 0;
    if (sum - next * (i + 1) >= excess) return (sum - excess) / (i + 1);
  }
  return 0;
}

}  // namespace

nghttp2_session_callbacks* NewHttp2Callbacks();  // http2_connection.cc

Http2Server::Http2Server(EventLoop& loop, Options options)
    : loop_(loop), options_(std::move(options)), callbacks_(NewHttp2Callbacks()), buffer_(new char[kBufferBytes]) {
  FULMAR_CHECK(nghttp2_option_new(&session_options_) == 0, "no memory for nghttp2");
  nghttp2_option_set_no_auto_window_update(session_options_, 1);
  nghttp2_option_set_no_closed_streams(session_options_, 1);
  nghttp2_option_set_no_rfc9113_leading_and_trailing_ws_validation(session_options_, 1);  // clients send such metadata
  nghttp2_option_set_stream_reset_rate_limit(session_options_, options_.reset_burst, options_.resets_per_second);
#if NGHTTP2_VERSION_NUM >= 0x014300  // since 1.67, it also counts other faults, and by default bears only 33 a second
  nghttp2_option_set_glitch_rate_limit(session_options_, options_.reset_burst, options_.resets_per_second);
#endif
}

Http2Server::~Http2Server() {
  FULMAR_CHECK(connections_.empty(), "connections outlive their server");
  nghttp2_option_del(session_options_);
  nghttp2_session_callbacks_del(callbacks_);
}

void Http2Server::Add(std::unique_ptr<Socket> socket, std::shared_ptr<void> closed) {
  loop_.Post([this, socket = std::move(socket), closed = std::move(closed)]() mutable {
    if (stopped_) return;
    const bool room_is_coming = held_bytes() > options_.max_held_bytes && MakeRoom();  // whoever comes may be one who behaves
    if (room_is_coming ? IsFull() : held_bytes() > options_.max_held_bytes) {
      FULMAR_LOG_EVERY(kLogPeriod, kWarn, "connection_refused", {{"reason", "memory"}, {"held_bytes", held_bytes()}, {"max_bytes", options_.max_held_bytes}});
      return;
    }
    auto made = std::make_unique<Http2Connection>(*this, std::move(socket));
    Http2Connection& connection = *made;
    connections_[&connection] = {std::move(made), std::move(closed)};
    connection.Begin();
    if (draining_) connection.Drain();
    if (!std::exchange(ticking_, true)) loop_.After(options_.tick, [this] { Tick(); });
  });
}

std::vector<Http2Connection*> Http2Server::Connections() const {
  std::vector<Http2Connection*> all;
  all.reserve(connections_.size());
  for (const auto& [connection, entry] : connections_) all.push_back(connection);
  return all;
}

void Http2Server::Tick() {
  ticking_ = !connections_.empty();
  if (!ticking_) return;
  for (Http2Connection* const connection : Connections()) connection->OnTick();
  loop_.After(options_.tick, [this] { Tick(); });
}

void Http2Server::Remove(Http2Connection& connection) {
  const auto found = connections_.find(&connection);
  loop_.Retire(std::move(found->second.connection));
  connections_.erase(found);
  if (connections_.empty() && when_empty_) std::exchange(when_empty_, nullptr)();
}

uint64_t Http2Server::gave_way() const {
  uint64_t times = 0;
  for (const Http2Server* const server : all_) times += server->gave_way_.load(std::memory_order_relaxed);
  return times;
}

// The loops that hold most give way, as the connections within each loop do.
bool Http2Server::MakeRoom() {
  making_room_ = false;
  std::vector<size_t> held;
  held.reserve(all_.size());
  for (const Http2Server* const server : all_) held.push_back(server->held_.bytes());
  const size_t sum = std::accumulate(held.begin(), held.end(), size_t{0}), goal = options_.max_held_bytes - options_.max_held_bytes / 8;
  if (sum <= options_.max_held_bytes) return false;
  std::sort(held.begin(), held.end(), std::greater());
  const size_t share = FairShare(held, sum - goal);
  bool has_asked = false;
  for (Http2Server* const server : all_) {
    if (server->held_.bytes() <= share) continue;
    if (server == this) {
      GiveBack(held_.bytes() - share);
      continue;
    }
    has_asked = true;
    if (server->making_room_.exchange(true)) continue;
    server->loop_.Post([server, share] {
      server->making_room_ = false;
      if (server->held_.bytes() > share) server->GiveBack(server->held_.bytes() - share);
    });
  }
  return has_asked;
}

void Http2Server::GiveBack(size_t excess) {
  const size_t before = held_bytes();
  std::vector<Http2Connection*> connections = Connections();
  std::sort(connections.begin(), connections.end(), [](const Http2Connection* a, const Http2Connection* b) { return a->held_bytes() > b->held_bytes(); });
  std::vector<size_t> held;
  held.reserve(connections.size());
  for (const Http2Connection* const connection : connections) held.push_back(connection->held_bytes());
  const size_t share = std::max(FairShare(held, excess), kLeastShare);
  for (Http2Connection* const connection : connections) {
    if (connection->held_bytes() <= share) break;
    gave_way_.fetch_add(1, std::memory_order_relaxed);
    connection->GiveBack(share);
  }
  FULMAR_LOG_EVERY(kLogPeriod, kWarn, "memory_given_back",
                   {{"held_bytes", before}, {"max_bytes", options_.max_held_bytes}, {"now_bytes", held_bytes()},
                    {"why", "clients send or open more than they finish, or do not read their answers"}});
}

void Http2Server::Drain() {
  draining_ = true;
  for (Http2Connection* const connection : Connections()) connection->Drain();
}

void Http2Server::DrainOver(absl::Duration time, std::function<void()> done) {
  draining_ = true;  // whoever comes from now on is told at once
  auto left = std::make_shared<std::vector<Http2Connection*>>(Connections());
  const absl::Duration pause = left->empty() ? absl::ZeroDuration() : time / static_cast<double>(left->size());
  DrainNext(std::move(left), pause, std::move(done));
}

void Http2Server::DrainNext(std::shared_ptr<std::vector<Http2Connection*>> left, absl::Duration pause, std::function<void()> done) {
  while (!left->empty() && !connections_.contains(left->back())) left->pop_back();  // it has gone by itself
  if (left->empty()) return done();
  left->back()->Drain();
  left->pop_back();
  loop_.After(pause, [this, left = std::move(left), pause, done = std::move(done)]() mutable { DrainNext(std::move(left), pause, std::move(done)); });
}

void Http2Server::CancelStreams() {
  refusing_ = true;
  for (Http2Connection* const connection : Connections()) connection->CancelStreams();
}

void Http2Server::Stop(absl::Duration patience) {
  std::vector<std::shared_ptr<absl::Notification>> are_empty;
  for (Http2Server* const server : all_) {
    server->loop_.Post([server, empty = are_empty.emplace_back(std::make_shared<absl::Notification>())] {
      server->stopped_ = true;
      if (server->connections_.empty()) return empty->Notify();
      server->when_empty_ = [empty] { empty->Notify(); };
      for (Http2Connection* const connection : server->Connections()) connection->EndWhenEmpty();
    });
  }
  const SystemClock clock;
  const absl::Duration end = clock.Steady() + patience;
  for (size_t i = 0; i < all_.size(); ++i) {
    if (are_empty[i]->WaitForNotificationWithTimeout(end - clock.Steady())) continue;
    RunAndWait(all_[i]->loop_, [server = all_[i]] {
      for (Http2Connection* const connection : server->Connections()) connection->Close();
    });
  }
}

}  // namespace fulmar::common
