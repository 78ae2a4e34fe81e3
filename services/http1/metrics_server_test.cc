#include "services/http1/metrics_server.h"

#include <httplib.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <atomic>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include "absl/strings/str_cat.h"
#include "services/common/system/fd.h"

namespace fulmar::http1 {
namespace {

using common::Counter;
using common::Fd;
using common::Metrics;
using ::testing::HasSubstr;

class MetricsServerTest : public ::testing::Test {
 protected:
  MetricsServerTest() {
    auto started = MetricsServer::Start(
        "127.0.0.1:0", metrics_,
        [this] { return healthy_ ? absl::OkStatus() : absl::DataLossError("sync of the log failed"); },
        [this] { return note_.load(); });
    EXPECT_TRUE(started.ok()) << started.status();
    server_ = *std::move(started);
  }

  httplib::Result Get(const std::string& path) { return httplib::Client("127.0.0.1", server_->port()).Get(path); }

  Metrics metrics_;
  std::atomic<bool> healthy_{true};
  std::atomic<const char*> note_{""};
  std::unique_ptr<MetricsServer> server_;
};

TEST_F(MetricsServerTest, ShowsMetricsAsTheyAreNow) {
  Counter& counter = metrics_.AddCounter("fulmar_sent_total", "Sent.");
  EXPECT_THAT(Get("/metrics")->body, HasSubstr("fulmar_sent_total 0\n"));

  counter.Add(3);

  const httplib::Result result = Get("/metrics");
  EXPECT_EQ(result->status, 200);
  EXPECT_THAT(result->get_header_value("Content-Type"), HasSubstr("text/plain; version=0.0.4"));
  EXPECT_THAT(result->body, HasSubstr("fulmar_sent_total 3\n"));
}

TEST_F(MetricsServerTest, HealthIs503WithTheReasonWhenItIsNot) {
  EXPECT_EQ(Get("/healthz")->status, 200);
  EXPECT_EQ(Get("/healthz")->body, "ok\n");

  healthy_ = false;

  EXPECT_EQ(Get("/healthz")->status, 503);
  EXPECT_EQ(Get("/healthz")->body, "sync of the log failed\n");
}

TEST_F(MetricsServerTest, ANoteStandsBehindHealthAndChangesNothing) {
  note_ = "the new acl is not in force";

  EXPECT_EQ(Get("/healthz")->status, 200);
  EXPECT_EQ(Get("/healthz")->body, "ok\nthe new acl is not in force\n");
}

TEST_F(MetricsServerTest, OtherPathsAreNotFound) { EXPECT_EQ(Get("/other")->status, 404); }

// Clients that send a byte now and then, or read nothing, were enough to keep health checks from being answered.
TEST_F(MetricsServerTest, SlowClientsHoldNobodyUp) {
  std::vector<Fd> slow;
  for (int i = 0; i < 150; ++i) {
    slow.emplace_back(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    sockaddr_in address = {};
    address.sin_family = AF_INET;
    address.sin_port = htons(static_cast<uint16_t>(server_->port()));
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    ASSERT_EQ(connect(slow.back().get(), reinterpret_cast<const sockaddr*>(&address), sizeof address), 0);
    ASSERT_EQ(send(slow.back().get(), "GET /metr", 9, MSG_NOSIGNAL), 9);
    if (i % 10 == 0) {
      EXPECT_EQ(Get("/healthz")->status, 200) << i;
    }
  }

  EXPECT_EQ(Get("/metrics")->status, 200);
}

TEST_F(MetricsServerTest, WhatIsNoRequestIsToldSo) {
  EXPECT_EQ(httplib::Client("127.0.0.1", server_->port()).Delete("/metrics")->status, 405);
  EXPECT_EQ(httplib::Client("127.0.0.1", server_->port()).Get("/metrics?name=x")->status, 200);
}

TEST_F(MetricsServerTest, APortThatIsTakenIsAnErrorWithAReason) {
  const absl::Status status = MetricsServer::Start(absl::StrCat("127.0.0.1:", server_->port()), metrics_, [] {
                                return absl::OkStatus();
                              }).status();

  EXPECT_EQ(status.code(), absl::StatusCode::kUnavailable);
  EXPECT_THAT(std::string(status.message()), HasSubstr("Address already in use"));
}

TEST_F(MetricsServerTest, AnAddressThatIsNoneIsRefused) {
  EXPECT_EQ(MetricsServer::Start("9464", metrics_, [] { return absl::OkStatus(); }).status().code(),
            absl::StatusCode::kInvalidArgument);
  EXPECT_EQ(MetricsServer::Start("host.invalid:0", metrics_, [] { return absl::OkStatus(); }).status().code(),
            absl::StatusCode::kUnavailable);
}

}  // namespace
}  // namespace fulmar::http1
