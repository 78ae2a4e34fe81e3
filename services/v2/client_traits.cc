#include "services/v2/client_traits.h"

namespace fulmar::v2edge {
namespace {

// The default of these gRPC libraries, which the clients leave as it is.
constexpr uint64_t kDefaultMaxMessageBytes = 4 * 1024 * 1024;

struct Row {
  std::string_view language;
  ClientTraits traits;
};
constexpr Row kRows[] = {
    {"JAVA", {.unpacks = Unpacks::kAll}},
    // The official client reads zlib, but fulmarctl, which has the same name here, does not.
    {"CPP", {.unpacks = Unpacks::kNothing}},
    {"GO", {.may_lack_stream = true, .omits_renewal_of_channels = true}},
    {"PYTHON", {.spells_new_channel = true}},
    // Node.js calls itself so.
    {"HTTP",
     {.overlooks_early_settings = true,
      .max_message_bytes = kDefaultMaxMessageBytes,
      .unpacks = Unpacks::kGzip,
      .fails_answer_for_one_body = true}},
    {"DOTNET", {.may_lack_stream = true, .pauses_after_errors = true, .max_message_bytes = kDefaultMaxMessageBytes}},
    // The calls of services/messages.
    {"JSON", {.unpacks = Unpacks::kNothing}},
    {"RUST", {.slow_heartbeat = true, .max_message_bytes = kDefaultMaxMessageBytes, .unpacks = Unpacks::kNothing}},
};

}  // namespace

ClientTraits TraitsOf(std::string_view language) {
  for (const Row& row : kRows) {
    if (row.language == language) return row.traits;
  }
  return {};
}

}  // namespace fulmar::v2edge
