#ifndef FULMAR_CLASSIC_CONSUME_MESSAGE_H_
#define FULMAR_CLASSIC_CONSUME_MESSAGE_H_

#include <span>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "services/broker/api/shard.h"
#include "services/classic/wire/host.h"

namespace fulmar::classic {

// What a message is told about the place from which it is delivered.
struct DeliveredFrom {
  std::string_view topic;    // as the client named it
  std::string_view cluster;  // without it, nobody can reply to a request
  Host store_host;
};

// Appends a message of the shard as consumers read it (StoredMessage). Tag, keys, id, ordering key and times of a gRPC
// client's message become the properties under which classic clients know them. Errors: DataLoss (the record is
// damaged).
absl::Status AppendDelivered(const broker::Delivered& delivered, const DeliveredFrom& from, std::string& out);
// The same for all messages of an answer, without an allocation for each.
absl::Status AppendAllDelivered(std::span<const broker::Delivered> messages, const DeliveredFrom& from,
                                std::string& out);

// Shortens properties to `max_bytes`. What the server has added goes first; any other loss is logged.
std::string FitProperties(std::string_view text, size_t max_bytes);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CONSUME_MESSAGE_H_
