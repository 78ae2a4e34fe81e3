#include "services/fulmar/secure/folder.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/security/x509.h"
#include "services/fulmar/secure/folder_files.h"
#include "services/fulmar/secure/next_steps.h"
#include "services/fulmar/secure/settings.h"
#include "services/fulmar/secure/users.h"

namespace fulmar::secure {
namespace {

constexpr char kPlanFile[] = "machines.yaml";

std::string FolderOf(const Machine& machine) { return absl::StrCat("machines/", machine.address.host, "/"); }

// A machine with the key and the certificate that it is to have.
struct Certified {
  Machine machine;
  KeyPair pair;
  std::string said;
};

class FolderRun {
 public:
  FolderRun(FolderFiles& files, const FolderRequest& request, absl::Time now, std::ostream& out)
      : files_(files), request_(request), now_(now), out_(out) {}

  absl::Status Run() {
    FULMAR_ASSIGN_OR_RETURN(const std::string remembered, files_.Read(kPlanFile));
    FULMAR_ASSIGN_OR_RETURN(done_.before, Plan::Parse(remembered, files_.PathOf(kPlanFile)));
    if (request_.authority != AuthorityStep::kNone && done_.before.machines.empty())
      return absl::FailedPreconditionError(
          absl::StrCat(request_.folder, " has no machines, so it has no authority to replace"));
    FULMAR_ASSIGN_OR_RETURN(done_.after, done_.before.With(request_.change));
    FULMAR_RETURN_IF_ERROR(KeepUsers());
    FULMAR_RETURN_IF_ERROR(KeepAuthority());
    // No machine's files change unless all of them can get their certificates.
    std::vector<Certified> machines;
    for (const Machine& machine : done_.after.machines) {
      FULMAR_ASSIGN_OR_RETURN(machines.emplace_back(), CertifyMachine(machine));
    }
    for (const Certified& machine : machines) FULMAR_RETURN_IF_ERROR(KeepMachine(machine));
    if (request_.authority == AuthorityStep::kDrop) FULMAR_RETURN_IF_ERROR(DropOldAuthority());
    FULMAR_RETURN_IF_ERROR(KeepSettings("profiles.yaml", ProfilesOf(done_.after), Readers::kOwner));
    // This comes last, so that a run after an interrupted one still knows which machines are new.
    FULMAR_RETURN_IF_ERROR(files_.Write(kPlanFile, done_.after.Text(), Readers::kOwner).status());
    done_.authority = request_.authority;
    out_ << NextSteps(request_.folder, done_);
    return absl::OkStatus();
  }

 private:
  // New users or a new authority would lock the machines out that have the old ones.
  absl::Status CheckNotLost(const std::string& name, const std::string& text) const {
    if (!text.empty() || done_.before.machines.empty()) return absl::OkStatus();
    return absl::FailedPreconditionError(absl::StrCat(files_.PathOf(name), " is missing. Copy it back from one of ",
                                                      files_.PathOf("machines"), ", or begin anew in another folder"));
  }

  absl::Status KeepUsers() {
    users_.place = files_.PathOf("acl.yaml");
    FULMAR_ASSIGN_OR_RETURN(users_.file, files_.Read("acl.yaml"));
    FULMAR_RETURN_IF_ERROR(CheckNotLost("acl.yaml", users_.file));
    std::set<std::string> missing;
    for (auto& [name, secret] : users_.secrets) {
      FULMAR_ASSIGN_OR_RETURN(secret, files_.Read(name + ".secret"));
      absl::StripTrailingAsciiWhitespace(&secret);
      if (secret.empty()) missing.insert(name);
    }
    FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> said, CompleteUsers(users_));
    FULMAR_RETURN_IF_ERROR(files_.Write("acl.yaml", users_.file, Readers::kOwner).status());
    for (const std::string& name : missing)
      FULMAR_RETURN_IF_ERROR(files_.Write(name + ".secret", users_.secrets[name], Readers::kOwner).status());
    for (const std::string& sentence : said) out_ << sentence << "\n";
    return absl::OkStatus();
  }

  absl::StatusOr<KeyPair> ReadPair(const std::string& stem) {
    KeyPair pair{.certificate = {.place = files_.PathOf(stem + ".crt")},
                 .key = {.place = files_.PathOf(stem + ".key")}};
    FULMAR_ASSIGN_OR_RETURN(pair.certificate.text, files_.Read(stem + ".crt"));
    FULMAR_ASSIGN_OR_RETURN(pair.key.text, files_.Read(stem + ".key"));
    return pair;
  }

  absl::Status KeepAuthority() {
    auto& [present, next] = authorities_;
    FULMAR_ASSIGN_OR_RETURN(present, ReadPair("ca"));
    FULMAR_ASSIGN_OR_RETURN(next, ReadPair("next-ca"));
    FULMAR_RETURN_IF_ERROR(CheckNotLost("ca.crt", present.certificate.text));
    const bool is_new = present.certificate.text.empty();
    FULMAR_RETURN_IF_ERROR(CompleteAuthority(present, now_));
    FULMAR_RETURN_IF_ERROR(authorities_.Take(request_.authority, now_));
    FULMAR_RETURN_IF_ERROR(WriteAuthority("next-ca", next));
    FULMAR_RETURN_IF_ERROR(WriteAuthority("ca", present));
    if (is_new) out_ << "Made the authority " << present.certificate.place << ".\n";
    return absl::OkStatus();
  }

  absl::Status WriteAuthority(const std::string& stem, const KeyPair& pair) {
    FULMAR_RETURN_IF_ERROR(files_.Write(stem + ".key", pair.key.text, Readers::kOwner).status());
    return files_.Write(stem + ".crt", pair.certificate.text, Readers::kAll).status();
  }

  // The key goes before the certificate, or a later change could take it for a new one.
  absl::Status DropOldAuthority() {
    const std::string trusted = authorities_.Trusted(AuthorityStep::kDrop, authorities_.present.certificate.text);
    FULMAR_RETURN_IF_ERROR(files_.Write("ca.crt", trusted, Readers::kAll).status());
    FULMAR_RETURN_IF_ERROR(files_.Remove("next-ca.key"));
    return files_.Remove("next-ca.crt");
  }

  absl::StatusOr<Certified> CertifyMachine(const Machine& machine) {
    FULMAR_ASSIGN_OR_RETURN(KeyPair pair, ReadPair(FolderOf(machine) + "tls"));
    // The old authority may have expired or lost its key, and the next step replaces this certificate anyway.
    if (request_.authority == AuthorityStep::kAdd && !pair.certificate.text.empty())
      return Certified{.machine = machine, .pair = pair, .said = ""};
    // Whoever has got the old authority's key may also have the machine's.
    if (authorities_.IsOutdated(pair.certificate)) pair.certificate.text = pair.key.text = "";
    CertificateWish wish{.names = done_.after.names, .days = done_.after.days, .renew = request_.renew};
    wish.names.insert(wish.names.begin(), machine.address.host);
    FULMAR_ASSIGN_OR_RETURN(const std::string said, Certify(pair, authorities_.present, wish, now_));
    return Certified{.machine = machine, .pair = pair, .said = said};
  }

  absl::Status KeepMachine(const Certified& certified) {
    const Machine& machine = certified.machine;
    const std::string folder = FolderOf(machine);
    FULMAR_RETURN_IF_ERROR(files_.MakeSharedFolder(folder));
    FULMAR_RETURN_IF_ERROR(KeepCertificate(certified));
    FULMAR_ASSIGN_OR_RETURN(const auto users, files_.Refresh(folder + "acl.yaml", users_.file, Readers::kGroup));
    if (users == FolderFiles::Refreshed::kWritten) NoteChange(machine, "acl.yaml");
    if (users == FolderFiles::Refreshed::kEdited) {
      out_ << "Warning: " << files_.PathOf(folder + "acl.yaml") << " was edited, so it stays. All machines need the "
           << "same users: make the change in " << users_.place << ", delete the copy, and run this again.\n";
    }
    return KeepSettings(folder + "fulmar.yaml", ConfigurationOf(machine, done_.after), Readers::kAll);
  }

  absl::Status KeepCertificate(const Certified& certified) {
    const auto& [machine, pair, said] = certified;
    const std::string folder = FolderOf(machine);
    // The operator may have added authorities that the machine is to trust.
    FULMAR_ASSIGN_OR_RETURN(std::string trusted, files_.Read(folder + "ca.crt"));
    trusted =
        authorities_.Trusted(request_.authority, trusted.empty() ? authorities_.present.certificate.text : trusted);
    for (const auto& [name, text, readers] : {std::tuple{"ca.crt", trusted, Readers::kAll},
                                              {"tls.key", pair.key.text, Readers::kGroup},
                                              {"tls.crt", pair.certificate.text, Readers::kAll}}) {
      FULMAR_ASSIGN_OR_RETURN(const bool is_written, files_.Write(folder + name, text, readers));
      if (is_written) NoteChange(machine, name);
    }
    if (!said.empty()) out_ << said << "\n";
    return absl::OkStatus();
  }

  absl::Status KeepSettings(const std::string& name, const std::string& text, Readers readers) {
    FULMAR_ASSIGN_OR_RETURN(const auto refreshed, files_.Refresh(name, text, readers));
    if (refreshed == FolderFiles::Refreshed::kEdited && done_.before.machines != done_.after.machines)
      out_ << files_.PathOf(name) << " was edited, so it stays, with the addresses that it has.\n";
    return absl::OkStatus();
  }

  void NoteChange(const Machine& machine, const std::string& name) {
    if (std::ranges::contains(done_.before.machines, machine)) done_.changed_files.insert(name);
  }

  FolderFiles& files_;
  const FolderRequest& request_;
  const absl::Time now_;
  std::ostream& out_;
  Outcome done_;
  Users users_;
  Authorities authorities_;
};

}  // namespace

absl::Status SecureFolder(const FolderRequest& request, absl::Time now, std::ostream& out) {
  if (security::x509::IsAddress(request.folder)) {
    return absl::InvalidArgumentError(
        absl::StrCat("the folder comes before the machines, as in: fulmar secure cluster ", request.folder));
  }
  // A mistyped name leaves no folder behind.
  FULMAR_RETURN_IF_ERROR(Plan().With({.machines = request.change.machines, .names = request.change.names}).status());
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<FolderFiles> files, FolderFiles::Open(request.folder));
  return FolderRun(*files, request, now, out).Run();
}

}  // namespace fulmar::secure
