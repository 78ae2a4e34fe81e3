#include "services/classic/base/session.h"

#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/broker/api/unnamed_client.h"

namespace fulmar::classic {

Session::Session(Host peer, Host local, common::Executor& loop, Write write)
    : ClientFacts(peer, local), loop_(loop), write_(std::move(write)) {
  heartbeat_ = std::make_shared<const Heartbeat>(Heartbeat{
      .client_id = absl::StrCat(broker::kUnnamedClient, absl::BytesToHexString(peer.bytes()), ":", peer.port)});
}

void Session::Take(Heartbeat heartbeat) {
  const size_t bytes = BytesOf(heartbeat);
  CountKept(bytes, std::exchange(heartbeat_bytes_, bytes));
  heartbeat_ = std::make_shared<const Heartbeat>(std::move(heartbeat));
}

void Session::Leave(std::string_view producer_group, std::string_view consumer_group) {
  const auto is_left = [consumer_group](const ConsumerGroup& group) { return group.name == consumer_group; };
  if (std::ranges::count(heartbeat_->producer_groups, producer_group) == 0 &&
      std::ranges::none_of(heartbeat_->consumer_groups, is_left))
    return;
  Heartbeat rest = *heartbeat_;
  std::erase(rest.producer_groups, producer_group);
  std::erase_if(rest.consumer_groups, is_left);
  Take(std::move(rest));
}

void Session::Tell(Frame request) {
  if (has_ended()) return;
  request.form = form_;
  request.opaque = ++last_opaque_;
  request.is_one_way = true;
  write_(std::move(request));
}

void Session::Ask(Frame request, absl::Duration timeout, Asked done) {
  const int32_t opaque = ++last_opaque_;
  // It is still there when the timer runs, or the question is not.
  const auto expire = [weak = weak_from_this(), opaque] {
    if (const std::shared_ptr<Session> self = weak.lock())
      self->Finish(opaque, absl::DeadlineExceededError("the client did not answer in time"));
  };
  if (has_ended()) {
    loop_.Post([done = std::move(done)]() mutable {
      std::move(done)(absl::UnavailableError("the client's connection has ended"));
    });
    return;
  }
  questions_[opaque] = {.done = std::move(done), .timer = loop_.After(timeout, expire)};
  request.form = form_;
  request.opaque = opaque;
  write_(std::move(request));
}

void Session::TakeAnswer(Frame answer) {
  const int32_t opaque = answer.opaque;
  Finish(opaque, std::move(answer));
}

void Session::Finish(int32_t opaque, absl::StatusOr<Frame> answer) {
  const auto found = questions_.find(opaque);
  if (found == questions_.end()) return;  // too late, or never asked
  Question question = std::move(found->second);
  questions_.erase(found);
  loop_.Cancel(question.timer);
  std::move(question.done)(std::move(answer));
}

void Session::OnEnd(absl::AnyInvocable<void() &&> react) {
  if (has_ended()) return std::move(react)();
  at_end_.push_back(std::move(react));
}

void Session::End() {
  if (has_ended()) return;
  write_ = nullptr;
  const auto dropped = std::exchange(waiting_, {});
  while (!questions_.empty())
    Finish(questions_.begin()->first, absl::UnavailableError("the client's connection has ended"));
  for (absl::AnyInvocable<void() &&>& react : std::exchange(at_end_, {})) std::move(react)();
}

}  // namespace fulmar::classic
