#ifndef FULMAR_V2_CLIENT_TRAITS_H_
#define FULMAR_V2_CLIENT_TRAITS_H_

#include <cstdint>
#include <string_view>

namespace fulmar::v2edge {

// Which compressed bodies a client is left to unpack. Each value includes those before it.
enum class Unpacks : uint8_t { kNothing, kGzip, kGzipAndZlib, kAll };

// What the server must know about a client to serve it well. docs/clients.md says what follows from it for users.
struct ClientTraits {
  // It beats every 30 s, so it counts as alive for longer without a call.
  bool slow_heartbeat = false;
  // After a broken connection it opens its telemetry stream again only when it repeats its settings, up to 5 minutes
  // later, or never, and it does not ask again for an answer that was lost.
  bool may_lack_stream = false;
  // After an error it waits a second before it asks for messages again. So whoever asks sooner has got the last answer.
  bool pauses_after_errors = false;
  // At its start it overlooks settings that come while it still asks for the route of another topic, and then waits
  // for ever, or until they come again.
  bool overlooks_early_settings = false;
  // The largest gRPC message that it can receive; 0: no limit.
  uint64_t max_message_bytes = 0;
  Unpacks unpacks = Unpacks::kGzipAndZlib;
  // If it cannot unpack one body, its application gets no message of that answer.
  bool fails_answer_for_one_body = false;
  // Its lite push consumer asks without auto_renew and never renews by itself. Unlike its simple consumer, it sends an
  // attempt id.
  bool omits_renewal_of_channels = false;
  // It subscribes to one channel at a time, and may send each character of the name as a name of its own.
  bool spells_new_channel = false;
};

// `language`: the header x-mq-language as the client sends it. Clients that are not listed have no special traits.
ClientTraits TraitsOf(std::string_view language);

}  // namespace fulmar::v2edge

#endif  // FULMAR_V2_CLIENT_TRAITS_H_
