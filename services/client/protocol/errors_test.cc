#include <gmock/gmock.h>
#include <grpcpp/support/status.h>
#include <gtest/gtest.h>

#include "services/client/protocol/dialer.h"
#include "services/client/protocol/v2_calls.h"

namespace fulmar::client::internal {
namespace {

TEST(ErrorsTest, ARefusalHasItsCodeOnceAndAlwaysAReason) {
  pb::Status stale;
  stale.set_code(pb::INVALID_RECEIPT_HANDLE);
  stale.set_message("INVALID_RECEIPT_HANDLE: late");

  EXPECT_EQ(StatusOf(stale, "a:1").message(), "INVALID_RECEIPT_HANDLE: late (from a:1)");
  EXPECT_THAT(Dialer::Create({})->Explain({grpc::StatusCode::UNIMPLEMENTED, ""}, "a:1", Duration(1)).message(),
              ::testing::HasSubstr("registry"));
}

}  // namespace
}  // namespace fulmar::client::internal
