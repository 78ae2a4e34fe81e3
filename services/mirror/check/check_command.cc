#include "services/mirror/check/check_command.h"

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <map>
#include <sstream>
#include <string_view>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "nlohmann/json.hpp"
#include "services/common/base/status.h"
#include "services/common/security/acl.h"
#include "services/common/system/system_clock.h"
#include "services/mirror/check/check.h"
#include "services/mirror/check/written_files.h"
#include "services/mirror/commands.h"
#include "services/mirror/definitions.h"

namespace fulmar::mirror {
namespace {

// The findings under the names of their sections in the output.
using Sections = std::map<std::string, std::vector<Finding>>;
constexpr std::pair<const char*, std::string_view> kSectionTitles[] = {
    {"settings", "Settled by Fulmar's configuration"},
    {"notes", "Good to know"},
    {"accepted", "Accepted"},
    {"decisions", "Left to decide"}};

// `path` may be a pipe.
absl::StatusOr<std::string> ReadGivenFile(const std::string& path) {
  const std::ifstream file(path);
  if (!file) return absl::InvalidArgumentError("cannot read " + path);
  std::ostringstream text;
  text << file.rdbuf();
  return text.str();
}

absl::StatusOr<CheckInput> InputOf(const MirrorOptions& options, const CheckOptions& how) {
  CheckInput input;
  input.topics = options.topics;
  if (!options.source_endpoints.empty() || (how.broker_confs.empty() && how.plain_acls.empty())) {
    FULMAR_ASSIGN_OR_RETURN(input.source, SourceOf(options));
  }
  for (const std::string& path : how.broker_confs) {
    FULMAR_ASSIGN_OR_RETURN(const std::string text, ReadGivenFile(path));
    FULMAR_ASSIGN_OR_RETURN(input.confs.emplace_back(), BrokerConf::Parse(text, path));
  }
  for (const std::string& path : how.plain_acls) {
    FULMAR_ASSIGN_OR_RETURN(const std::string text, ReadGivenFile(path));
    FULMAR_ASSIGN_OR_RETURN(input.acls.emplace_back(), PlainAcl::Parse(text, path));
  }
  return input;
}

Sections SectionsOf(const Findings& findings, const std::vector<std::string>& accepted) {
  Sections sections;
  for (const auto& [name, title] : kSectionTitles) sections[name] = {};
  for (const Finding& finding : findings) {
    const auto accepts = [&finding](const std::string& id) { return security::Matches(id, finding.id); };
    const char* name = finding.kind == Finding::Kind::kSetting ? "settings" : "notes";
    if (finding.kind == Finding::Kind::kDecision)
      name = std::ranges::any_of(accepted, accepts) ? "accepted" : "decisions";
    sections[name].push_back(finding);
  }
  return sections;
}

// A server may run in another folder, so the configuration names the file of users with its whole path.
std::vector<FileToWrite> FilesOf(const CheckResult& result, const std::string& folder) {
  std::vector<FileToWrite> files;
  std::string config;
  for (const Finding& finding : result.findings) {
    if (!finding.key.empty()) absl::StrAppend(&config, finding.key, ": ", InQuotes(finding.value), "\n");
  }
  if (result.users) {
    std::error_code ignored;
    const std::filesystem::path whole = std::filesystem::absolute(folder + "/users.yaml", ignored).lexically_normal();
    absl::StrAppend(&config, "security.acl: ", InQuotes(whole.string()), "\n");
    files.push_back({"users.yaml", result.users->text, /*has_secrets=*/true});
  }
  if (result.definitions) files.push_back({"definitions.yaml", *result.definitions});
  files.push_back({"fulmar.yaml", config.empty() ? "{}\n" : config});
  return files;
}

std::string AsText(const CheckResult& result, const Sections& sections, const WrittenFiles& files) {
  std::string text;
  if (!result.brokers.empty())
    text =
        absl::StrCat("brokers of RocketMQ: ", absl::StrJoin(result.brokers, ", "), "\ntopics: ", result.topics,
                     "\ngroups: ", result.groups, "\ngroups with connected clients: ", result.connected_groups, "\n");
  if (result.users) absl::StrAppend(&text, "users: ", result.users->users, "\n");
  if (!files.written.empty()) absl::StrAppend(&text, "written: ", absl::StrJoin(files.written, ", "), "\n");
  for (const auto& [name, title] : kSectionTitles) {
    if (!sections.at(name).empty()) absl::StrAppend(&text, text.empty() ? "" : "\n", title, ":\n");
    for (const Finding& finding : sections.at(name)) {
      const bool has_id = finding.kind == Finding::Kind::kDecision;
      absl::StrAppend(&text, "  ", has_id ? "[" + finding.id + "] " : "", finding.text, "\n");
    }
  }
  if (!sections.at("decisions").empty()) return text;
  return absl::StrCat(
      text, "\nNothing is left to decide.",
      files.written.empty() && files.kept.empty() ? " To get Fulmar's files, add --write FOLDER.\n" : "\n");
}

std::string AsJson(const CheckResult& result, const Sections& sections, const WrittenFiles& files) {
  nlohmann::json all = {{"brokers", result.brokers},
                        {"topics", result.topics},
                        {"groups", result.groups},
                        {"connectedGroups", result.connected_groups},
                        {"users", result.users ? result.users->users : 0},
                        {"written", files.written},
                        {"kept", files.kept}};
  for (const auto& [name, findings] : sections) {
    all[name] = nlohmann::json::array();
    for (const Finding& finding : findings) all[name].push_back({{"id", finding.id}, {"text", finding.text}});
  }
  return all.dump(2, ' ', /*ensure_ascii=*/false, nlohmann::json::error_handler_t::replace) + "\n";
}

// Nothing needs an orderly end, and a silent broker can take long.
void LetSignalsEndTheProcess() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGTERM, SIGINT}) sigaddset(&signals, signal);
  pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
}

}  // namespace

absl::Status RunCheck(const MirrorOptions& options, const CheckOptions& how, const BrokerSettings& defaults) {
  LetSignalsEndTheProcess();
  FULMAR_ASSIGN_OR_RETURN(CheckInput input, InputOf(options, how));
  input.defaults = defaults;
  const common::SystemClock clock;
  FULMAR_ASSIGN_OR_RETURN(CheckResult result, Check(input, clock));
  WrittenFiles files;
  if (!how.folder.empty()) {
    FULMAR_ASSIGN_OR_RETURN(files, WriteFiles(how.folder, FilesOf(result, how.folder)));
  }
  for (const std::string& path : files.kept)
    std::cerr << path << " has been edited, so it stays as it is, and is not checked\n";
  result.findings.merge(files.findings);
  const Sections sections = SectionsOf(result.findings, how.accepted);
  std::cout << (how.json ? AsJson(result, sections, files) : AsText(result, sections, files)) << std::flush;
  if (!std::cout) return absl::UnavailableError("cannot write to the standard output");
  const size_t left = sections.at("decisions").size();
  if (left == 0) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat(left, left == 1 ? " thing is" : " things are",
                   " left to decide; remove the cause, or add --accept with the name in brackets"));
}

}  // namespace fulmar::mirror
