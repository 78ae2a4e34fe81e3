// Goes the way that a client goes, a step at a time: the endpoint, the route of a topic, each broker that the route names. Changes nothing.

#include <algorithm>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "grpc/grpc_security_constants.h"
#include "grpc/health/v1/health.grpc.pb.h"
#include "services/broker/api/duplicate_id.h"
#include "services/common/grpc/tls_certificate.h"
#include "services/common/net/host_port.h"
#include "services/common/system/system_clock.h"
#include "services/mirror/caller.h"
#include "services/mirror/loose_json.h"
#include "services/v2/doctor_id.h"
#include "tools/fulmarctl/cluster_report.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/dedup_warning.h"
#include "tools/fulmarctl/readers.h"
#include "tools/fulmarctl/insight_commands.h"
#include "tools/fulmarctl/messaging.h"
#include "tools/fulmarctl/output.h"
#include "tools/fulmarctl/production_checks.h"

namespace fulmar::ctl {
namespace {

using grpc::health::v1::HealthCheckResponse;
using nlohmann::ordered_json;

using doctor::Finding;
using doctor::Verdict;

constexpr char kRenew[] = "replace its file; no restart is needed (docs/security.md)";
constexpr char kCrowded[] = "the server runs, but admits no more clients: look for clients that open connections and never close them, raise its limit, or add registries";

class Findings {
 public:
  explicit Findings(bool json) : json_(json) {}
  // People read while the next step waits for its answer.
  void Add(Finding finding) {
    // The status and a server's greeting may both tell of its certificate.
    if (std::ranges::count(all_, finding.what, &Finding::what) > 0) return;
    if (!json_) {
      std::cout << Word(finding.verdict) << "  " << finding.what << "\n";
      if (!finding.advice.empty()) std::cout << "         " << finding.advice << "\n";
      std::cout << std::flush;
    }
    all_.push_back(std::move(finding));
  }
  absl::Status End(std::string_view who = "a client") const {
    const auto bad = std::count_if(all_.begin(), all_.end(), [](const Finding& finding) { return finding.verdict == Verdict::kBad; });
    if (json_) {
      ordered_json out = {{"healthy", bad == 0}, {"findings", ordered_json::array()}};
      for (const Finding& finding : all_) {
        const char* const verdict = finding.verdict == Verdict::kGood ? "ok" : finding.verdict == Verdict::kBad ? "problem" : "warning";
        out["findings"].push_back({{"verdict", verdict}, {"what", finding.what}, {"advice", finding.advice}});
      }
      std::cout << out.dump() << "\n";
    }
    return bad == 0 ? absl::OkStatus() : absl::UnknownError(absl::StrCat(who, " would have ", bad, bad == 1 ? " problem" : " problems"));
  }

 private:
  static const char* Word(Verdict verdict) { return verdict == Verdict::kGood ? "ok     " : verdict == Verdict::kBad ? "PROBLEM" : "warning"; }
  const bool json_;
  std::vector<Finding> all_;
};

// What a server says of itself, and shows.
struct Greeting {
  grpc::Status status;
  bool serves = false;
  absl::Time certificate_ends = absl::InfiniteFuture();
  bool certificate_lacks_host = false;
};

Greeting Greet(Session& session, const std::string& address) {
  const std::unique_ptr<grpc::ClientContext> call = session.NewContext();
  HealthCheckResponse response;
  Greeting greeting{grpc::health::v1::Health::NewStub(session.channel(address))->Check(call.get(), {}, &response)};
  greeting.serves = response.status() == HealthCheckResponse::SERVING;
  if (!greeting.status.ok() || !session.options().tls) return greeting;
  const absl::StatusOr<common::HostPort> called = common::ParseHostPort(address);
  for (const grpc::string_ref& pem : call->auth_context()->FindPropertyValues(GRPC_X509_PEM_CERT_PROPERTY_NAME)) {
    const common::TlsIdentity shown{.certificate_chain = {pem.data(), pem.size()}};
    greeting.certificate_ends = common::CertificateExpiry(shown);
    greeting.certificate_lacks_host = called.ok() && !common::HasName(shown, called->host);
  }
  return greeting;
}

// Finds somebody who expects TLS, or does not, or whose certificate is not trusted.
Greeting GreetOtherwise(const Session& session, const std::string& address) {
  SessionOptions options = session.options();
  options.skip_verify = true;
  if (session.options().skip_verify || !options.tls) options.tls = !options.tls;
  Session other(options);
  return Greet(other, address);
}

bool WasHungUpOn(const grpc::Status& status) {
  const auto is_said = [&status](const char* words) { return absl::StrContains(status.error_message(), words); };
  return is_said("Socket closed") || is_said("Connection reset") || is_said("Broken pipe") || is_said("Handshake read failed");
}

// Whether calls get there at all; adds what it found.
bool Reached(Session& session, const std::string& address, const std::string& who, Findings& findings) {
  const auto [status, serves, certificate_ends, certificate_lacks_host] = Greet(session, address);
  const bool tls = session.options().tls;
  if (status.ok()) {
    findings.Add({serves ? Verdict::kGood : Verdict::kBad,
                  absl::StrCat(who, " ", address, " answers (", tls ? "TLS" : "plaintext", ")", serves ? "" : ", but says that it does not serve"),
                  serves ? "" : "its log and `fulmarctl cluster status` say why"});
    if (const auto problem = admin::ProblemOfCertificate(address, certificate_ends, absl::Now())) findings.Add({Verdict::kDoubtful, problem->text, problem->remedy});
    return true;
  }
  std::string advice = "check that the server is running there, and that no firewall is in the way";
  if (absl::StrContains(status.error_message(), "DNS")) {
    advice = "this host name is unknown here; clients need one that they can resolve";
  } else if (const Greeting other = GreetOtherwise(session, address); tls && other.certificate_ends <= absl::Now()) {
    advice = absl::StrCat("the server's certificate has expired at ", TimeText(other.certificate_ends), ": ", kRenew);
  } else if (tls && other.certificate_lacks_host) {
    advice = "the server's certificate does not have this address: give the server one that has it, or call it by a name that it has";
  } else if (other.status.ok()) {
    advice = !tls ? "the server accepts only TLS: use --tls here, and switch on TLS in your clients"
             : session.options().skip_verify ? "the server accepts only plaintext: omit --tls, and switch off TLS in your clients"
                                             : "the server's certificate cannot be verified: name the authority that issued it with --ca, and in your clients too";
  } else if (WasHungUpOn(status)) {
    advice = "something listens there, but closes the connection at once. A server does that while it has far too many connections, which its /healthz says. "
             "So do a proxy without a server, and a server that wants other settings of TLS";
  }
  findings.Add({Verdict::kBad, absl::StrCat(who, " ", address, " does not answer: ", status.error_message()), advice});
  return false;
}

// A call that only a leader answers, and that changes nothing.
absl::Status AskForEnd(Session& session, const v2::MessageQueue& queue) {
  v2::QueryOffsetRequest request;
  *request.mutable_message_queue() = queue;
  request.set_query_offset_policy(v2::END);
  return ToAbsl(CallAt(session, queue, "QueryOffset", request));
}

void LookAtBroker(Session& session, const v2::MessageQueue& queue, Findings& findings) {
  const std::string address = AddressOf(queue);
  const std::string who = absl::StrCat("broker ", queue.broker().name(), " at");
  if (address != session.options().endpoint) {
    if (common::IsLoopback(address) && !common::IsLoopback(session.options().endpoint)) {
      findings.Add({Verdict::kBad, absl::StrCat("the route sends clients to ", address, ", which is each client's own machine"),
                    "set server.advertise of that broker to an address that clients can reach"});
      return;
    }
    if (!Reached(session, address, who, findings)) return;
  }
  const absl::Status served = AskForEnd(session, queue);
  if (absl::IsUnauthenticated(served)) {  // who got the route may still not be a consumer
    return findings.Add({Verdict::kDoubtful, absl::StrCat(who, " ", address, " answers, but tells only consumers of the topic whether it serves it: ", served.message())});
  }
  findings.Add({served.ok() ? Verdict::kGood : Verdict::kBad,
                served.ok() ? absl::StrCat(who, " ", address, " serves the topic") : absl::StrCat(who, " ", address, " refuses: ", served.message()),
                absl::IsUnavailable(served) ? "`fulmarctl shard list` says who leads, and who is missing" : absl::IsResourceExhausted(served) ? kCrowded : ""});
}

// Classic clients cannot say which address they have used, so their routes may name others. Only warnings: there may be no such clients.
void LookAsClassicClient(const SessionOptions& options, const admin::v1::GetClusterStatusResponse& status, const std::string& topic, Findings& findings) {
  if (options.skip_verify || !options.certificate_file.empty()) return;  // the caller always verifies, and has no certificate
  const common::SystemClock clock;
  const std::string access_key = options.token ? options.token() : options.access_key;
  mirror::Caller caller({{options.endpoint}, options.tls, options.ca_file, access_key, options.secret, options.timeout}, clock);
  const mirror::Request ask{classic::kGetRouteInfoByTopic, {{"topic", topic}}};
  const absl::StatusOr<classic::Frame> answer = caller.CallNameServer(ask);
  const absl::StatusOr<nlohmann::json> route = answer.ok() ? mirror::ParseLooseJson(answer->body.view(), "it") : answer.status();
  if (!route.ok()) return findings.Add({Verdict::kDoubtful, absl::StrCat("classic clients get no route: ", route.status().message())});
  for (const auto& [shard, address] : mirror::MastersOf(mirror::ListIn(*route, "brokerDatas"))) {
    const bool own_machine = common::IsLoopback(address) && !common::IsLoopback(options.endpoint);
    if (own_machine && std::ranges::count(status.services(), address, &admin::v1::ServiceStatus::classic_address) > 0) {
      findings.Add({Verdict::kGood, absl::StrCat("classic clients are sent to ", address, " for ", shard, ", where registry.classic_address expects a proxy on each client's own machine")});
      continue;
    }
    const bool answers = !own_machine && !absl::IsUnavailable(caller.Call(address, ask).status());
    findings.Add({answers ? Verdict::kGood : Verdict::kDoubtful,
                  absl::StrCat("classic clients are sent to ", address, " for ", shard, ", which ", answers ? "answers" : own_machine ? "is each client's own machine" : "does not answer"),
                  answers ? "" : "if you have such clients, set server.advertise of that server to an address that they can reach (behind a load balancer: registry.classic_address)"});
  }
}

absl::StatusOr<std::string> AnyTopic(Session& session) {
  const auto topics = CallAdmin(session, &admin::v1::AdminService::Stub::ListTopics, admin::v1::ListTopicsRequest());
  if (!topics.ok()) return topics.status();
  // Those that the servers made themselves, of dead letters for example, have few clients.
  const auto own = std::find_if(topics->topics().begin(), topics->topics().end(), [](const auto& topic) { return !absl::StrContains(topic.name(), '%'); });
  if (own != topics->topics().end()) return own->name();
  return topics->topics_size() == 0 ? "" : topics->topics(0).name();
}

void LookAtMembers(const admin::v1::GroupFigures& group, Findings& findings) {
  for (const std::string& difference : group.differences()) {
    findings.Add({Verdict::kDoubtful, absl::StrCat("the members of group '", group.name(), "' differ in their ", difference),
                  "unless an update is being rolled out, give all members the same subscriptions, or each kind a group of its own"});
  }
  for (const std::string& client : group.duplicate_ids()) {
    findings.Add({Verdict::kDoubtful, absl::StrCat("two processes of group '", group.name(), "' get the same messages: ", client, broker::kDuplicateIdMark),
                  "give each process an instance name of its own"});
  }
}

// A misspelt name makes a topic of its own, which nobody reads.
void LookForReaders(Session& session, Findings& findings) {
  constexpr size_t kNamed = 10;
  const auto groups = FiguresOfAllGroups(session);
  const auto topics = groups.ok() ? UnreadTopics(session) : groups.status();
  if (!topics.ok()) return findings.Add({Verdict::kDoubtful, absl::StrCat("cannot find out who reads the topics: ", topics.status().message())});
  for (const admin::v1::GroupFigures& group : *groups) LookAtMembers(group, findings);
  std::vector<std::string> unread(topics->topics.begin(), topics->topics.end());
  if (unread.empty() && topics->unknown > 0) return findings.Add({Verdict::kDoubtful, "cannot find out who reads the topics of the missing shards"});
  if (unread.empty()) return findings.Add({Verdict::kGood, "every topic has a consumer group"});
  const size_t all = unread.size();
  unread.resize(std::min(all, kNamed));
  findings.Add({Verdict::kDoubtful, absl::StrCat(all, all == 1 ? " topic has" : " topics have", " no consumer group: ", absl::StrJoin(unread, ", "), all > kNamed ? ", ..." : ""),
                "the name may be misspelled; `fulmarctl topic describe NAME` shows when the topic was created and what it contains"});
}

// `only`: a whole name, or empty for all topics. Who may not see the definitions learns nothing of them.
void LookAtDedupWindows(Session& session, const std::string& only, Findings& findings) {
  const auto topics = CallAdmin(session, &admin::v1::AdminService::Stub::ListTopics, admin::v1::ListTopicsRequest());
  if (!topics.ok()) return;
  for (const admin::v1::Topic& topic : topics->topics()) {
    const std::optional<DedupWarning> dedup = DedupWarningOf(topic);
    if (dedup && (only.empty() || topic.name() == only)) findings.Add({Verdict::kDoubtful, dedup->what, dedup->advice});
  }
}

// Returns the status. Who may not see it gets an empty one, and learns nothing of it.
admin::v1::GetClusterStatusResponse LookAtCluster(Session& session, Findings& findings) {
  const ClusterReport report = ReportOfCluster(session).value_or(ClusterReport());
  for (const admin::Problem& problem : report.problems) {
    const bool is_of_setup = problem.code == "upgrade_not_finalized" || problem.code == "rights_doubtful" || problem.code == "open_to_everybody" || problem.code == "never_backed_up" || problem.code == "certificate_expires" || problem.code.starts_with("zone_");
    if (problem.severity == admin::Severity::kNote && !is_of_setup) continue;
    const bool down = problem.severity == admin::Severity::kDown && problem.code != "no_broker";  // a new cluster has none yet
    findings.Add({down ? Verdict::kBad : Verdict::kDoubtful, problem.text, problem.remedy});
  }
  return report.status;
}

// The refusals and transactions of other clients. They need not keep this one from working.
void LookAtMessages(Session& session, Findings& findings) {
  const auto health = CallInsight(session, &InsightStub::GetHealth, admin::v1::GetHealthRequest());
  if (!health.ok()) return;
  for (const admin::v1::Finding& problem : health->problems()) {
    if (problem.of_messages() && problem.severity() != admin::v1::Finding::NOTE) findings.Add({Verdict::kDoubtful, problem.text(), problem.remedy()});
  }
}

// Operators need not be anybody's client, and only a topic's clients get its route. So this takes the leaders of the topic's shards from the administration.
void LookAsOperator(Session& session, const std::string& topic, Findings& findings) {
  admin::v1::DescribeTopicRequest request;
  request.set_name(topic);
  const auto described = CallAdmin(session, &admin::v1::AdminService::Stub::DescribeTopic, request);
  if (!described.ok()) {
    return findings.Add({Verdict::kBad, absl::StrCat("topic '", topic, "': ", described.status().message()),
                         absl::IsNotFound(described.status()) ? absl::StrCat("make it: fulmarctl topic create ", topic) : "`fulmarctl cluster status` says what is missing"});
  }
  const auto status = CallAdmin(session, &admin::v1::AdminService::Stub::GetClusterStatus, admin::v1::GetClusterStatusRequest());
  if (!status.ok()) return findings.Add({Verdict::kBad, absl::StrCat("the cluster does not say how it is: ", status.status().message())});
  for (const std::string& name : described->topic().shards()) {
    const auto shard = std::find_if(status->shards().begin(), status->shards().end(), [&](const auto& one) { return one.name() == name; });
    if (shard == status->shards().end() || !shard->serving()) {
      findings.Add({Verdict::kBad, absl::StrCat(name, ", which holds the topic, does not serve"), "`fulmarctl cluster status` says why"});
    } else if (shard->endpoint() == session.options().endpoint || Reached(session, shard->endpoint(), absl::StrCat("broker ", name, " at"), findings)) {
      findings.Add({Verdict::kGood, absl::StrCat(name, " at ", shard->endpoint(), " serves the topic")});
    }
  }
  findings.Add({Verdict::kDoubtful, absl::StrCat(session.options().token ? "the token" : absl::StrCat("'", session.options().access_key, "'"), " may not send to topic '", topic, "' or receive from it, so its route cannot be seen"),
                "to see exactly what a client meets, use that client's access key"});
}

// Servers do not count the refusals of such a client, so the examination does not change the cluster's health.
SessionOptions AsDoctor(SessionOptions options) {
  options.client_id = absl::StrCat(v2edge::kDoctorIdPrefix, absl::Hex(absl::ToUnixMicros(absl::Now())));
  return options;
}

absl::Status ExamineForProduction(const SessionOptions& options, bool json) {
  Session session(AsDoctor(options));
  Findings findings(json);
  if (Reached(session, options.endpoint, "the endpoint", findings)) {
    SessionOptions plain = session.options();
    plain.tls = plain.skip_verify = false;
    Session without_tls(std::move(plain));
    const bool takes_plaintext = Greet(without_tls, options.endpoint).status.ok();
    for (Finding& finding : doctor::CheckForProduction(session, takes_plaintext)) findings.Add(std::move(finding));
    LookAtCluster(session, findings);
  }
  return findings.End("in production, the cluster");
}

absl::Status Examine(const SessionOptions& options, std::string topic, bool json) {
  Session session(AsDoctor(options));
  Findings findings(json);
  if (!Reached(session, session.options().endpoint, "the endpoint", findings)) return findings.End();
  const admin::v1::GetClusterStatusResponse status = LookAtCluster(session, findings);
  LookAtMessages(session, findings);
  const bool chosen = !topic.empty();
  LookAtDedupWindows(session, chosen ? session.WholeName(topic) : "", findings);
  if (!chosen) {
    const absl::StatusOr<std::string> any = AnyTopic(session);
    if (!any.ok() || any->empty()) {
      findings.Add({Verdict::kDoubtful, any.ok() ? "there is no topic yet" : absl::StrCat("the topics cannot be listed: ", any.status().message()),
                    "to check the route of a topic: fulmarctl doctor TOPIC"});
      return findings.End();
    }
    topic = *any;
  }
  // A listed name is whole; one that is given stands in the namespace of the session.
  v2::Resource name = session.Name(topic);
  if (!chosen) name.clear_resource_namespace();
  const absl::StatusOr<std::vector<v2::MessageQueue>> brokers = BrokersOf(session, name);
  if (absl::IsUnauthenticated(brokers.status()) || absl::IsPermissionDenied(brokers.status())) {
    LookAsOperator(session, chosen ? session.WholeName(topic) : topic, findings);
    if (!chosen) LookForReaders(session, findings);
    return findings.End();
  }
  if (!brokers.ok()) {
    findings.Add({Verdict::kBad, absl::StrCat("topic '", topic, "' has no route: ", brokers.status().message()),
                  absl::IsNotFound(brokers.status()) ? absl::StrCat("create it: fulmarctl topic create ", topic)
                  : absl::IsResourceExhausted(brokers.status()) ? kCrowded
                                                                : "`fulmarctl cluster status` says which broker is missing"});
    return findings.End();
  }
  findings.Add({Verdict::kGood, absl::StrCat("the route of topic '", topic, "' names ", brokers->size(), brokers->size() == 1 ? " broker" : " brokers")});
  for (const v2::MessageQueue& queue : *brokers) LookAtBroker(session, queue, findings);
  LookAsClassicClient(session.options(), status, chosen ? session.WholeName(topic) : topic, findings);
  if (!chosen) LookForReaders(session, findings);
  return findings.End();
}

}  // namespace

void AddDoctorCommand(CLI::App& app, Invocation& invocation) {
  auto topic = std::make_shared<std::string>();
  CLI::App* doctor = app.add_subcommand("doctor", "Find out why a client cannot connect: like a client, connect to the endpoint, ask for a route, and connect to each broker. Also list topics that nobody reads");
  CLI::Option* const named = doctor->add_option("TOPIC", *topic, "The topic to ask for; without it, any topic");
  auto production = std::make_shared<bool>();
  doctor->add_flag("--production", *production, "Instead, check replicas, TLS, users, size limits and backups, as in docs/production.md")->excludes(named);
  doctor->callback([&invocation, topic, production] {
    invocation.run = [&invocation, topic, production](Session& session) {
      return *production ? ExamineForProduction(session.options(), invocation.json) : Examine(session.options(), *topic, invocation.json);
    };
  });
}

}  // namespace fulmar::ctl
