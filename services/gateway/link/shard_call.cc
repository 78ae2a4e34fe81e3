#include "services/gateway/link/shard_call.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/common/grpc/addressee.h"
#include "services/gateway/link/own_call.h"
#include "services/gateway/link/remote_call.h"
#include "services/v2/call_info_convert.h"

namespace fulmar::gateway {
namespace {

// The client's headers that brokers read (v2edge::CallInfoOf). The request id is new in each call, and would push these
// out of HPACK's table.
constexpr std::string_view kPassedHeaders[] = {"x-mq-client-id",      "x-mq-language",      "x-mq-namespace",
                                               "x-mq-client-version", v2edge::kNonceHeader, v2edge::kGuestHeader};
constexpr size_t kOwnHeaders = 13;

// Rounded up. Empty beyond the eight digits that gRPC allows, which are 27 hours.
std::string GrpcTimeoutOf(absl::Duration timeout) {
  const int64_t ms = std::max<int64_t>(absl::ToInt64Milliseconds(timeout), 0);
  return ms < 99'999'999 ? absl::StrCat(ms + 1, "m") : "";
}

}  // namespace

std::shared_ptr<ShardCall> ShardCall::Start(ShardLink& link, const Head& head, Wake wake) {
  const std::string path = absl::StrCat("/", head.service, "/", head.method), timeout = GrpcTimeoutOf(head.timeout);
  common::Http2Fields fields;
  fields.reserve(kOwnHeaders + std::size(kPassedHeaders));
  const auto add = [&fields](std::string_view name, std::string_view value) {
    if (!value.empty()) fields.push_back({name, value});
  };
  add(":path", path);
  add("user-agent", common::kToBroker);
  add("grpc-timeout", timeout);
  const std::string connection = head.client == nullptr ? "" : absl::StrCat(head.client->connection_id());
  add(v2edge::kConnectionHeader, connection);
  if (head.client != nullptr) {
    for (const std::string_view name : kPassedHeaders) add(name, head.client->Header(name));
    if (head.tells_address) add(v2edge::kAddressHeader, head.client->peer());
  }
  std::shared_ptr<ShardCall> call;
  if (link.is_own_) {
    call = std::make_shared<OwnCall>(link, std::move(wake));
  } else {
    call = std::make_shared<RemoteCall>(link, std::move(wake));
  }
  call->Begin(head, fields);
  return call;
}

std::optional<common::SharedBytes> ShardCall::Next() {
  std::optional<common::SharedBytes> message = messages_.Next();
  GiveRoom();
  return message;
}

std::optional<common::SharedBytes> ShardCall::NextRun() {
  std::optional<common::SharedBytes> run = messages_.NextRun();
  GiveRoom();
  return run;
}

void ShardCall::GoOn() {
  if (!std::exchange(has_window_, true)) OpenWindow();
  is_held_ = false;
  GiveRoom();
}

void ShardCall::GiveRoom() {
  if (!is_held_ && messages_.empty()) OnTaken();
}

void ShardCall::Leave() {
  Ignore();
  Cancel();
}

void ShardCall::WakeLater() {
  if (std::exchange(wakes_, true)) return;
  env_.loop.Post([self = shared_from_this()] {
    self->wakes_ = false;
    if (!self->is_ignored_) self->wake_(*self);
    self->AfterWake();
  });
}

void ShardCall::ReadTrailer(std::string_view name, std::string_view value) {
  if (name == "fulmar-v2-code" && !absl::SimpleAtoi(value, &v2_code_)) v2_code_ = 0;
}

void ShardCall::End(absl::Status status) {
  end_ = std::move(status);
  WakeLater();
}

}  // namespace fulmar::gateway
