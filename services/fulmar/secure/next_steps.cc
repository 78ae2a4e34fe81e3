#include "services/fulmar/secure/next_steps.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "services/common/encoding/shell_word.h"
#include "services/common/net/loopback.h"
#include "services/fulmar/secure/settings.h"
#include "services/fulmar/secure/users.h"

namespace fulmar::secure {
namespace {

std::string Step(std::string_view words, const std::vector<std::string>& lines) {
  return absl::StrCat("\n", words, "\n\n    ", absl::StrJoin(lines, "\n    "), "\n");
}

// Writes commands that do the same for some machines, in a loop if there are several.
class Commands {
 public:
  Commands(const std::string& folder, const std::vector<Machine>& machines) : folder_(common::ShellWord(folder)) {
    for (const Machine& machine : machines) hosts_.push_back(machine.address.host);
    host_ = hosts_.size() == 1 ? hosts_[0] : "$m";
  }

  // Servers on loopback are for trying, and run from the operator's folder.
  bool RunInPlace() const { return common::IsLoopbackHost(hosts_[0]); }

  std::string StartInPlace() const {
    const std::string server =
        absl::StrCat("fulmar standalone --config ", File("fulmar.yaml"), " --data ", folder_, "/data/", host_, " &");
    return hosts_.size() == 1 ? server : Loop(server);
  }

  std::string Copy(const std::set<std::string>& names) const {
    const std::string files =
        absl::StrJoin(names, " ", [this](std::string* out, const std::string& name) { out->append(File(name)); });
    if (IsHere()) return absl::StrCat("sudo install -g fulmar -m 640 ", files, " /etc/fulmar/");
    const bool needs_brackets = std::ranges::any_of(hosts_, [](const std::string& host) { return host.contains(':'); });
    const std::string target = needs_brackets ? absl::StrCat("\"[", host_, "]\"") : host_;
    return ForEach(absl::StrCat("scp -p ", files, " root@", target, ":/etc/fulmar/"));
  }

  std::string StartService() const {
    constexpr char kStart[] = "systemctl enable fulmar && systemctl restart fulmar";
    if (IsHere()) return absl::StrCat("sudo sh -c '", kStart, "'");
    return ForEach(absl::StrCat("ssh root@", host_, " 'chgrp fulmar /etc/fulmar/* && ", kStart, "'"));
  }

 private:
  bool IsHere() const { return host_ == OwnHost(); }
  std::string File(const std::string& name) const { return absl::StrCat(folder_, "/machines/", host_, "/", name); }
  std::string ForEach(const std::string& command) const { return hosts_.size() == 1 ? command : Loop(command + ";"); }
  std::string Loop(const std::string& body) const {
    return absl::StrCat("for m in ", absl::StrJoin(hosts_, " "), "; do ", body, " done");
  }

  const std::string folder_;
  std::vector<std::string> hosts_;
  std::string host_;  // as a command names it
};

std::string UpdateStep(const Commands& commands, const std::set<std::string>& files) {
  constexpr char kTaken[] = "Running servers take the new files within five seconds.";
  if (commands.RunInPlace()) return absl::StrCat("\n", kTaken, "\n");
  return Step(absl::StrCat("Copy what has changed. ", kTaken), {commands.Copy(files)});
}

std::string FirstPeerStep(const Machine& first, const Plan& plan) {
  return Step(absl::StrCat("Restart the server of ", first.address.host, " with these lines in its fulmar.yaml:"),
              absl::StrSplit(PeerSettingsOf(first, plan), '\n', absl::SkipEmpty()));
}

std::string StartStep(const Commands& commands) {
  if (commands.RunInPlace()) return Step("Start each new server:", {commands.StartInPlace()});
  return Step(
      "Install and start each new server. This needs the Debian package, and replaces the files in /etc/fulmar.\n"
      "For the image, or with another supervisor, see docs/deploy.md.",
      {commands.Copy({"*"}), commands.StartService()});
}

std::string UseProfiles(const std::string& folder) {
  return absl::StrCat("export FULMAR_PROFILES=", folder.starts_with('/') ? "" : "$PWD/", common::ShellWord(folder),
                      "/profiles.yaml");
}

std::string FirstUseStep(const std::string& folder) {
  return Step("A few seconds later, send a message:",
              {UseProfiles(folder), "fulmarctl send hello \"two pairs of boots\""}) +
         absl::StrCat("\nApplications need ", folder, "/ca.crt, the access key ", kApplication, " and the secret in ",
                      folder, "/", kApplication, ".secret.\nKeep ", folder,
                      " private and backed up. You need it to add machines and to renew certificates.\n");
}

std::string JoinStep(const std::string& folder, const Machine& added, const std::vector<Machine>& replaced) {
  const std::string note = "\nA new machine has none of the settings that you have added to the others' fulmar.yaml.\n";
  if (replaced.empty())
    return note + Step("Repeat this until it shows no learner:", {UseProfiles(folder), "fulmarctl cluster status"});
  return note +
         Step("As soon as `fulmarctl cluster status` lists the new machine, let it take the place of the old one:",
              {UseProfiles(folder),
               absl::StrCat("fulmarctl node replace ", replaced[0].address.host, " ", added.address.host)});
}

// A step that is repeated changes nothing in the folder, but the machines may still lack its files.
std::string ChangeOfAuthority(const std::string& folder, const Outcome& outcome) {
  const AuthorityStep step = outcome.authority;
  std::set<std::string> files = outcome.changed_files;
  files.insert("ca.crt");
  if (step != AuthorityStep::kAdd) files.insert({"tls.crt", "tls.key"});
  const std::string copy = UpdateStep(Commands(folder, outcome.after.machines), files);
  const std::string next = absl::StrCat("fulmar secure ", common::ShellWord(folder), " --authority ");
  if (step == AuthorityStep::kAdd) {
    return absl::StrCat(
        "Both authorities are trusted.\n", copy,
        Step(absl::StrCat("Give ", folder, "/ca.crt to every client. When all have it, go on:"), {next + "switch"}));
  }
  if (step == AuthorityStep::kSwitch)
    return absl::StrCat("The new authority signs.\n", copy,
                        Step("When all servers have them, go on:", {next + "drop"}));
  return absl::StrCat("The old authority is no longer trusted.\n", copy, "\nGive ", folder,
                      "/ca.crt to every client, so that they no longer trust it either.\n");
}

}  // namespace

std::string NextSteps(const std::string& folder, const Outcome& outcome) {
  const auto& [before, after, changed_files, authority] = outcome;
  if (authority != AuthorityStep::kNone) return ChangeOfAuthority(folder, outcome);
  const std::vector<Machine> added = after.Without(before), staying = after.Without({.machines = added});
  std::string text;
  if (!changed_files.empty()) text += UpdateStep(Commands(folder, staying), changed_files);
  if (added.empty()) return text.empty() ? "No machine needs new files.\n" : text;

  if (after.machines.size() == 2) text += "Warning: two peers stop when one of them fails. Three go on.\n";
  if (before.machines.size() == 1) text += FirstPeerStep(before.machines[0], after);
  text += StartStep(Commands(folder, added));
  return text + (before.machines.empty() ? FirstUseStep(folder) : JoinStep(folder, added[0], before.Without(after)));
}

}  // namespace fulmar::secure
