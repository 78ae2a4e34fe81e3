#ifndef FULMAR_GATEWAY_LINK_REMOTE_CALL_H_
#define FULMAR_GATEWAY_LINK_REMOTE_CALL_H_

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "services/common/http2/http2_client.h"
#include "services/gateway/link/shard_call.h"

namespace fulmar::gateway {

// A call to a broker in another process, over the link's connection.
class RemoteCall final : public ShardCall, private common::Http2Call {
 public:
  RemoteCall(ShardLink& link, Wake wake) : ShardCall(link, std::move(wake)), link_(link) {}

  void Write(common::OutBytes message) override;
  void WritesDone() override { SendEnd(); }
  size_t unsent_bytes() const override { return Http2Call::unsent_bytes(); }

 private:
  void Begin(const Head& head) override;
  void OpenWindow() override { WidenWindow(kCallWindowBytes); }
  void OnTaken() override { Consumed(std::exchange(owed_bytes_, 0)); }
  void Cancel() override { Http2Call::Cancel(absl::CancelledError()); }

  absl::Status StatusOfAnswer();
  void OnHeader(std::string_view name, std::string_view value) override;
  void OnData(std::string_view bytes) override;
  void OnEnd(const absl::Status& status) override;

  ShardLink& link_;
  size_t owed_bytes_ = 0;  // They have come, and the broker has no new room for them yet.
  int grpc_code_ = -1;
  std::string grpc_message_, error_fields_;
  std::shared_ptr<ShardCall> self_;
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_LINK_REMOTE_CALL_H_
