// The calls that give dead letters back to their group or their topic, or dismiss them: in the service, and at a shard
// of the own process.
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/admin/admin_handler.h"
#include "services/admin/admin_local_handler.h"
#include "services/admin/dead_letter_convert.h"
#include "services/admin/lookup_convert.h"
#include "services/common/grpc/grpc_status.h"

namespace fulmar::admin {
namespace {

void EndRetryCall(common::UnaryCall* reply, const absl::Status& status) { reply->Finish(common::ToGrpc(status)); }

auto AnswerWithBatch(common::UnaryCall* reply, admin::v1::RetryDeadLettersResponse* response) {
  return [reply, response](absl::StatusOr<admin::v1::RetryDeadLettersResponse> batch) {
    if (batch.ok()) response->Swap(&*batch);
    EndRetryCall(reply, batch.status());
  };
}

// Whether the caller may send to each topic.
using SendRights = std::map<std::string, absl::Status>;

void RefuseWithoutRight(const SendRights& rights, admin::v1::RetryDeadLettersResponse& batch) {
  for (admin::v1::RetriedDeadLetter& result : *batch.mutable_results()) {
    const auto right = rights.find(result.topic());
    const bool is_to_send =
        result.outcome() == admin::v1::RETRY_OUTCOME_RETRIED || result.outcome() == admin::v1::RETRY_OUTCOME_REFUSED;
    if (!is_to_send || right == rights.end() || right->second.ok()) continue;
    result.set_outcome(admin::v1::RETRY_OUTCOME_REFUSED);
    result.set_error(std::string(right->second.message()));
  }
}

// Whether the caller may send the letters wherever this redrive can take them. Unlike a check, it logs no denial.
bool MaySendAll(const security::Caller& caller, const admin::v1::RetryDeadLettersRequest& request) {
  if (!caller.is_limited()) return true;
  return caller.rights() != nullptr && caller.rights()->MayPub(request.to().empty() ? "*" : request.to());
}

admin::v1::DismissDeadLettersResponse DismissedProto(const std::string& shard, const broker::RetriedLetters& letters) {
  admin::v1::DismissDeadLettersResponse response;
  for (const broker::RetriedLetter& one : letters.results)
    *response.add_letters() = admin::ToProto(shard, one.letter, /*body_bytes=*/0);
  if (letters.next) response.set_next_page(ToText(RetryPage{shard, *letters.next}));
  return response;
}

// The shard's thread should not convert a large answer.
void ConvertLetters(common::Executor* background, size_t letters, absl::AnyInvocable<void() &&> convert) {
  constexpr size_t kMostAtOnce = 200;
  background == nullptr || letters <= kMostAtOnce ? std::move(convert)() : background->Post(std::move(convert));
}

absl::Status CheckTakesRetries(const absl::StatusOr<index::GroupDefinition>& group) {
  if (!group.ok() || group->mode != index::ConsumeMode::kBroadcast) return group.status();
  return absl::FailedPreconditionError(absl::StrCat(
      "group '", group->name, "' is a broadcast group, whose members share no retries; use `dlq redrive`"));
}

}  // namespace

void AdminHandler::RetryDeadLetters(common::UnaryCall* reply, const admin::v1::RetryDeadLettersRequest* request,
                                    admin::v1::RetryDeadLettersResponse* response) {
  Retry({}, reply, request, response);
}

void AdminHandler::PreviewRetryDeadLetters(common::UnaryCall* reply, const admin::v1::RetryDeadLettersRequest* request,
                                           admin::v1::RetryDeadLettersResponse* response) {
  Retry({.is_preview = true}, reply, request, response);
}

void AdminHandler::Retry(AdminView::Retrying how, common::UnaryCall* reply,
                         const admin::v1::RetryDeadLettersRequest* request,
                         admin::v1::RetryDeadLettersResponse* response) {
  absl::Status valid = RetryFrom(*request, "").status();
  if (request->forwards()) valid.Update(reply->context().caller().CheckService("ForwardRetry"));
  if (!request->to().empty() || request->has_source())
    valid.Update(absl::InvalidArgumentError("`to` is for RedriveDeadLetters; a retry goes to its group"));
  if (!valid.ok()) return EndRetryCall(reply, valid);
  const auto retry = [this, how, reply, request, response](const absl::Status& ready) {
    if (!ready.ok()) return EndRetryCall(reply, ready);
    view_.RetryDeadLetters(how, *request, AnswerWithBatch(reply, response));
  };
  definitions_.GetGroup(
      request->group(), [this, how, request, retry](const absl::StatusOr<index::GroupDefinition>& group) {
        const absl::Status takes = CheckTakesRetries(group);
        if (!takes.ok() || how.is_preview || !view_.has_shard()) return retry(takes);
        definitions_.EnsureGroup(RedriveGroup(request->progress_namespace()),
                                 [retry](const absl::StatusOr<index::GroupDefinition>& made) { retry(made.status()); });
      });
}

void AdminHandler::RedriveDeadLetters(common::UnaryCall* reply, const admin::v1::RetryDeadLettersRequest* request,
                                      admin::v1::RetryDeadLettersResponse* response) {
  Redrive({.is_redrive = true}, reply, request, response);
}

void AdminHandler::PreviewRedriveDeadLetters(common::UnaryCall* reply,
                                             const admin::v1::RetryDeadLettersRequest* request,
                                             admin::v1::RetryDeadLettersResponse* response) {
  Redrive({.is_preview = true, .is_redrive = true}, reply, request, response);
}

void AdminHandler::Redrive(AdminView::Retrying how, common::UnaryCall* reply,
                           const admin::v1::RetryDeadLettersRequest* request,
                           admin::v1::RetryDeadLettersResponse* response) {
  const index::GroupDefinition marks = RedriveGroup(request->progress_namespace());
  const std::string letters = LettersFrom(*request).topic();
  absl::Status valid = RetryFrom(*request, "").status();
  if (!request->to().empty() || request->has_source()) valid.Update(index::CheckTopicName(request->to()));
  if (request->to().starts_with(index::kRetryPrefix) || request->to() == letters) {
    valid.Update(absl::InvalidArgumentError(absl::StrCat(
        "topic '", request->to(), "' cannot take these dead letters; `dlq retry` gives them back to their group")));
  }
  const security::Caller& caller = reply->context().caller();
  if (valid.ok() && request->forwards()) {
    valid = caller.CheckService("ForwardRetry");
  } else if (valid.ok() && !Team::OfChanger(caller)) {  // The guard has checked that a team's letters are its own.
    valid = caller.CheckConsume(marks.name, letters);
  }
  if (!valid.ok()) return EndRetryCall(reply, valid);
  const auto redrive = [this, how, reply, request, response](const absl::Status& ready) {
    if (!ready.ok()) return EndRetryCall(reply, ready);
    if (!request->forwards()) return RedriveAsAllowed(how, reply, request, response);
    view_.RetryDeadLetters(how, *request, AnswerWithBatch(reply, response));  // the registry has checked the rights
  };
  definitions_.GetTopic(
      letters, [this, how, reply, request, marks, redrive](const absl::StatusOr<index::TopicDefinition>& topic) {
        if (absl::IsNotFound(topic.status()) && !request->has_source())
          return EndRetryCall(reply, absl::OkStatus());  // no message ever died
        if (!topic.ok() || how.is_preview || !view_.has_shard()) return redrive(topic.status());
        definitions_.EnsureGroup(marks, [redrive](const auto& made) { redrive(made.status()); });
      });
}

void AdminHandler::RedriveAsAllowed(AdminView::Retrying how, common::UnaryCall* reply,
                                    const admin::v1::RetryDeadLettersRequest* request,
                                    admin::v1::RetryDeadLettersResponse* response) {
  if (!MaySendAll(reply->context().caller(), *request)) return RedriveAfterPreview(how, reply, request, response);
  admin::v1::RetryDeadLettersRequest allowed = *request;
  allowed.clear_allowed_topics();
  allowed.set_any_topic(true);
  view_.RetryDeadLetters(how, std::move(allowed), [=, this](absl::StatusOr<admin::v1::RetryDeadLettersResponse> batch) {
    // A broker of version 0.4.0 has refused all letters, and changed nothing.
    if (batch.ok() && !how.is_preview && !batch->took_any_topic() && !batch->results().empty())
      return RedriveAfterPreview(how, reply, request, response);
    if (batch.ok()) batch->clear_took_any_topic();
    AnswerWithBatch(reply, response)(std::move(batch));
  });
}

void AdminHandler::RedriveAfterPreview(AdminView::Retrying how, common::UnaryCall* reply,
                                       const admin::v1::RetryDeadLettersRequest* request,
                                       admin::v1::RetryDeadLettersResponse* response) {
  using Batch = absl::StatusOr<admin::v1::RetryDeadLettersResponse>;
  view_.RetryDeadLetters({.is_preview = true, .is_redrive = true}, *request, [=, this](Batch preview) {
    if (!preview.ok()) return EndRetryCall(reply, preview.status());
    admin::v1::RetryDeadLettersRequest allowed = *request;
    allowed.clear_allowed_topics();
    allowed.clear_any_topic();
    SendRights rights;
    for (const admin::v1::RetriedDeadLetter& result : preview->results()) {
      if (result.topic().empty() || rights.contains(result.topic())) continue;
      const absl::Status& right = rights[result.topic()] = reply->context().caller().CheckPub(result.topic());
      if (right.ok()) allowed.add_allowed_topics(result.topic());
    }
    auto answer = [reply, response, rights = std::move(rights)](Batch batch) {
      if (batch.ok()) RefuseWithoutRight(rights, *batch);
      AnswerWithBatch(reply, response)(std::move(batch));
    };
    if (how.is_preview) return answer(std::move(preview));
    view_.RetryDeadLetters(how, std::move(allowed), std::move(answer));
  });
}

void AdminHandler::DismissDeadLetters(common::UnaryCall* reply, const admin::v1::DismissDeadLettersRequest* request,
                                      admin::v1::DismissDeadLettersResponse* response) {
  if (const absl::Status valid = SelectionFrom(*request, "").status(); !valid.ok()) return EndRetryCall(reply, valid);
  const auto dismiss = [this, reply, request, response](const absl::Status& ready) {
    if (!ready.ok()) return EndRetryCall(reply, ready);
    view_.DismissDeadLetters(*request, [reply, response](absl::StatusOr<admin::v1::DismissDeadLettersResponse> batch) {
      if (batch.ok()) response->Swap(&*batch);
      EndRetryCall(reply, batch.status());
    });
  };
  // A misspelt group must not pass for one without dead letters.
  const auto check_group = [this, reply, request] {
    definitions_.GetGroup(request->group(), [reply](const absl::StatusOr<index::GroupDefinition>& group) {
      EndRetryCall(reply, group.status());
    });
  };
  definitions_.GetTopic(index::DeadLetterTopicOf(request->group()),
                        [this, request, dismiss, check_group](const absl::StatusOr<index::TopicDefinition>& topic) {
                          if (absl::IsNotFound(topic.status())) return check_group();
                          if (!topic.ok() || request->dry_run() || !view_.has_shard()) return dismiss(topic.status());
                          definitions_.EnsureGroup(RedriveGroup(request->progress_namespace()),
                                                   [dismiss](const auto& made) { dismiss(made.status()); });
                        });
}

void AdminHandler::ForwardRetry(common::UnaryCall* reply, const admin::v1::ForwardRetryRequest* request,
                                admin::v1::ForwardRetryResponse* response) {
  if (const absl::Status named = CheckNames(LettersFrom(*request)); !named.ok()) return EndRetryCall(reply, named);
  view_.ForwardRetry(*request, [reply, response](const absl::StatusOr<admin::v1::ForwardRetryResponse>& done) {
    if (done.ok()) *response = *done;
    EndRetryCall(reply, done.status());
  });
}

void LocalAdminView::RetryDeadLetters(Retrying how, admin::v1::RetryDeadLettersRequest request,
                                      index::Done<admin::v1::RetryDeadLettersResponse> done) {
  absl::StatusOr<broker::RetryLettersCommand> command = RetryFrom(request, shard_name_);
  if (!command.ok()) return std::move(done)(command.status());
  command->is_preview = how.is_preview;
  if (how.is_redrive) {
    command->redrive = {.to = request.to(),
                        .allowed_topics = {request.allowed_topics().begin(), request.allowed_topics().end()},
                        .allows_any_topic = request.any_topic()};
  }
  auto answer = [name = shard_name_, background = background_, forwards = request.forwards(),
                 any_topic = request.any_topic(),
                 done = std::move(done)](absl::StatusOr<broker::RetriedLetters> letters) mutable {
    if (!letters.ok()) return std::move(done)(letters.status());
    const size_t count = letters->results.size();
    ConvertLetters(background, count, [=, letters = *std::move(letters), done = std::move(done)]() mutable {
      for (broker::RetriedLetter& result : letters.results) {
        if (!forwards) result.copy.clear();
      }
      admin::v1::RetryDeadLettersResponse response = ToProto(name, std::move(letters));
      response.set_took_any_topic(any_topic);
      std::move(done)(std::move(response));
    });
  };
  shard_.RetryDeadLetters(*std::move(command), std::move(answer));
}

void LocalAdminView::DismissDeadLetters(admin::v1::DismissDeadLettersRequest request,
                                        index::Done<admin::v1::DismissDeadLettersResponse> done) {
  absl::StatusOr<broker::RetryLettersCommand> selection = SelectionFrom(request, shard_name_);
  if (!selection.ok()) return std::move(done)(selection.status());
  auto mark = [this, letters = selection->letters, dry_run = request.dry_run(),
               done = std::move(done)](absl::StatusOr<broker::RetriedLetters> found) mutable {
    if (!found.ok()) return std::move(done)(found.status());
    std::erase_if(found->results, [](const broker::RetriedLetter& one) {
      return one.outcome == broker::RetriedLetter::Outcome::kSentBefore;
    });
    std::vector<broker::LetterPlace> places;
    for (const broker::RetriedLetter& one : found->results) places.push_back({one.letter.queue, one.letter.offset});
    auto answer = [this, found = *std::move(found), done = std::move(done)](const absl::Status& marked) mutable {
      if (!marked.ok()) return std::move(done)(marked);
      const size_t count = found.results.size();
      ConvertLetters(background_, count,
                     [name = shard_name_, found = std::move(found), done = std::move(done)]() mutable {
                       std::move(done)(DismissedProto(name, found));
                     });
    };
    if (dry_run || places.empty()) return answer(absl::OkStatus());
    shard_.DismissLetters(letters, std::move(places), std::move(answer));
  };
  shard_.RetryDeadLetters(*std::move(selection), std::move(mark));
}

void LocalAdminView::ForwardRetry(admin::v1::ForwardRetryRequest request,
                                  index::Done<admin::v1::ForwardRetryResponse> done) {
  auto answer = [done = std::move(done)](const absl::StatusOr<size_t>& letters) mutable {
    if (!letters.ok()) return std::move(done)(letters.status());
    admin::v1::ForwardRetryResponse response;
    response.set_more_done(static_cast<int32_t>(*letters - 1));
    std::move(done)(std::move(response));
  };
  if (request.has_sent()) {
    std::vector<broker::LetterPlace> places = {{request.sent().queue(), request.sent().offset()}};
    for (const admin::v1::DeadLetterPlace& place : request.more_sent())
      places.push_back({place.queue(), place.offset()});
    auto marked = [count = places.size(), answer = std::move(answer)](const absl::Status& status) mutable {
      status.ok() ? answer(count) : answer(status);
    };
    return shard_.MarkRetried(LettersFrom(request), std::move(places), std::move(marked));
  }
  std::vector<std::string> copies;
  copies.push_back(
      std::move(request.has_redrive() ? *request.mutable_redrive()->mutable_copy() : *request.mutable_copy()));
  for (std::string& copy : *request.mutable_more_copies()) copies.push_back(std::move(copy));
  if (request.has_redrive())
    return shard_.StoreRedrives(request.redrive().topic(), std::move(copies), std::move(answer));
  shard_.StoreRetries(request.group(), std::move(copies), std::move(answer));
}

}  // namespace fulmar::admin
