// What ShardImpl does for streams (stream_calls.h).
#include <utility>
#include <vector>

#include "services/broker/shard_impl.h"

namespace fulmar::broker {

void ShardImpl::Settle(SettleCommand command, Done<std::vector<BatchRange>> done) {
  WhenServed(std::move(command),
             [this, done = std::move(done)](const absl::Status& ready, const SettleCommand& command) mutable {
               if (!ready.ok()) return std::move(done)(ready);
               clients_.Heard(command.stream.client, context_.NowMs());
               acknowledgements_.Settle(command, std::move(done));
             });
}

void ShardImpl::EndStream(StreamRef stream, StreamEnd how) {
  context_.Post([this, stream = std::move(stream), how] {
    if (ServesGroups() && stream.auto_renew) retry_.StreamEnded(stream, how);
    filters_.StreamEnded(stream);
    const uint64_t client = clients_.Find(stream.client);
    if (how == StreamEnd::kClosed && client != 0 && !clients_.Reachable(client)) ClientsLeft({client});
  });
}

}  // namespace fulmar::broker
