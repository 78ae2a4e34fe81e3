#include "services/common/security/access_control.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/sim_clock.h"

namespace fulmar::security {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;

constexpr int kUnauthorized = 40100;
constexpr char kSecret[] = "a-good-secret";
constexpr char kNow[] = "20260101T000030Z";

class AccessControlTest : public ::testing::Test {
 protected:
  void Use(const std::string& yaml) {
    const absl::StatusOr<std::shared_ptr<const Acl>> acl = Acl::Parse(yaml, "acl.yaml");
    ASSERT_TRUE(acl.ok()) << acl.status();
    control_.Use(*acl);
  }
  Caller Signed(std::string_view access_key, std::string_view secret = kSecret, std::string_view address = "10.1.2.3") {
    const std::string header = AuthorizationHeader(access_key, secret, kNow);
    return control_.Admit({.authorization = header, .date_time = kNow, .address = address});
  }
  static int Code(const absl::Status& status) { return V2CodeOf(status); }

  sim::SimClock clock_;
  common::Metrics metrics_;
  AccessControl control_{clock_, metrics_, {.allows_plaintext = true}};
};

TEST_F(AccessControlTest, WithoutAnAclEverybodyMayDoEverything) {
  const Caller caller = control_.Admit({.authorization = "nonsense", .date_time = "", .address = "10.1.2.3"});

  EXPECT_TRUE(caller.CheckPub("orders").ok() && caller.CheckConsume("g", "orders").ok() && caller.CheckAdmin("DeleteTopic").ok());
  EXPECT_TRUE(Caller().CheckService("Announce").ok());
}

TEST_F(AccessControlTest, EachRightIsAskedForByItself) {
  Use("users: {app: {secret: a-good-secret, pub: [out], sub: [in], groups: [g]}, boss: {secret: a-good-secret, admin: true}}");
  const Caller app = Signed("app"), boss = Signed("boss");

  EXPECT_TRUE(app.CheckPub("out").ok() && app.CheckConsume("g", "in").ok() && app.CheckConsume("", "in").ok() && app.CheckKnown().ok());
  EXPECT_TRUE(app.CheckRoute("out").ok() && app.CheckRoute("in").ok() && app.CheckRoute("%RETRY%g").ok());
  EXPECT_EQ(Code(app.CheckRoute("%RETRY%h")), kUnauthorized);
  for (const absl::Status& refused : {app.CheckPub("in"), app.CheckConsume("g", "out"), app.CheckConsume("h", "in"), app.CheckRoute("else"),
                                      app.CheckAdmin("DeleteTopic"), app.CheckService("Announce"), boss.CheckPub("out"), boss.CheckService("Announce")})
    EXPECT_EQ(Code(refused), kUnauthorized) << refused;
  EXPECT_TRUE(boss.CheckAdmin("DeleteTopic").ok());
  EXPECT_THAT(std::string(app.CheckPub("in").message()), HasSubstr("user 'app' lacks the right 'pub' on topic 'in'"));
  EXPECT_THAT(metrics_.Render(), HasSubstr("fulmar_security_denied_total{action=\"admin\"} 1"));
}

// Unsigned, a wrong secret, an unknown key, headers that are no such thing: nothing is allowed, and the client learns no more than that.
TEST_F(AccessControlTest, WhoCannotShowWhoHeIsMayDoNothing) {
  Use("users: {app: {secret: a-good-secret, pub: [\"*\"], admin: true}}");
  const std::string good = AuthorizationHeader("app", kSecret, kNow);

  for (const Caller& caller : {control_.Admit({.authorization = "", .date_time = kNow, .address = ""}), Signed("app", "another-secret"), Signed("other"),
                               control_.Admit({.authorization = "MQv2-HMAC-SHA1 x", .date_time = kNow, .address = ""}),
                               control_.Admit({.authorization = good, .date_time = "", .address = ""}),
                               control_.Admit({.authorization = good, .date_time = "20260101T000031Z", .address = ""})}) {
    EXPECT_EQ(Code(caller.CheckPub("t")), kUnauthorized);
    EXPECT_EQ(Code(caller.CheckKnown()), kUnauthorized);
    EXPECT_EQ(Code(caller.CheckAdmin("ListTopics")), kUnauthorized);
  }
  EXPECT_TRUE(Signed("app").CheckPub("t").ok());
  EXPECT_EQ(Signed("app", "another-secret").CheckKnown(), Signed("other").CheckKnown());
  EXPECT_THAT(metrics_.Render(), AllOf(HasSubstr("fulmar_security_failures_total{reason=\"signature\"} 3"), HasSubstr("{reason=\"unknown_user\"} 2"),
                                       HasSubstr("{reason=\"no_credentials\"} 1"), HasSubstr("{reason=\"malformed\"} 2")));
}

TEST_F(AccessControlTest, TheAnonymousUserIsWhoeverShowsNoCredentials) {
  Use("{users: {app: {secret: a-good-secret}}, anonymous: {pub: [open]}}");
  const Caller nobody = control_.Admit({.authorization = "", .date_time = "", .address = ""});
  const Caller python = control_.Admit({.authorization = "MQv2-HMAC-SHA1 Credential=, SignedHeaders=x-mq-date-time, Signature=", .date_time = kNow, .address = ""});

  EXPECT_TRUE(nobody.CheckPub("open").ok() && python.CheckPub("open").ok());
  EXPECT_EQ(Code(nobody.CheckPub("closed")), kUnauthorized);
  EXPECT_EQ(Code(Signed("app", "another-secret").CheckPub("open")), kUnauthorized);  // a wrong signature is not none
  EXPECT_THAT(metrics_.Render(), HasSubstr("fulmar_security_anonymous_total 2"));
}

TEST_F(AccessControlTest, AUserIsGoodOnlyFromItsNetworks) {
  Use("users: {app: {secret: a-good-secret, pub: [t], from: [10.0.0.0/8]}}");

  EXPECT_TRUE(Signed("app", kSecret, "10.9.9.9").CheckPub("t").ok());
  EXPECT_EQ(Code(Signed("app", kSecret, "11.0.0.1").CheckPub("t")), kUnauthorized);
  EXPECT_EQ(Code(Signed("app", kSecret, "").CheckPub("t")), kUnauthorized);
}

// A telemetry stream or a waiting receive has shown its signature long ago.
TEST_F(AccessControlTest, ANewAclHoldsForCallsThatAreOpen) {
  Use("users: {app: {secret: a-good-secret, pub: [t]}}");
  const Caller open = Signed("app");

  Use("users: {app: {secret: a-good-secret, pub: [t, u]}}");
  EXPECT_TRUE(open.CheckPub("u").ok());
  Use("users: {app: {secret: a-good-secret, pub: [u]}}");
  EXPECT_EQ(Code(open.CheckPub("t")), kUnauthorized);
  Use("users: {app: {secret: a-new-secret, pub: [t]}}");
  EXPECT_EQ(Code(open.CheckPub("t")), kUnauthorized);
  EXPECT_EQ(Code(Signed("app").CheckPub("t")), kUnauthorized);
  EXPECT_TRUE(Signed("app", "a-new-secret").CheckPub("t").ok());
  Use("users: {app: {secret: a-good-secret, pub: [t], enabled: false}}");
  EXPECT_EQ(Code(Signed("app").CheckPub("t")), kUnauthorized);
  Use("{}");
  EXPECT_EQ(Code(open.CheckPub("t")), kUnauthorized);
}

TEST_F(AccessControlTest, ACallIsToldWhenItsUserHasLostRightsAndNotWhenTheyAreWrittenAnotherWay) {
  Use("users: {app: {secret: a-good-secret, pub: [orders], sub: [\"orders-*\"], groups: [g]}}");
  const Caller open = Signed("app");

  for (const char* const same : {"users: {app: {secret: a-good-secret, pub: [orders], sub: [\"orders-*\"], groups: [g], admin: true}}",
                                 "{roles: {r: {pub: [\"o*\"], sub: [\"orders*\"], groups: [\"*\"]}}, users: {app: {secret: a-good-secret, roles: [r]}}}"}) {
    Use(same);
    EXPECT_TRUE(open.CheckKept().ok()) << same;
  }
  for (const char* const less : {"users: {app: {secret: a-good-secret, pub: [orders], sub: [orders-1], groups: [g]}}", "users: {app: {secret: a-good-secret, admin: true}}",
                                 "users: {app: {secret: another-secret, pub: [\"*\"], sub: [\"*\"], groups: [\"*\"]}}", "{}"}) {
    Use(less);
    EXPECT_EQ(Code(open.CheckKept()), kUnauthorized) << less;
  }
}

// Whoever may receive as nobody could pull the messages that others are to handle.
TEST_F(AccessControlTest, WithoutAGroupSomeGroupIsNeededAllTheSame) {
  Use("users: {reader: {secret: a-good-secret, sub: [t]}, app: {secret: a-good-secret, sub: [t], groups: [g]}}");

  EXPECT_EQ(Code(Signed("reader").CheckConsume("", "t")), kUnauthorized);
  EXPECT_TRUE(Signed("app").CheckConsume("", "t").ok());
}

TEST_F(AccessControlTest, NeitherALongNameNorASecretInThePlaceOfAKeyIsLogged) {
  const common::LogCapture log;
  Use("users: {app: {secret: a-good-secret, pub: [t]}}");

  const absl::Status refused = Signed("app").CheckPub(std::string(1 << 20, 'x'));
  (void)Signed("our-own-secret-of-the-shop", "app");  // a client that has confused the two

  EXPECT_LT(refused.message().size(), 1000U);
  EXPECT_LT(log.Text().size(), 2000U);
  EXPECT_THAT(log.Text(), AllOf(HasSubstr("(1048576 bytes)"), HasSubstr("our-... (26 characters)"), Not(HasSubstr("our-own"))));
}

TEST_F(AccessControlTest, TheProcessesOfAClusterKnowEachOtherByTheUserWithTheRightService) {
  EXPECT_TRUE(control_.SignOwnCall().authorization.empty());
  Use("users: {app: {secret: a-good-secret}, fulmar: {secret: our-own-secret, service: true}}");
  const AccessControl::OwnProof own = control_.SignOwnCall();

  const Caller other = control_.Admit({.authorization = own.authorization, .date_time = own.date_time, .address = "10.1.2.3"});

  EXPECT_TRUE(other.CheckService("Announce").ok() && other.CheckAdmin("DescribeTopic").ok() && other.CheckConsume("g", "t").ok());
}

TEST_F(AccessControlTest, ASignatureFromAnotherMachineNeedsTls) {
  AccessControl strict(clock_, metrics_);
  strict.Use(*Acl::Parse("{users: {app: {secret: a-good-secret, pub: [t]}}, anonymous: {pub: [t]}}", "acl.yaml"));
  const auto pub = [&](std::string_view secret, std::string_view address, bool is_private) {
    const std::string header = AuthorizationHeader("app", secret, kNow);
    return strict.Admit({.authorization = header, .date_time = kNow, .address = address, .is_private = is_private}).CheckPub("t");
  };

  EXPECT_THAT(std::string(pub(kSecret, "10.1.2.3", false).message()), AllOf(HasSubstr("need TLS"), HasSubstr("security.allow_plaintext")));
  EXPECT_EQ(pub("another-secret", "10.1.2.3", false), pub(kSecret, "10.1.2.3", false));
  EXPECT_TRUE(pub(kSecret, "10.1.2.3", true).ok());
  for (const char* const address : {"127.0.0.6", "::1", "::ffff:127.0.0.1"}) EXPECT_TRUE(pub(kSecret, address, false).ok()) << address;
  EXPECT_TRUE(strict.Admit({.authorization = "", .date_time = "", .address = "10.1.2.3"}).CheckPub("t").ok());
}

// Clients sign their local time as if it were UTC.
TEST_F(AccessControlTest, AClientSignsATimeOfToday) {
  Use("users: {app: {secret: a-good-secret, pub: [t]}}");
  const auto is_taken = [&](std::string_view time) {
    return control_.Admit({.authorization = AuthorizationHeader("app", kSecret, time), .date_time = time, .address = "::1"}).CheckPub("t").ok();
  };

  for (const char* const time : {"20260101T140000Z", "20251231T120000Z", "2026-01-01T08:00:00.123456789+08:00"}) EXPECT_TRUE(is_taken(time)) << time;
  for (const char* const time : {"20190101T000000Z", "20260102T010000Z", "yesterday", "infinite-future"}) EXPECT_FALSE(is_taken(time)) << time;
}

// Whoever has seen one on its way could otherwise use it for ever.
TEST_F(AccessControlTest, ASignatureIsGoodForADay) {
  Use("users: {app: {secret: a-good-secret, pub: [t]}, fulmar: {secret: our-own-secret, service: true}}");
  const AccessControl::OwnProof own = control_.SignOwnCall();
  const auto code = [&] { return Code(control_.Admit({.authorization = own.authorization, .date_time = own.date_time, .address = "10.1.2.3"}).CheckKnown()); };

  clock_.Advance(absl::Hours(23));
  EXPECT_EQ(code(), Code(absl::OkStatus()));
  clock_.Advance(absl::Hours(2));
  EXPECT_EQ(code(), kUnauthorized);
  EXPECT_EQ(Code(Signed("app").CheckPub("t")), kUnauthorized);
}

TEST_F(AccessControlTest, TheUserOfTheClusterIsNobodyWithoutItsCertificate) {
  Use("{users: {app: {secret: a-good-secret, pub: [t]}, fulmar: {secret: our-own-secret, service: true}}}");
  const AccessControl::OwnProof own = control_.SignOwnCall();
  const std::string app = AuthorizationHeader("app", kSecret, kNow);

  const Caller thief = control_.Admit(
      {.authorization = own.authorization, .date_time = own.date_time, .address = "10.1.2.3", .passed_for = "10.1.2.3/app", .may_be_service = false});

  EXPECT_EQ(Code(thief.CheckPub("t")), kUnauthorized);
  EXPECT_EQ(Code(thief.CheckService("Announce")), kUnauthorized);
  EXPECT_TRUE(control_.Admit({.authorization = app, .date_time = kNow, .address = "10.1.2.3", .may_be_service = false}).CheckPub("t").ok());
}

TEST_F(AccessControlTest, AProcessOfTheClusterAsksInTheNameOfTheUserWhoseCallItPassesOn) {
  Use("{users: {app: {secret: a-good-secret, pub: [t], from: [10.0.0.0/8]}, fulmar: {secret: our-own-secret, service: true}}, anonymous: {pub: [open]}}");
  const AccessControl::OwnProof own = control_.SignOwnCall();
  const auto passed = [&](const Caller& caller) {
    const std::string name = caller.ToPassOn();
    return control_.Admit({.authorization = own.authorization, .date_time = own.date_time, .address = "192.168.0.1", .passed_for = name});
  };

  const Caller app = passed(Signed("app")), nobody = passed(control_.Admit({.authorization = "", .date_time = "", .address = "::1"}));
  EXPECT_TRUE(app.CheckPub("t").ok() && nobody.CheckPub("open").ok());
  EXPECT_EQ(Code(app.CheckPub("u")), kUnauthorized);
  EXPECT_EQ(Code(app.CheckService("Announce")), kUnauthorized);
  EXPECT_EQ(Code(nobody.CheckPub("t")), kUnauthorized);
  EXPECT_EQ(app.address(), "10.1.2.3");

  // Others cannot.
  const std::string header = AuthorizationHeader("app", kSecret, kNow);
  const Caller thief = control_.Admit({.authorization = header, .date_time = kNow, .address = "10.1.2.3", .passed_for = "10.1.2.3/fulmar"});
  EXPECT_EQ(thief.name(), "app");
  EXPECT_EQ(Code(thief.CheckService("Announce")), kUnauthorized);
}

TEST_F(AccessControlTest, ManyFailuresAreAnsweredLateAndNobodyElseIs) {
  Use("users: {app: {secret: a-good-secret, pub: [t]}}");
  int late = 0;

  for (int i = 0; i < 100; ++i) late += Signed("app", "another-secret").penalty() > absl::ZeroDuration();

  EXPECT_EQ(late, 100 - AccessOptions().guesses_per_second);
  EXPECT_EQ(Signed("app").penalty(), absl::ZeroDuration());
  EXPECT_TRUE(Signed("app").CheckPub("t").ok());
  clock_.Advance(absl::Seconds(1));
  for (int i = 0; i < AccessOptions().guesses_per_second; ++i) EXPECT_EQ(Signed("app", "another-secret").penalty(), absl::ZeroDuration());
  EXPECT_GT(Signed("app", "another-secret").penalty(), absl::ZeroDuration());
}

TEST_F(AccessControlTest, TheAuditLogNamesUserPlaceAndObjectWhateverTheLevelIsAndNoSecret) {
  const common::LogCapture log;
  const common::LogLevel before = common::GetLogLevel();
  common::SetLogLevel(common::LogLevel::kError);
  Use("users: {app: {secret: a-good-secret, pub: [t]}}");

  (void)Signed("app").CheckPub("other");
  (void)Signed("app", "another-secret");
  common::SetLogLevel(before);

  EXPECT_THAT(log.Text(), AllOf(HasSubstr("\"access_denied\""), HasSubstr("\"user\":\"app\""), HasSubstr("10.1.2.3"), HasSubstr("topic 'other'"),
                                HasSubstr("\"authentication_failed\""), Not(HasSubstr("secret"))));
}

}  // namespace
}  // namespace fulmar::security
