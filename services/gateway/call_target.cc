#include "services/gateway/call_target.h"

#include <optional>

#include "absl/status/statusor.h"
#include "services/broker/state/recall_handle.h"
#include "services/broker/state/receipt_handle.h"
#include "services/common/encoding/wire_reader.h"
#include "services/registry/route_source.h"
#include "services/v2/call_info.h"

namespace fulmar::gateway {
namespace {

constexpr FieldPath kMessageGroup = {1, 3, 17}, kBornAt = {1, 3, 7};  // of the first message

std::string ShardOf(ShardIn where, std::string_view text) {
  switch (where) {
    case ShardIn::kNothing: return "";
    case ShardIn::kQueue: return std::string(registry::ShardInName(text));
    case ShardIn::kReceiptHandle: return broker::ShardOfHandle(text).value_or("");
    case ShardIn::kHeldHandle: {
      const std::optional<broker::ParsedRecallHandle> parsed = broker::ParseRecallHandle(text);
      return parsed ? parsed->handle.shard : "";
    }
  }
  return "";
}

}  // namespace

std::string_view FieldAt(std::string_view bytes, const FieldPath& path) {
  if (path[0] == 0) return {};
  for (const uint8_t field : path) {
    if (field == 0) break;
    wire::Reader in(bytes);
    bytes = {};
    while (bytes.empty() && in.Next())
      if (in.field() == field && in.Is(wire::WireType::kBytes)) bytes = in.bytes();
  }
  return bytes;
}

CallTarget TargetOf(const PassedMethod& method, std::string_view request, std::string_view name_space) {
  const std::string_view topic = FieldAt(request, method.topic);
  const std::string_view own_space = FieldAt(topic, {1}), name = FieldAt(topic, {2});
  const bool is_send = method.name == std::string_view("SendMessage");
  return {.shard = ShardOf(method.shard_in, FieldAt(request, method.shard)),
          .topic = v2edge::WholeName(v2edge::EffectiveNamespace(own_space, name_space), name),
          .message_group = method.shard_in == ShardIn::kNothing ? std::string(FieldAt(request, kMessageGroup)) : "",
          .is_send = is_send,
          .lacks_birth = is_send && FieldAt(request, kBornAt).empty()};
}

}  // namespace fulmar::gateway
