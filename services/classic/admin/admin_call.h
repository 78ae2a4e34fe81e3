#ifndef FULMAR_CLASSIC_ADMIN_CALL_H_
#define FULMAR_CLASSIC_ADMIN_CALL_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "nlohmann/json.hpp"
#include "services/classic/base/calls.h"

namespace fulmar::classic {

// A request of mqadmin: as with fulmar.admin.v1, only users with the right `admin` may make it, and the audit log names
// them. `name` is the protocol's name of the request.
void AddAdminCall(CallTable& calls, RequestCode code, std::string_view name, CallTable::Handler handler);

// These answer a change or deletion that is stored, when the shard of this broker has taken it over, or after 3 s.
// mqadmin asks each broker, so its command then holds for whatever comes next.
void AnswerOnceTopicIsCurrent(const Core& core, std::string topic, Reply reply);
void AnswerOnceGroupIsCurrent(const Core& core, std::string group, Reply reply);

// Runs the steps 0 to `count` - 1, each after the answer of the one before. The first error ends it, and is the answer.
void OneAfterTheOther(size_t count, std::function<void(size_t, Reply)> step, Reply reply);
// The same for each entry of the list `name` in the request's body.
void ForEachListed(const Call& call, const char* name, std::function<void(nlohmann::json, Reply)> step, Reply reply);

Answer JsonAnswer(const nlohmann::json& body);
// With SYSTEM_ERROR, which tools take for "there is none", and which a registry does not repeat.
Answer ToolError(std::string remark);

// A JSON object whose keys are queues:
//
//   {"offsetTable":{{"brokerName":"broker-a","queueId":0,"topic":"orders"}:{...},{...}:{...}}}
//
// That is no JSON, but what RocketMQ's tools and clients write and read for such maps.
class QueueTable {
 public:
  explicit QueueTable(std::string_view broker) : broker_(broker) {}

  void Add(std::string_view topic, int32_t queue, const nlohmann::json& value);
  // `more`: further members of the object, each with a comma in front: `,"consumeTps":0.5`.
  std::string Text(std::string_view more = "") const;

 private:
  const std::string broker_;
  std::string entries_;
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_ADMIN_CALL_H_
