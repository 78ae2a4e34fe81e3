#include "services/classic/base/session.h"

#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/broker/api/unnamed_client.h"

namespace fulmar::classic {

Session::Session(Host peer, Host local, common::Executor& loop, Write write)
    : peer_(peer), local_(local), loop_(loop), write_(std::move(write)) {
  heartbeat_.client_id = absl::StrCat(broker::kUnnamedClient, absl::BytesToHexString(peer.bytes()), ":", peer.port);
}

void Session::Leave(std::string_view producer_group, std::string_view consumer_group) {
  std::erase(heartbeat_.producer_groups, producer_group);
  std::erase_if(heartbeat_.consumer_groups,
                [consumer_group](const ConsumerGroup& group) { return group.name == consumer_group; });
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
