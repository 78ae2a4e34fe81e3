#include "services/console/console.h"

#include <memory>
#include <nlohmann/json.hpp>
#include <string_view>
#include <utility>
#include <vector>

#include "services/common/security/issuer_keys.h"
#include "services/common/threads/run_and_wait.h"
#include "services/console/page.h"

namespace fulmar::console {
namespace {

constexpr std::string_view kSessionPath = "/session";

http1::Response JsonResponse(const nlohmann::json& body) {
  return {.headers = {{"Content-Type", "application/json"}, {"Cache-Control", "no-store"}},
          .body = body.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n"};
}

http1::HttpServer::Options ConsoleServerOptions() {
  return {.name = "the web console",
          .error_response = http1::ErrorResponse,
          .idle_time = absl::Seconds(10),
          .max_held_bytes = 64 << 20,
          .small_bytes = 96 << 10};
}

// The issuers through which people can sign in. The endpoints are empty until the issuer has answered.
nlohmann::json SignInsOf(const security::AccessControl& access) {
  nlohmann::json all = nlohmann::json::array();
  const std::shared_ptr<const security::Acl> acl = access.acl();
  if (acl == nullptr) return all;
  for (const security::Issuer& issuer : acl->issuers()) {
    if (issuer.console_client.empty()) continue;
    const auto endpoints = access.issuer_keys().Of(issuer.name).sign_in.value_or(security::SignInEndpoints());
    all.push_back({{"name", issuer.name},
                   {"url", issuer.url},
                   {"client", issuer.console_client},
                   {"scope", issuer.console_scope},
                   {"authorizationEndpoint", endpoints.authorization},
                   {"tokenEndpoint", endpoints.token},
                   {"isRelayed", TokenRelay::Serves(issuer)}});
  }
  return all;
}

// The patterns by which the page decides which changes it offers. Null: the user manages nothing.
nlohmann::json TeamOf(const security::Rights& rights) {
  if (rights.manage.empty()) return nullptr;
  return {{"topics", rights.manage.topics},
          {"groups", rights.manage.groups},
          {"pub", rights.pub},
          {"sub", rights.sub},
          {"deny", {{"pub", rights.deny.pub}, {"sub", rights.deny.sub}, {"groups", rights.deny.groups}}}};
}

// The page fetches its tokens there.
std::vector<std::string> OriginsOfSignIns(const security::AccessControl& access) {
  std::vector<std::string> origins;
  for (const nlohmann::json& issuer : SignInsOf(access)) {
    std::string origin = security::OriginOf(issuer["tokenEndpoint"].get<std::string>());
    if (!origin.empty() && !issuer["isRelayed"].get<bool>()) origins.push_back(std::move(origin));
  }
  return origins;
}

}  // namespace

Console::Console(Options options, Env env)
    : options_(std::move(options)),
      env_(env),
      admission_({"console.allow_plaintext", options_.allow_plaintext}, {loop_, env.access, env.clock}),
      bridge_(options_.read_only, {loop_, env.dispatcher, env.access.audit_trail()}),
      server_(loop_, ConsoleServerOptions(), [this](const http1::ExchangePtr& exchange) { OnRequest(exchange); }) {}

Console::~Console() {
  env_.listener.Stop();
  loop_.Stop();
}

void Console::Start() {
  loop_.Start();
  env_.listener.Start([this](std::unique_ptr<common::Socket> socket, std::shared_ptr<void> counted) {
    server_.Add(std::move(socket), std::move(counted));
  });
}

void Console::Stop() {
  env_.listener.Stop();
  common::RunAndWait(loop_, [this] { bridge_.Stop(); });
}

void Console::OnRequest(const http1::ExchangePtr& exchange) {
  const http1::RequestHead& head = exchange->head();
  const bool is_call = head.method == "POST" || (head.method == "GET" && Bridge::TakesGet(head.path));
  const bool is_page = !is_call && (head.method == "GET" || head.method == "HEAD");
  // The page's files hold no secret. Behind an unknown proxy they must load, so that the page can say what to set.
  const absl::Status ours = is_page ? options_.guards.CheckHost(head) : options_.guards.Check(head);
  if (!ours.ok()) return exchange->Answer(http1::ErrorResponse(ours));
  if (is_page) return exchange->Answer(ServePage(head, OriginsOfSignIns(env_.access), env_.random));
  if (head.method == "POST" && head.path == TokenRelay::kPath) {
    const absl::Status is_private = admission_.CheckPrivate(options_.guards.SenderOf(head));
    return is_private.ok() ? token_relay_.Serve(exchange) : exchange->Refuse(is_private);
  }
  if (is_call) return OnCall(exchange, options_.guards.SenderOf(head));
  http1::Response refusal =
      http1::ErrorResponse(absl::UnimplementedError("pages take GET, and methods of the API take POST"), 405);
  refusal.headers.emplace_back("Allow", "GET, HEAD, POST");
  exchange->Answer(std::move(refusal));
}

void Console::OnCall(const http1::ExchangePtr& exchange, const http1::Sender& sender) {
  const bool is_session = exchange->head().path == kSessionPath;
  // The page asks this before it shows the login form, which is no failed login.
  if (is_session && admission_.LacksLogin(exchange->head())) {
    return exchange->Answer(JsonResponse({{"hasUsers", true},
                                          {"needsTls", !admission_.CheckPrivate(sender).ok()},
                                          {"issuers", SignInsOf(env_.access)}}));
  }
  admission_.Admit(exchange, sender, [this, exchange, is_session](const http1::Visitor& visitor) {
    if (is_session) return exchange->Answer(SessionOf(exchange->head(), visitor));
    bridge_.Serve(exchange, visitor);
  });
}

http1::Response Console::SessionOf(const http1::RequestHead& head, const http1::Visitor& visitor) {
  const security::Caller& caller = visitor.caller;
  const security::Rights rights =
      caller.is_limited() ? *caller.rights() : security::Rights{.pub = {"*"}, .admin = true};
  const std::string token = admission_.logins().TokenFor(head.Header("authorization"));
  const bool signs_in = caller.token() != nullptr && !head.Parameter("login").empty();
  if (!token.empty() || signs_in) env_.access.audit_trail().LogAndKeep({caller.name(), visitor.address, "Login", ""});
  return JsonResponse({{"hasUsers", caller.is_limited()},
                       {"needsTls", !admission_.CheckPrivate(options_.guards.SenderOf(head)).ok()},
                       {"issuers", SignInsOf(env_.access)},
                       {"user", caller.is_limited() ? caller.user()->access_key : ""},
                       {"token", token},
                       {"mayView", rights.view || rights.admin},
                       {"mayAdminister", rights.admin},
                       {"team", TeamOf(rights)},
                       {"maySend", !rights.pub.empty()},
                       {"readOnly", options_.read_only},
                       {"version", options_.version}});
}

}  // namespace fulmar::console
