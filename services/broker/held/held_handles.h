#ifndef FULMAR_BROKER_HELD_HANDLES_H_
#define FULMAR_BROKER_HELD_HANDLES_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/state/recall_handle.h"

// The handles of held messages, made and checked with the keys of this shard.
namespace fulmar::broker {

// HaNotAvailable: the first leader of this shard is about to make the first key.
absl::StatusOr<std::string> MakeHeldHandle(const ShardContext& context, HeldKind kind, int64_t id, std::string_view message_id, std::string_view topic);

// What `text` says when this shard made it for a message of this kind and topic. Else InvalidArgument with the rest of a sentence that begins
// with the name of the thing: "is not one of this system".
absl::StatusOr<RecallHandle> CheckHeldHandle(const ShardContext& context, HeldKind kind, std::string_view text, std::string_view topic);

// The only user who may be asked about a half message and end it, or 0 if anybody may.
inline uint64_t OwnerOf(const ShardContext& context, const HeldState& half) { return context.options.has_users ? half.user : 0; }

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_HELD_HANDLES_H_
