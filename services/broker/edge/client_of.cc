#include "services/broker/edge/client_of.h"

#include <string>

#include "services/broker/edge/with_user.h"
#include "services/v2/client_traits.h"
#include "services/v2/doctor_id.h"

namespace fulmar::broker {

ClientRef ClientOf(const v2edge::CallInfo& call) {
  const v2edge::ClientTraits traits = v2edge::TraitsOf(call.language);
  const bool is_single_call = call.language == "JSON";
  using Guest = ClientRef::Guest;
  const Guest guest = call.guest.empty() ? Guest::kNo : call.guest == "consumes" ? Guest::kConsumes : Guest::kLooks;
  return WithUser({.client_id = std::string(call.client_id),
                   .slow_heartbeat = traits.slow_heartbeat,
                   .may_lack_stream = traits.may_lack_stream,
                   .pauses_after_errors = traits.pauses_after_errors,
                   .nonce = call.nonce,
                   .chooses_ids = is_single_call || call.client_id == v2edge::kGivenIdsClient,
                   .has_no_session = is_single_call,
                   .guest = guest},
                  call.caller);
}

}  // namespace fulmar::broker
