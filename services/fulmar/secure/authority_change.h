#ifndef FULMAR_FULMAR_SECURE_AUTHORITY_CHANGE_H_
#define FULMAR_FULMAR_SECURE_AUTHORITY_CHANGE_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/fulmar/secure/certificates.h"

namespace fulmar::secure {

// A running cluster gets a new authority in three steps. The operator copies the files to all machines after each, so
// every server always trusts the certificates of all others.
//
//   Step      ca.crt     The machines' certificates come from
//   kAdd      old, new   old
//   kSwitch   new, old   new
//   kDrop     new        new
enum class AuthorityStep : uint8_t { kNone, kAdd, kSwitch, kDrop };

// The texts say how far a change is, so each step can be repeated.
struct Authorities {
  KeyPair present;  // Its first certificate signs, and everybody trusts all of them.
  KeyPair next;     // It exists from kAdd until kDrop has reached every machine's folder.

  // Takes the step up to the machines. After kDrop, `present` still has the old certificates, which Trusted() needs.
  // Errors: FailedPrecondition (the step is not the next one), InvalidArgument (a text is damaged).
  absl::Status Take(AuthorityStep step, absl::Time now);

  // What somebody is to trust after `step` who has trusted `before`. Authorities that `present` lacks stay.
  std::string Trusted(AuthorityStep step, const std::string& before) const;
  // Whether the new authority signs, and a server's certificate still comes from an old one.
  bool IsOutdated(const Pem& certificate) const;
};

}  // namespace fulmar::secure

#endif  // FULMAR_FULMAR_SECURE_AUTHORITY_CHANGE_H_
