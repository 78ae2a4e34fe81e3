#ifndef FULMAR_GATEWAY_PASSED_RECEIVE_HANDLER_H_
#define FULMAR_GATEWAY_PASSED_RECEIVE_HANDLER_H_

#include <memory>
#include <string_view>
#include <vector>

#include "services/gateway/passed_stream_handler.h"

namespace fulmar::gateway {

// A ReceiveMessage of a simple consumer, which asks for one queue after the other, and would wait at one shard while
// the messages are on another. So it waits at all shards of the topic together. (Push consumers wait at each by
// themselves.)
//
//   Ask() ─► what has the shard that it names? ─ nothing ─► all wait ─► one has messages: it is read, the others are
//   left
//
// The others may have messages, too, by then. None of them is read, so their shards take them back at once.
class PassedReceive final : public PassedStream {
 public:
  using PassedStream::PassedStream;
  static bool IsFor(std::string_view request);

 private:
  using Shards = std::vector<std::shared_ptr<ShardCall>>;

  void Ask(const ShardsClient::Leader& leader, absl::Duration timeout) override;
  void Leave() override;
  absl::StatusOr<ShardsClient::Leader> Find(std::string_view last_choice) override;
  bool IsConcernedBy(const ShardsClient::Leader& leader) const override;
  bool is_asking() const override { return PassedStream::is_asking() || !is_last(); }
  void OnWake(ShardCall& shard, std::string_view name) override;

  bool is_last() const { return silent_.empty() && ready_.empty(); }  // nobody else can answer
  void WaitAtAll();
  void OnWakeOfUnread(ShardCall& shard, std::string_view name);
  void ReadNext();
  void LeaveOthers();

  absl::Duration until_;     // on the steady clock: the client's time
  bool first_look_ = false;  // at the shard that was named
  Shards silent_, ready_;    // besides `shard_`, which is being read
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_PASSED_RECEIVE_HANDLER_H_
