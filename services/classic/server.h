#ifndef FULMAR_CLASSIC_SERVER_H_
#define FULMAR_CLASSIC_SERVER_H_

#include <cstddef>
#include <memory>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "services/classic/base/calls.h"
#include "services/classic/request_metrics.h"
#include "services/common/http2/http2_server.h"
#include "services/common/http2/socket.h"
#include "services/common/monitoring/metrics.h"
#include "services/common/threads/event_loop.h"

namespace fulmar::classic {

class Connection;

// Java 4.3, 4.4 and the dashboard send most requests to the "VIP port", so far below the one that they were told.
inline constexpr int kVipPortDistance = 2;

// The connections of classic clients. A new one goes to a loop that has the fewest, and stays there.
// They share the memory for clients with the gRPC server: at most half of it is for classic ones, and beyond that the
// connection goes that holds most, on whichever loop.
// Owns: the connections. Borrows: everything given. Threads: as each method says.
class Server {
 public:
  struct Options {
    absl::Duration tick = absl::Seconds(1);
    int close_after_ticks = 120;   // of silence; clients say something every 30 s
    int finish_after_ticks = 120;  // that one frame may take
  };

  Server(common::Metrics& metrics, Options options);
  explicit Server(common::Metrics& metrics) : Server(metrics, Options()) {}
  ~Server();  // once the loops have stopped
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // Before the first connection, for each loop. `calls` and `grpc` are those of this loop.
  void ServeOn(common::EventLoop& loop, CallTable& calls, common::Http2Server& grpc);
  // Before the first connection. Clients of this port are told the main one, from which they subtract again.
  void KnowVipPort(int port) { vip_ports_.push_back(port); }

  // Any thread. `closed` is destroyed when the connection has ended.
  void Add(std::unique_ptr<common::Socket> socket, std::shared_ptr<void> closed);

  // Any other thread, while the loops run: ends all connections once their last answers have left, for which clients
  // have so much time. Whoever owes answers has given them before.
  void Stop(absl::Duration patience);

 private:
  friend class Connection;
  // What each loop has of its own. Other threads use only the counts.
  struct Part {
    common::EventLoop& loop;
    CallTable& calls;
    common::Http2Server& grpc;
    common::Gauge& dealt;  // connections, from the moment at which they are dealt
    std::shared_ptr<RequestMetrics> requests;
    common::HeldBytes held;          // a part of what `grpc` counts
    std::unique_ptr<char[]> buffer;  // what the connections read into, one after the other
    bool ticking = false;
    bool making_room = false;
    bool stopped = false;
  };
  struct Entry {
    Part* part = nullptr;
    std::unique_ptr<Connection> connection;
    std::shared_ptr<void> closed;
    bool gives_way = false;  // its loop is about to cut it
  };
  enum class Which { kAll, kChosen };  // kChosen: those that give way

  Part& Deal();
  bool IsFull() const;
  // Marks the connections that hold most until the others fit. False: they do already.
  bool ChooseWhoGivesWay();

  // These run on the part's loop.
  void Open(Part& part, std::unique_ptr<common::Socket> socket, std::shared_ptr<void> closed);
  void Remove(Part& part, Connection& connection);
  // They can be used until the end of the round, also if they close meanwhile.
  std::vector<Connection*> ConnectionsOf(const Part& part, Which which = Which::kAll);
  void Tick(Part& part);
  // Makes room at the end of the round, if too much is held.
  void CheckHeld(Part& part);
  void CutChosen(const Part& part);

  common::Metrics& metrics_;
  const Options options_;
  common::Gauge& open_;
  common::Counter& gave_way_;
  std::vector<std::unique_ptr<Part>> parts_;
  size_t max_held_bytes_ = 0;
  std::vector<int> vip_ports_;
  absl::Mutex mutex_;  // requests take it only when the memory is full
  absl::flat_hash_map<Connection*, Entry> connections_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_SERVER_H_
