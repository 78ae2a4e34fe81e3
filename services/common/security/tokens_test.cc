// Tokens as a call shows them to AccessControl, with an issuer that answers from memory.
#include "services/common/security/tokens.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_replace.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/common/security/access_control.h"
#include "services/common/security/token_testing.h"
#include "services/common/sim/sim_clock.h"
#include "services/common/sim/sim_executor.h"

namespace fulmar::security {
namespace {

using nlohmann::json;
using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

constexpr char kIssuerUrl[] = "https://sso.example.com/shop";
constexpr char kDiscoveryUrl[] = "https://sso.example.com/shop/.well-known/openid-configuration";
constexpr char kKeysUrl[] = "https://keys.example.com/shop";
constexpr char kFileWithIssuer[] = R"(
roles: {billing: {sub: [orders], groups: [billing]}}
users:
  app: {secret: a-good-secret, pub: [of-app]}
  fulmar: {secret: a-good-secret, service: true}
issuers:
  company:
    url: https://sso.example.com/shop
    audience: fulmar
    name_claim: preferred_username
    token_file: /token
    rules:
      - {when: {groups: [senders, "shop-*"]}, pub: [orders], quota: {messages: 5, bytes: 1MiB}}
      - {when: {realm.roles: billing, verified: "true"}, roles: [billing]}
      - {when: {kubernetes.io.namespace: ops, scope: manage}, admin: true}
)";

class TokensTest : public testing::Test {
 protected:
  TokensTest() {
    documents_[kDiscoveryUrl] = json{{"issuer", kIssuerUrl}, {"jwks_uri", kKeysUrl}}.dump();
    Publish({key_.Public()});
    const auto get = [this](const HttpsRequest& request) -> absl::StatusOr<std::string> {
      asked_.push_back(request.url + (request.token_file.empty() ? "" : " with token"));
      if (is_away_ || !documents_.contains(request.url)) return absl::UnavailableError("no answer");
      return documents_[request.url];
    };
    control_.issuer_keys().FetchBy({.timers = &executor_, .workers = &executor_, .get = get});
    Use(kFileWithIssuer);
  }

  void Use(const std::string& yaml) {
    control_.Use(Acl::Parse(yaml, "acl.yaml").value());
    scheduler_.RunFor(absl::Seconds(3));
  }
  void Publish(const std::vector<json>& keys) { documents_[kKeysUrl] = json{{"keys", keys}}.dump(); }
  int64_t In(absl::Duration time) { return absl::ToUnixSeconds(clock_.Now() + time); }
  // A null in `changes` removes that claim.
  json Claims(const json& changes = json::object()) {
    json claims = {
        {"iss", kIssuerUrl}, {"aud", "fulmar"}, {"sub", "4711"}, {"exp", In(absl::Hours(1))}, {"groups", {"senders"}}};
    claims.merge_patch(changes);
    return claims;
  }
  // As a transport does it.
  Caller Admit(AccessControl::Proof proof) {
    for (;; scheduler_.RunFor(Caller::kKeysPause)) {
      Caller caller = control_.Admit(proof);
      proof.awaits_keys_since = caller.awaits_keys_since();
      if (!proof.awaits_keys_since) return caller;
    }
  }
  Caller Bearer(const std::string& token) {
    return Admit({.authorization = "Bearer " + token, .address = "10.1.2.3", .is_private = true});
  }
  Caller With(const json& changes) { return Bearer(key_.Sign(Claims(changes))); }
  std::string Refusal(const std::string& token) { return std::string(Bearer(token).CheckKnown().message()); }

  common::LogCapture log_;
  sim::SimClock clock_;
  sim::SimScheduler scheduler_{clock_};
  common::Metrics metrics_;
  AccessControl control_{clock_, metrics_};
  sim::SimExecutor executor_{scheduler_, "fetch"};
  const SigningKey key_ = SigningKey::Elliptic("first");
  std::map<std::string, std::string> documents_;
  std::vector<std::string> asked_;
  bool is_away_ = false;
};

TEST_F(TokensTest, ACallerHasTheRightsOfAllRulesThatApplyAndNoOthers) {
  const Caller sender = With({{"groups", {"other", "shop-eu"}}, {"preferred_username", "ada"}});
  const Caller both = With({{"realm", {{"roles", {"billing"}}}}, {"verified", true}});
  const Caller unverified = With({{"realm", {{"roles", {"billing"}}}}, {"verified", false}});
  const Caller pod = With({{"kubernetes.io", {{"namespace", "ops"}}}, {"scope", "read manage"}, {"groups", nullptr}});

  EXPECT_EQ(sender.name(), "company/ada");
  EXPECT_EQ(both.name(), "company/4711");
  EXPECT_TRUE(sender.CheckPub("orders").ok() && both.CheckPub("orders").ok());
  EXPECT_TRUE(both.CheckConsume("billing", "orders").ok() && pod.CheckAdmin("DeleteTopic").ok());
  for (const absl::Status& refused : {sender.CheckPub("of-app"), sender.CheckSub("orders"), sender.CheckAdmin("m"),
                                      unverified.CheckSub("orders"), pod.CheckPub("orders"), pod.CheckService("m")})
    EXPECT_EQ(V2CodeOf(refused), 40100) << refused;
  EXPECT_EQ(sender.quota()->user, "company/ada");
  EXPECT_EQ(sender.quota()->bytes, 1u << 20);
  EXPECT_EQ(pod.quota(), nullptr);
}

TEST_F(TokensTest, ATokenCountsAsBearerAsSessionTokenAndAsAccessKey) {
  const std::string token = key_.Sign(Claims());
  const auto signed_by = [&](const std::string& access_key, const std::string& secret, const std::string& session) {
    const std::string now = absl::FormatTime(clock_.Now());
    return Admit({.authorization = AuthorizationHeader(access_key, secret, now),
                  .date_time = now,
                  .session_token = session,
                  .is_private = true});
  };

  EXPECT_EQ(Bearer(token).name(), "company/4711");
  EXPECT_EQ(signed_by("anything", "anything", token).name(), "company/4711");
  EXPECT_EQ(signed_by(token, "anything", "").name(), "company/4711");
  EXPECT_EQ(signed_by("app", "a-good-secret", token).name(), "app");
  EXPECT_FALSE(signed_by("app", "a-wrong-secret", token).CheckKnown().ok());
}

TEST_F(TokensTest, EachBadTokenIsRefusedWithItsReasonAndAppearsNowhere) {
  const std::string good = key_.Sign(Claims()), claims = Claims().dump();
  const std::string forged = JoinParts(R"({"alg":"ES256","kid":"first"})", Claims({{"sub", "boss"}}).dump(), "");
  const std::vector<std::pair<std::string, std::string>> reasons = {
      {key_.Sign(Claims({{"iss", "https://other.example.com"}})), "is from 'https://other.example.com'"},
      {key_.Sign(Claims({{"aud", {"a", "b"}}})), "is for the audience 'a', 'b'"},
      {key_.Sign(Claims({{"aud", nullptr}})), "has no claim aud"},
      {key_.Sign(Claims({{"exp", In(-absl::Seconds(31))}})), "expired at"},
      {key_.Sign(Claims({{"exp", nullptr}})), "needs the claim exp"},
      {key_.Sign(Claims({{"nbf", "soon"}})), "must be numbers"},
      {key_.Sign(Claims({{"nbf", In(absl::Minutes(5))}})), "is not valid before"},
      {key_.Sign(Claims({{"sub", nullptr}})), "names nobody"},
      {key_.Sign(Claims({{"groups", "guests"}})), "no rule applies"},
      {key_.Sign(Claims({{"large", std::string(kMaxTokenBytes, 'x')}})), "at most 16384 are allowed"},
      {key_.Sign(Claims(), {{"crit", {"b64"}}}), "needs an extension"},
      {JoinParts(R"({"alg":"none"})", claims, ""), "has no signature"},
      {JoinParts(R"({"alg":"none"})", claims, "x"), "sign"},
      {SigningKey::Shared("first", key_.Public().dump()).Sign(Claims()), "is signed with 'HS256'"},
      {SigningKey::Elliptic("first").Sign(Claims()), "signature that is not that of the issuer 'company'"},
      {SigningKey::Rsa("first").Sign(Claims()), "signature that is not that of the issuer 'company'"},
      {forged + good.substr(good.rfind('.') + 1), "signature that is not that of the issuer 'company'"},
      {SigningKey::Elliptic("second").Sign(Claims()), "a key that the issuer 'company' does not publish"},
      {"an-opaque-token-of-some-length", "is no JSON Web Token"},
  };

  for (const auto& [token, reason] : reasons) {
    scheduler_.RunFor(absl::Seconds(1));
    const std::string refusal = Refusal(token);
    EXPECT_THAT(refusal, HasSubstr(reason));
    EXPECT_THAT(refusal + log_.Text() + metrics_.Render(), Not(HasSubstr(token.substr(token.size() - 24))));
  }
  EXPECT_EQ(Refusal(good), "");
}

TEST_F(TokensTest, ATokenThatCameWithoutTlsIsRefusedAlthoughItIsKnown) {
  const std::string token = key_.Sign(Claims());
  ASSERT_EQ(Refusal(token), "");

  EXPECT_THAT(std::string(Admit({.authorization = "Bearer " + token}).CheckKnown().message()), HasSubstr("TLS"));
}

TEST_F(TokensTest, ACallerLosesEverythingWhenTheTokenEnds) {
  const Caller caller = With({{"exp", In(absl::Minutes(1))}});

  scheduler_.RunFor(absl::Seconds(85));
  EXPECT_TRUE(caller.CheckPub("orders").ok());
  scheduler_.RunFor(absl::Seconds(5));

  EXPECT_LE(caller.time_left(), absl::ZeroDuration());
  EXPECT_THAT(std::string(caller.CheckPub("orders").message()), HasSubstr("expired"));
  EXPECT_FALSE(caller.CheckKept().ok());
}

TEST_F(TokensTest, OnlyALaterTokenOfTheSameUserAtTheSameAddressRenewsACaller) {
  const Caller caller = With({{"exp", In(absl::Minutes(1))}});
  const std::string later = key_.Sign(Claims());

  EXPECT_FALSE(caller.RenewBy(With({{"sub", "another"}})));
  EXPECT_FALSE(caller.RenewBy(With({{"exp", In(absl::Seconds(30))}})));
  EXPECT_FALSE(caller.RenewBy(With({{"aud", "another"}})));
  EXPECT_FALSE(caller.RenewBy(Admit({.authorization = "Bearer " + later, .address = "10.9.9.9", .is_private = true})));
  EXPECT_TRUE(caller.RenewBy(Bearer(later)));
  scheduler_.RunFor(absl::Minutes(10));
  EXPECT_TRUE(caller.CheckKept().ok());
  EXPECT_EQ(*caller.token(), later);

  EXPECT_TRUE(caller.RenewBy(With({{"groups", nullptr}, {"realm", {{"roles", "billing"}}}, {"verified", true}})));
  EXPECT_FALSE(caller.CheckKept().ok() || caller.CheckPub("orders").ok());
}

TEST_F(TokensTest, AnotherFileAppliesToTokensThatWereCheckedBefore) {
  const std::string token = key_.Sign(Claims());
  const Caller caller = Bearer(token);

  Use(absl::StrReplaceAll(kFileWithIssuer, {{"pub: [orders]", "pub: [invoices]"}}));
  EXPECT_FALSE(caller.CheckPub("orders").ok() || caller.CheckKept().ok());
  EXPECT_TRUE(Bearer(token).CheckPub("invoices").ok());

  Use(absl::StrReplaceAll(kFileWithIssuer, {{"    rules:", "    from: [192.168.0.0/16]\n    rules:"}}));
  EXPECT_THAT(Refusal(token), HasSubstr("may not call from here"));
  Use("users: {}");
  EXPECT_THAT(Refusal(token), HasSubstr("lists no issuers"));
}

TEST_F(TokensTest, TheFirstCallWithANewKeyWaitsForItAndAKeyThatIsWithdrawnEnds) {
  const Caller old = With(json::object());
  const SigningKey next = SigningKey::Rsa("next");

  Publish({key_.Public(), next.Public()});
  EXPECT_EQ(Refusal(next.Sign(Claims())), "");
  EXPECT_TRUE(old.CheckKept().ok());

  Publish({next.Public()});
  const uint64_t version = control_.version();
  scheduler_.RunFor(IssuerKeys::kRefreshPeriod);
  EXPECT_NE(control_.version(), version);
  EXPECT_THAT(std::string(old.CheckKept().message()), HasSubstr("does not publish"));
}

TEST_F(TokensTest, KnownKeysCountWhileTheIssuerIsAwayAndThatIsSaid) {
  is_away_ = true;
  scheduler_.RunFor(absl::Hours(24));

  EXPECT_TRUE(With(json::object()).CheckKnown().ok());
  EXPECT_TRUE(absl::IsUnavailable(Bearer(SigningKey::Elliptic("next").Sign(Claims())).CheckKnown()));
  EXPECT_THAT(control_.issuer_keys().Problems(), ElementsAre(::testing::Pair("company", "no answer")));
  EXPECT_THAT(metrics_.Render(), HasSubstr("fulmar_security_issuer_away{issuer=\"company\"} 1"));

  is_away_ = false;
  scheduler_.RunFor(IssuerKeys::kRetryPeriod);
  EXPECT_THAT(control_.issuer_keys().Problems(), IsEmpty());
}

TEST_F(TokensTest, AnIssuerThatPublishesNoKeyIsAProblem) {
  documents_[kKeysUrl] = R"({"keys": []})";
  scheduler_.RunFor(IssuerKeys::kRefreshPeriod);

  EXPECT_THAT(control_.issuer_keys().Problems(), ElementsAre(::testing::Pair("company", "it publishes none")));
}

TEST_F(TokensTest, AnAnswerWithoutUsableKeysChangesNothing) {
  for (const std::string& answer :
       {json{{"keys", {SigningKey::Rsa("short", 1024).Public()}}}.dump(), std::string("{}"), std::string("<html>")}) {
    documents_[kKeysUrl] = answer;
    scheduler_.RunFor(IssuerKeys::kRefreshPeriod);

    EXPECT_TRUE(With(json::object()).CheckKnown().ok());
    EXPECT_THAT(control_.issuer_keys().Problems(), ElementsAre(::testing::Pair("company", HasSubstr(kKeysUrl))));
  }
}

TEST_F(TokensTest, AnEmptyListOfKeysWithdrawsTheLastOne) {
  const Caller caller = With(json::object());
  documents_[kKeysUrl] = R"({"keys": []})";
  scheduler_.RunFor(IssuerKeys::kRefreshPeriod);

  EXPECT_THAT(std::string(caller.CheckKept().message()), HasSubstr("does not publish"));
}

TEST_F(TokensTest, ANewKeyWithTheNameOfTheOldOneCountsWithinSeconds) {
  const SigningKey next = SigningKey::Elliptic("first");
  Publish({next.Public()});
  EXPECT_FALSE(Bearer(next.Sign(Claims())).CheckKnown().ok());
  scheduler_.RunFor(absl::Seconds(3));

  EXPECT_TRUE(Bearer(next.Sign(Claims())).CheckKnown().ok());
}

TEST_F(TokensTest, ACallerHasTheQuotaOfThePresentFile) {
  const Caller caller = With(json::object());
  Use(absl::StrReplaceAll(kFileWithIssuer, {{"1MiB", "2MiB"}}));

  EXPECT_EQ(caller.quota()->bytes, 2u << 20);
}

TEST_F(TokensTest, TokensCauseFewFetchesAndOnlyFromTheAddressesOfTheIssuer) {
  asked_.clear();
  const json elsewhere = {{"jku", "https://evil.example.com/keys"}, {"x5u", "https://evil.example.com/chain"}};
  const SigningKey unknown = SigningKey::Elliptic("unknown");

  for (int i = 0; i < 1000; ++i, scheduler_.RunFor(absl::Milliseconds(10))) {
    const json claims = Claims({{"iss", i % 2 == 0 ? kIssuerUrl : "https://evil.example.com"}});
    EXPECT_FALSE(control_.Admit({.authorization = "Bearer " + unknown.Sign(claims, elsewhere), .is_private = true})
                     .CheckKnown()
                     .ok());
  }

  EXPECT_LE(asked_.size(), 12u);
  EXPECT_THAT(asked_, Contains(kKeysUrl));
  EXPECT_THAT(asked_, testing::Each(testing::AnyOf(kKeysUrl, absl::StrCat(kDiscoveryUrl, " with token"))));
}

TEST_F(TokensTest, ADiscoveryDocumentOfAnotherIssuerOrWithoutTlsGivesNoKeys) {
  for (const json& document : {json{{"issuer", "https://other.example.com"}, {"jwks_uri", kKeysUrl}},
                               json{{"issuer", kIssuerUrl}, {"jwks_uri", "http://keys.example.com/shop"}}}) {
    documents_[kDiscoveryUrl] = document.dump();
    Use("users: {}");
    Use(kFileWithIssuer);

    EXPECT_FALSE(With(json::object()).CheckKnown().ok());
    EXPECT_THAT(control_.issuer_keys().Problems(),
                ElementsAre(::testing::Pair(::testing::_, HasSubstr(kDiscoveryUrl))));
  }
}

TEST_F(TokensTest, AShardChecksTheTokenThatARegistryPassesOn) {
  const Caller client = With(json::object());
  const AccessControl::OwnProof own = control_.SignOwnCall();
  const auto passed = [&](const std::string& authorization, std::string_view token) {
    return Admit({.authorization = authorization,
                  .date_time = own.date_time,
                  .passed_for = client.ToPassOn(),
                  .session_token = token,
                  .is_private = true});
  };

  const Caller at_shard = passed(own.authorization, *client.token());
  EXPECT_EQ(at_shard.name(), "company/4711");
  EXPECT_EQ(at_shard.address(), "10.1.2.3");
  EXPECT_FALSE(at_shard.CheckService("Announce").ok());
  EXPECT_FALSE(passed(own.authorization, "").CheckKnown().ok());
  EXPECT_EQ(passed(AuthorizationHeader("app", "a-good-secret", own.date_time), *client.token()).name(), "app");
}

TEST(IssuersInTheFileTest, WhatWouldBeUnsafeOrMeaninglessIsRefusedWithItsLine) {
  const std::vector<std::pair<std::string, std::string>> problems = {
      {"a: {url: 'http://a', audience: f}", "needs a url that begins with https://"},
      {"a: {url: 'https://a', audience: f, keys_url: 'http://a/keys'}", "keys_url must begin with https://"},
      {"a: {url: 'https://a'}", "needs an audience"},
      {"a/b: {url: 'https://a', audience: f}", "the name of an issuer"},
      {"a: {url: 'https://a', audience: f}, b: {url: 'https://a', audience: f}", "the url of another one"},
      {"a: {url: 'https://a', audience: f, rules: [{admin: true}]}", "needs claims below when"},
      {"a: {url: 'https://a', audience: f, rules: [{when: {sub: x}, service: true}]}", "unknown key"},
      {"a: {url: 'https://a', audience: f, rules: [{when: {sub: x}, roles: [own]}]}", "no token can have"},
      {"a: {url: 'https://a', audience: f, rules: [{when: {sub: x}, quota: {messages: -1}}]}", "a whole number"},
      {"a: {url: 'https://a', audience: f, rules: {when: {sub: x}}}", "rules must be a list"},
      {"a: text", "must be a map"},
  };
  for (const auto& [issuers, problem] : problems) {
    const auto acl = Acl::Parse("roles: {own: {service: true}}\nissuers: {" + issuers + "}", "acl.yaml");
    EXPECT_THAT(std::string(acl.status().message()), testing::AllOf(HasSubstr("acl.yaml:2"), HasSubstr(problem)));
  }
}

}  // namespace
}  // namespace fulmar::security
