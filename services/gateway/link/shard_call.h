#ifndef FULMAR_GATEWAY_LINK_SHARD_CALL_H_
#define FULMAR_GATEWAY_LINK_SHARD_CALL_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/common/base/out_bytes.h"
#include "services/common/grpc/call_context.h"
#include "services/gateway/link/message_runs.h"
#include "services/gateway/link/shard_link.h"

namespace fulmar::gateway {

// One gRPC call of any kind to a broker, as bytes: a RemoteCall, or an OwnCall if the broker is in this process. While
// a message is not taken, or the call is held, the broker can write at most kCallWindowBytes more. Other calls go on.
// Owns: itself, until it has ended. Borrows: the link. Threads: the loop's.
class ShardCall : public std::enable_shared_from_this<ShardCall> {
 public:
  // Used only inside Start().
  struct Head {
    std::string_view service, method;
    const common::CallContext* client = nullptr;  // that has called this method; null: the call is our own
    absl::Duration timeout = absl::InfiniteDuration();
    bool tells_address = false;  // of the client, for `fulmarctl client list`
  };
  // Runs in a task of its own when the headers, whole messages or the end have come: once for all that one round of the
  // loop has brought.
  using Wake = std::function<void(ShardCall& call)>;

  static std::shared_ptr<ShardCall> Start(ShardLink& link, const Head& head, Wake wake);
  virtual ~ShardCall() = default;

  // Never waits, and does not copy the body. Dropped after the end.
  virtual void Write(common::OutBytes message) = 0;
  virtual void WritesDone() = 0;
  virtual size_t unsent_bytes() const = 0;

  // As in MessageRuns.
  bool has_message() const { return !messages_.empty(); }
  std::string_view front() const { return messages_.front(); }
  std::optional<common::SharedBytes> Next();
  std::optional<common::SharedBytes> NextRun();
  // Between these two, taking messages gives the broker no new room.
  void Hold() { is_held_ = true; }
  // On Lane::kOffers, the first call must come after the first wake.
  void GoOn();

  // gRPC's status, once the call has ended; Unavailable without a connection. Messages may still wait.
  const std::optional<absl::Status>& end() const { return end_; }
  // Whether it has ended before any handler could see it.
  bool was_unheard() const { return was_unheard_; }
  // The protocol's code in the trailers of the stream API, or 0.
  int v2_code() const { return v2_code_; }

  // There are no more wakes after either. Leave() also cancels the call.
  void Ignore() { is_ignored_ = true; }
  void Leave();

 protected:
  ShardCall(const ShardLink& link, Wake wake)
      : env_(link.env_), wake_(std::move(wake)), has_window_(link.lane_ != Lane::kOffers) {}

  virtual void Begin(const Head& head) = 0;
  virtual void OpenWindow() = 0;
  // All messages that have come are taken.
  virtual void OnTaken() = 0;
  virtual void Cancel() = 0;
  // Follows each wake, also one that is ignored.
  virtual void AfterWake() {}

  const LinkEnv& env() const { return env_; }
  MessageRuns& messages() { return messages_; }
  bool has_window() const { return has_window_; }
  void ReadTrailer(std::string_view name, std::string_view value);
  void End(absl::Status status);
  void EndUnheard(absl::Status status) {
    was_unheard_ = true;
    End(std::move(status));
  }
  void GiveRoom();
  void WakeLater();

 private:
  const LinkEnv& env_;
  const Wake wake_;
  MessageRuns messages_;
  bool has_window_;
  bool is_held_ = false, is_ignored_ = false, wakes_ = false, was_unheard_ = false;
  int v2_code_ = 0;
  std::optional<absl::Status> end_;
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_LINK_SHARD_CALL_H_
