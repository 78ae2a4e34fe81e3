#include "services/http1/admission.h"

#include "absl/strings/str_cat.h"

namespace fulmar::http1 {

absl::Status Admission::CheckPrivate(const Sender& sender) const {
  if (sender.is_private || options_.allows_plaintext) return absl::OkStatus();
  return absl::PermissionDeniedError(
      absl::StrCat("logins from other machines need https://, or ", options_.plaintext_key));
}

bool Admission::LacksLogin(const RequestHead& head) const {
  return env_.access.is_on() && head.Header("authorization").empty() && env_.access.acl()->Find("") == nullptr;
}

void Admission::Admit(const ExchangePtr& exchange, const Sender& sender, const Then& then) {
  if (env_.access.is_on() && !exchange->head().Header("authorization").empty()) {
    if (const absl::Status is_private = CheckPrivate(sender); !is_private.ok()) return exchange->Refuse(is_private);
  }
  Identify(exchange, sender.address, std::nullopt, then);
}

void Admission::Identify(const ExchangePtr& exchange, const std::string& address,
                         std::optional<absl::Duration> awaits_keys_since, const Then& then) {
  const absl::StatusOr<security::Caller> caller =
      logins_.Identify(exchange->head().Header("authorization"), address, awaits_keys_since);
  if (!caller.ok()) return exchange->Refuse(caller.status());
  if (const std::optional<absl::Duration> since = caller->awaits_keys_since()) {
    env_.loop.After(security::Caller::kKeysPause, [this, exchange, address, since, then] {
      if (exchange->is_open()) Identify(exchange, address, since, then);
    });
    return;
  }

  const Visitor visitor{*caller, address};
  // A connection carries one request at a time, so it need not remember a doubt.
  if (bool is_doubtful = false; guess_turns_.MayKnow(*caller, is_doubtful)) return Judge(exchange, visitor, then);
  guess_turns_.Wait(*caller, [this, exchange, visitor, then](bool in_time) {
    if (!exchange->is_open()) return false;
    if (in_time) {
      Judge(exchange, visitor, then);
    } else {
      exchange->Refuse(
          absl::ResourceExhaustedError("too many logins with this access key were wrong; try again later"));
    }
    return true;
  });
}

void Admission::Judge(const ExchangePtr& exchange, const Visitor& visitor, const Then& then) {
  const absl::Status known = visitor.caller.CheckKnown();
  if (known.ok()) return then(visitor);
  env_.loop.After(visitor.caller.penalty(), [exchange, known] { exchange->Refuse(known); });
}

}  // namespace fulmar::http1
