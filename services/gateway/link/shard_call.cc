#include "services/gateway/link/shard_call.h"

#include <utility>

#include "absl/strings/numbers.h"
#include "services/gateway/link/own_call.h"
#include "services/gateway/link/remote_call.h"

namespace fulmar::gateway {

std::shared_ptr<ShardCall> ShardCall::Start(ShardLink& link, const Head& head, Wake wake) {
  std::shared_ptr<ShardCall> call;
  if (link.is_own_) {
    call = std::make_shared<OwnCall>(link, std::move(wake));
  } else {
    call = std::make_shared<RemoteCall>(link, std::move(wake));
  }
  call->Begin(head);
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
