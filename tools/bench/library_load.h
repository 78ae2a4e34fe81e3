#ifndef FULMAR_TOOLS_BENCH_LIBRARY_LOAD_H_
#define FULMAR_TOOLS_BENCH_LIBRARY_LOAD_H_

#include <atomic>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "fulmar/client.h"
#include "tools/bench/commands.h"
#include "tools/bench/ledger.h"
#include "tools/bench/receiver.h"
#include "tools/bench/sender.h"

namespace fulmar::bench {

struct LibraryOptions {
  LoadOptions load;
  std::string group, ca_file;
  int listeners = 0, receive_batch = 0, message_groups = 0;
  int64_t max_ahead = 0;
  absl::Duration delay, linger;
};

// The load of an application on the C++ client: one thread calls SendAsync() for each message, and a listener
// acknowledges each. Latencies count as for Sender, but for each message. Threads: one.
class LibraryLoad {
 public:
  explicit LibraryLoad(LibraryOptions options);
  ~LibraryLoad() { StopSending(); }

  absl::Status Begin();
  void BeginMeasuring();
  void EndMeasuring();
  // Returns when all sends are answered.
  void StopSending();
  void StopReceiving() { consumer_->Close(); }

  Ledger::Totals totals();
  // After both have stopped.
  const SendCounts& sent() const { return sent_; }
  const ReceiveCounts& received() const { return received_; }

 private:
  // The first bytes of each body.
  struct Stamp {
    int64_t nanoseconds;
    uint64_t run : 24, number : 40;
  };

  client::ConnectionOptions Connection();
  void SendAll();
  void Send(uint64_t number, absl::Duration due);
  void OnSent(uint64_t number, absl::Duration due, const client::Status& status);
  void OnReceived(const client::ReceivedMessage& message);

  const LibraryOptions options_;
  const uint32_t run_;  // tells our messages from those that the topic had before
  std::string body_;
  std::atomic<bool> stopping_ = false, measuring_ = false;
  std::atomic<int64_t> consumed_ = 0;  // or refused
  uint64_t acknowledged_before_ = 0;
  std::mutex mutex_;  // for the next three
  Ledger ledger_;
  ReceiveCounts received_;
  SendCounts sent_;
  std::optional<client::PushConsumer> consumer_;
  std::optional<client::Producer> producer_;
  std::thread sender_;
};

}  // namespace fulmar::bench

#endif  // FULMAR_TOOLS_BENCH_LIBRARY_LOAD_H_
