// What ShardImpl does about the channels of lite topics (channel_calls.h).
#include <utility>

#include "services/broker/settle/channel_lists.h"
#include "services/broker/shard_impl.h"

namespace fulmar::broker {

void ShardImpl::SubscribeChannels(SubscribeChannelsCommand command, DoneStatus done) {
  WhenServed(std::move(command),
             [this, done = std::move(done)](const absl::Status& ready, SubscribeChannelsCommand& served) mutable {
               if (!ready.ok()) return std::move(done)(ready);
               channels_.Subscribe(std::move(served), std::move(done));
             });
}

void ShardImpl::TellLostChannelsBy(TellLostChannels tell) {
  context_.Post([this, tell = std::move(tell)] { channels_.TellLossesBy(tell); });
}

void ShardImpl::ListChannels(ListChannelsCommand command, Done<ChannelList> done) {
  const std::string topic = command.topic;
  WhenKnown(topic, /*group=*/"",
            [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
              if (!ready.ok()) return std::move(done)(ready);
              ListChannelsInSlices(context_, {consumers_, clients_, remedies_}, std::move(command), std::move(done));
            });
}

}  // namespace fulmar::broker
