#include "services/fulmar/secure/authority_change.h"

#include <algorithm>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/status.h"
#include "services/common/security/x509.h"

namespace fulmar::secure {
namespace {

using PemBlocks = std::vector<std::string>;
using security::x509::CertificatesIn;

PemBlocks Except(PemBlocks blocks, const PemBlocks& others) {
  std::erase_if(blocks, [&](const std::string& block) { return std::ranges::contains(others, block); });
  return blocks;
}

PemBlocks NewOnes(const Authorities& all) { return CertificatesIn(all.next.certificate.text); }
PemBlocks OldOnes(const Authorities& all) { return Except(CertificatesIn(all.present.certificate.text), NewOnes(all)); }

bool IsAdded(const Authorities& all) {
  return !NewOnes(all).empty() && Except(NewOnes(all), CertificatesIn(all.present.certificate.text)).empty();
}

bool IsSwitched(const Authorities& all) {
  return IsAdded(all) && CertificatesIn(all.present.certificate.text).front() == NewOnes(all).front();
}

absl::Status OutOfTurn(std::string_view why, std::string_view step) {
  return absl::FailedPreconditionError(absl::StrCat(why, ". The next step is --authority ", step));
}

}  // namespace

absl::Status Authorities::Take(AuthorityStep step, absl::Time now) {
  if (step == AuthorityStep::kNone) return absl::OkStatus();
  if (step == AuthorityStep::kAdd) {
    if (IsSwitched(*this)) return OutOfTurn("the new authority signs already", "drop");
    FULMAR_RETURN_IF_ERROR(CompleteAuthority(next, now));
  } else if (!IsAdded(*this)) {
    return OutOfTurn("no change of the authority is under way", "add");
  }
  if (step == AuthorityStep::kDrop)
    return IsSwitched(*this) ? absl::OkStatus() : OutOfTurn("the old authority still signs", "switch");
  FULMAR_RETURN_IF_ERROR(CheckCanSign(next, now));
  const std::string old = absl::StrJoin(OldOnes(*this), ""), added = absl::StrJoin(NewOnes(*this), "");
  present.certificate.text = step == AuthorityStep::kAdd ? old + added : added + old;
  if (step == AuthorityStep::kSwitch) present.key.text = next.key.text;
  return absl::OkStatus();
}

std::string Authorities::Trusted(AuthorityStep step, const std::string& before) const {
  if (step == AuthorityStep::kNone) return before;
  const PemBlocks had = CertificatesIn(before);
  const PemBlocks kept = step == AuthorityStep::kDrop ? Except(had, OldOnes(*this)) : had;
  return absl::StrJoin(kept, "") + absl::StrJoin(Except(NewOnes(*this), had), "");
}

bool Authorities::IsOutdated(const Pem& certificate) const {
  const auto parsed = security::x509::ParseCertificate(certificate.text, certificate.place);
  if (!parsed.ok() || !IsSwitched(*this)) return false;
  return std::ranges::any_of(OldOnes(*this), [&](const std::string& text) {
    const auto old = security::x509::ParseCertificate(text, present.certificate.place);
    return old.ok() && security::x509::IsSignedBy(*parsed, *old);
  });
}

}  // namespace fulmar::secure
