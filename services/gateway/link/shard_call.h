#ifndef FULMAR_GATEWAY_LINK_SHARD_CALL_H_
#define FULMAR_GATEWAY_LINK_SHARD_CALL_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/common/base/out_bytes.h"
#include "services/common/grpc/call_context.h"
#include "services/common/http2/http2_client.h"
#include "services/gateway/link/message_runs.h"
#include "services/gateway/link/shard_link.h"

namespace fulmar::gateway {

// One gRPC call of any kind to a broker, as bytes. While a message is not taken, or the call is held, the broker can
// write at most kCallWindowBytes more. Other calls on the connection go on. Owns:    itself, until it has ended.
// Borrows: the link. Threads: the loop's.
class ShardCall final : private common::Http2Call, public std::enable_shared_from_this<ShardCall> {
 public:
  // Used only inside Start().
  struct Head {
    std::string_view service, method;
    const common::CallContext* client = nullptr;  // in whose name the call is made; null: in our own
    absl::Duration timeout = absl::InfiniteDuration();
    bool tells_address = false;  // of the client, for `fulmarctl client list`
  };
  // Runs in a task of its own when the headers, whole messages or the end have come: once for all that one round of the
  // loop has brought.
  using Wake = std::function<void(ShardCall& call)>;

  static std::shared_ptr<ShardCall> Start(ShardLink& link, const Head& head, Wake wake);
  ShardCall(ShardLink& link, Wake wake);  // for Start()

  // Never waits, and does not copy the body. Dropped after the end.
  void Write(common::OutBytes message);
  void WritesDone() { SendEnd(); }
  using Http2Call::unsent_bytes;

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
  // The protocol's code in the trailers of the stream API, or 0.
  int v2_code() const { return v2_code_; }

  // There are no more wakes after either. Leave() also cancels the call.
  void Ignore() { is_ignored_ = true; }
  void Leave();

 private:
  void Begin(const Head& head);
  void GiveRoom();
  void WakeLater();
  absl::Status StatusOfAnswer() const;
  void OnHeader(std::string_view name, std::string_view value) override;
  void OnData(std::string_view bytes) override;
  void OnEnd(const absl::Status& status) override;

  ShardLink& link_;
  const Wake wake_;
  MessageRuns messages_;
  size_t owed_bytes_ = 0;  // have come, and the broker has no new room for them yet
  bool has_window_;
  bool is_held_ = false, is_ignored_ = false, wakes_ = false;
  int grpc_code_ = -1, v2_code_ = 0;
  std::string grpc_message_, error_fields_;
  std::optional<absl::Status> end_;
  std::shared_ptr<ShardCall> self_;
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_LINK_SHARD_CALL_H_
