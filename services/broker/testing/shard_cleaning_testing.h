#ifndef FULMAR_BROKER_TESTING_SHARD_CLEANING_TESTING_H_
#define FULMAR_BROKER_TESTING_SHARD_CLEANING_TESTING_H_

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "services/broker/testing/shard_world.h"
#include "services/common/base/status.h"
#include "services/common/encoding/wire_writer.h"

// For tests of compaction and of cleaned segments.
namespace fulmar::broker {

// Sends the one message of `command` with these keys.
inline absl::Status SendWithKeys(ShardWorld& world, SendCommand command, const std::vector<std::string>& keys) {
  std::string system;
  wire::Writer writer(system);
  for (const std::string& key : keys) writer.Bytes(2, key);
  NewRecord& record = command.messages.front().record;
  MessageView view = ParseMessageRecord(record).value();
  view.system = system;
  record = EncodeMessageRecord(view);
  std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
  world.shard->Send(std::move(command), [&](auto result) { answer = std::move(result); });
  return world.Await(answer).status();
}

// Every message that the topic has, read by offset.
inline absl::StatusOr<std::vector<Delivered>> PullAll(ShardWorld& world, const std::string& topic) {
  std::vector<Delivered> all;
  for (int32_t queue = 0; queue < world.definitions.topics.at(topic).queues; ++queue) {
    for (int64_t offset = 0, end = 1; offset < end;) {
      std::optional<absl::StatusOr<PullOutcome>> answer;
      world.shard->Pull({.topic = topic, .queue = queue, .offset = offset, .only_looks = true},
                        [&](auto result) { answer = std::move(result); });
      FULMAR_ASSIGN_OR_RETURN(const PullOutcome pulled, world.Await(answer));
      all.insert(all.end(), pulled.messages.begin(), pulled.messages.end());
      offset = pulled.next_offset;
      end = pulled.end_offset;
    }
  }
  return all;
}

// The name of a topic or group of which the shard's index lacks the present version; empty if there is none.
inline std::string StaleDefinition(ShardWorld& world) {
  const auto lacks = [&world](const std::string& key, const auto& wanted, auto decode) {
    const std::optional<std::string> row = world.kv->Get(key);
    return !row || decode(index::DecodeStored(*row).value().body).value().version != wanted.version;
  };
  for (const auto& [name, topic] : world.definitions.topics) {
    if (lacks(index::TopicKey(name), topic, index::DecodeTopic)) return name;
  }
  for (const auto& [name, group] : world.definitions.groups) {
    if (lacks(index::GroupKey(name), group, index::DecodeGroup)) return name;
  }
  return "";
}

inline int64_t LogBytes(ShardWorld& world) {
  const log::LogStats stats = world.Status().log;
  return stats.end.value - stats.begin.value;
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TESTING_SHARD_CLEANING_TESTING_H_
