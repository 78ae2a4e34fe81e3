#ifndef FULMAR_CLIENT_CONSUMER_CHANNELS_H_
#define FULMAR_CLIENT_CONSUMER_CHANNELS_H_

#include <map>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "services/client/session/session.h"

namespace fulmar::client::internal {

// The channels that a consumer has subscribed to. It names all of them to the server now and then. That restores them
// if the server has forgotten the client, and settles changes that got no answer.
// Borrows: `session`, which must not have started yet. Threads: any but the loop.
class Channels {
 public:
  Channels(Session& session, OnLostChannel on_lost);

  // See the methods of PushConsumer.
  Status Subscribe(const std::string& topic, const std::vector<std::string>& names, ChannelStart start);
  Status Unsubscribe(const std::string& topic, const std::vector<std::string>& names);
  // Ends the subscription to the topic, and to its channels.
  Status UnsubscribeTopic(const std::string& topic);

  // Whether the consumer has left or lost the channel since the message arrived.
  bool HasLeft(const Message& message, Instant arrived) const;

 private:
  struct OfTopic {
    std::set<std::string> names;
    Instant last_left;
  };

  // On the loop.
  Status CheckHasTopic(const std::string& topic) const;
  void Tell(const std::string& topic, const ChannelChange& change, const DoneStatus& done);
  bool Forget(const std::string& topic, const std::string& name);
  void OnLost(const std::string& topic, const std::string& name);
  void NameAll();

  Session& session_;
  const OnLostChannel on_lost_;
  mutable std::mutex mutex_;  // Only the loop changes `topics_`, so it reads without the lock.
  std::map<std::string, OfTopic> topics_;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_CHANNELS_H_
