#include "services/fulmar/secure/plan.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/status.h"
#include "services/common/net/host_name.h"
#include "services/common/net/loopback.h"
#include "services/common/options/yaml_text.h"
#include "services/common/security/x509.h"
#include "services/fulmar/config/replicas.h"

namespace fulmar::secure {
namespace {

constexpr int kUsualPort = 8081;

absl::StatusOr<common::HostPort> AddressOf(const std::string& machine) {
  common::HostPort address{.host = machine, .port = kUsualPort};
  if (machine.contains(':') && !security::x509::IsAddress(machine)) {
    FULMAR_ASSIGN_OR_RETURN(address, common::ParseHostPort(machine));
  }
  FULMAR_ASSIGN_OR_RETURN(address.host, security::x509::CanonicalName(address.host));
  if (address.port != 0 && address.host != "0.0.0.0" && address.host != "::" && !address.host.starts_with('*'))
    return address;
  return absl::InvalidArgumentError(absl::StrCat("'", machine, "' is no address at which others can reach a machine"));
}

auto FindHost(const std::vector<Machine>& machines, const std::string& host) {
  return std::ranges::find(machines, host, [](const Machine& one) { return one.address.host; });
}

absl::Status AddMachine(const std::string& text, std::vector<Machine>& machines) {
  FULMAR_ASSIGN_OR_RETURN(const common::HostPort address, AddressOf(text));
  if (const auto known = FindHost(machines, address.host); known != machines.end()) {
    if (known->address == address || text == address.host) return absl::OkStatus();
    return absl::InvalidArgumentError(
        absl::StrCat(text, " has the host of ", common::FormatHostPort(known->address),
                     "; to try peers on one machine, use 127.0.0.2, 127.0.0.3 and so on"));
  }
  if (!machines.empty() && common::IsLoopbackHost(machines[0].address.host) != common::IsLoopbackHost(address.host)) {
    return absl::InvalidArgumentError(absl::StrCat(text, " and ", machines[0].address.host,
                                                   " cannot be peers, because only one of them is on loopback"));
  }
  machines.push_back({.id = machines.empty() ? 1 : machines.back().id + 1, .address = address});
  return absl::OkStatus();
}

absl::Status AddName(const std::string& text, std::vector<std::string>& names) {
  FULMAR_ASSIGN_OR_RETURN(const std::string name, security::x509::CanonicalName(text));
  if (!std::ranges::contains(names, name)) names.push_back(name);
  return absl::OkStatus();
}

absl::Status RemoveReplaced(const std::string& text, const Plan& before, Plan& after) {
  const auto refusal = [&text](std::string_view why) {
    return absl::InvalidArgumentError(absl::StrCat("--replace ", text, ": ", why));
  };
  FULMAR_ASSIGN_OR_RETURN(const common::HostPort address, AddressOf(text));
  const auto old = FindHost(before.machines, address.host);
  if (old == before.machines.end()) return refusal("the folder has no such machine, or it is replaced already");
  if (after.Without(before).size() != 1) return refusal("name exactly one new machine");
  if (before.machines.size() == 1) return refusal("a single server has no peer from which the new one could copy");
  std::erase(after.machines, *old);
  return absl::OkStatus();
}

// Whoever adds machines names either only those, or all. A list that lacks just some is meant to correct the last one.
absl::Status CheckIsNoCorrection(const PlanChange& change, const Plan& before) {
  std::vector<Machine> left_out = before.machines;
  for (const std::string& text : change.machines) {
    FULMAR_ASSIGN_OR_RETURN(const common::HostPort address, AddressOf(text));
    if (const auto named = FindHost(left_out, address.host); named != left_out.end()) left_out.erase(named);
  }
  if (left_out.empty() || left_out == before.machines) return absl::OkStatus();
  const std::string& host = left_out.front().address.host;
  return absl::InvalidArgumentError(absl::StrCat("the folder also has the machine ", host,
                                                 ". To put the new one in its place, add --replace ", host,
                                                 "; to keep it, name only the new machines"));
}

std::string QuotedList(const std::vector<std::string>& entries) {
  return entries.empty() ? "[]" : absl::StrCat("[\"", absl::StrJoin(entries, "\", \""), "\"]");
}

}  // namespace

absl::StatusOr<Plan> Plan::Parse(const std::string& text, std::string_view place) {
  FULMAR_ASSIGN_OR_RETURN(const YAML::Node root, common::ParseYaml(text, place));
  FULMAR_RETURN_IF_ERROR(common::CheckYamlMap(place, root, "{machines: [1@HOST:PORT], names: []}"));
  Plan plan;
  for (const auto& entry : root) {
    const std::string key = entry.first.Scalar();
    if (key == "days" && absl::SimpleAtoi(entry.second.Scalar(), &plan.days) && plan.days > 0) continue;
    if ((key != "machines" && key != "names") || !entry.second.IsSequence())
      return common::YamlError(place, entry.first, "only the lists `machines` and `names`, and `days`, belong here");
    const auto add = [&](const std::string& item) -> absl::Status {
      if (key == "names") return AddName(item, plan.names);
      FULMAR_ASSIGN_OR_RETURN(const Replica peer, ParseReplica(item));
      FULMAR_ASSIGN_OR_RETURN(const common::HostPort address, AddressOf(peer.endpoint));
      plan.machines.push_back({.id = peer.id, .address = address});
      return absl::OkStatus();
    };
    for (const YAML::Node& item : entry.second)
      if (const absl::Status added = add(item.Scalar()); !added.ok())
        return common::YamlError(place, item, added.message());
  }
  std::ranges::sort(plan.machines, {}, &Machine::id);
  return plan;
}

absl::StatusOr<Plan> Plan::With(const PlanChange& change) const {
  Plan plan = *this;
  plan.days = change.days.value_or(days);
  for (const std::string& name : change.names) FULMAR_RETURN_IF_ERROR(AddName(name, plan.names));
  for (const std::string& machine : change.machines) FULMAR_RETURN_IF_ERROR(AddMachine(machine, plan.machines));
  if (plan.machines.empty()) FULMAR_RETURN_IF_ERROR(AddMachine(OwnHost(), plan.machines));
  if (!change.replaced.empty()) FULMAR_RETURN_IF_ERROR(RemoveReplaced(change.replaced, *this, plan));
  if (change.replaced.empty() && plan.machines != machines) FULMAR_RETURN_IF_ERROR(CheckIsNoCorrection(change, *this));
  return plan;
}

std::string Plan::Text() const {
  return absl::StrCat("# What `fulmar secure` remembers between its runs.\nmachines: ", Peers(),
                      "\nnames: ", QuotedList(names), "\ndays: ", days, "\n");
}

std::string Plan::Peers() const {
  std::vector<std::string> peers;
  for (const Machine& one : machines) peers.push_back(absl::StrCat(one.id, "@", common::FormatHostPort(one.address)));
  return QuotedList(peers);
}

std::vector<Machine> Plan::Without(const Plan& other) const {
  std::vector<Machine> rest = machines;
  std::erase_if(rest, [&other](const Machine& one) { return std::ranges::contains(other.machines, one); });
  return rest;
}

std::string OwnHost() { return absl::AsciiStrToLower(common::HostName()); }

}  // namespace fulmar::secure
