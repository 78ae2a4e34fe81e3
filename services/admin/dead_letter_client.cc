// How a registry gives dead letters back to their group or topic: each batch is one of a single shard. Receivers ask
// only the shards of their topics, so a letter whose topic is elsewhere is forwarded there.
#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/admin/admin_remote_client.h"
#include "services/admin/dead_letter_convert.h"
#include "services/admin/dead_letter_run_convert.h"

namespace fulmar::admin {

class RemoteAdminView::RetryBatch : public std::enable_shared_from_this<RetryBatch> {
 public:
  using Response = admin::v1::RetryDeadLettersResponse;
  RetryBatch(RemoteAdminView& view, Retrying how, admin::v1::RetryDeadLettersRequest request,
             index::Done<Response> done)
      : view_(view), how_(how), request_(std::move(request)), done_(std::move(done)) {}

  void Start(RetryRun run) {
    run_ = std::move(run);
    run_.size() == 1 ? RetryAt(0) : PreviewFrom(0);
  }

 private:
  using Forwarded = admin::v1::ForwardRetryResponse;
  static constexpr absl::Duration kTimeout = absl::Seconds(60);

  const char* MethodOf(bool is_preview) const {
    if (how_.is_redrive) return is_preview ? "PreviewRedriveDeadLetters" : "RedriveDeadLetters";
    return is_preview ? "PreviewRetryDeadLetters" : "RetryDeadLetters";
  }

  // This batch lives until `then` has run.
  template <class Answer, class Request>
  void Ask(const std::string& shard, const char* method, const Request& request, index::Done<Answer> then) {
    view_.leaders_.AskOne<Answer>(shard, method, request, kTimeout,
                                  [self = shared_from_this(), then = std::move(then)](
                                      absl::StatusOr<Answer> answer) mutable { std::move(then)(std::move(answer)); });
  }

  void PreviewFrom(size_t place) {
    if (place == run_.size()) return TakeTurn();
    request_.set_page(ToText(run_[place].page));
    request_.set_forwards(how_.is_redrive);  // or the shard would check the rights of this registry's user
    Ask<Response>(run_[place].page.shard, MethodOf(/*is_preview=*/true), request_,
                  [this, place](absl::StatusOr<Response> preview) {
                    if (!preview.ok()) return std::move(done_)(preview.status());
                    run_[place].preview = *std::move(preview);
                    PreviewFrom(place + 1);
                  });
  }

  void TakeTurn() {
    const RetryTurn turn = TakeRetryTurn(run_);
    if (turn.letters == 0) return Finish();
    request_.set_max_messages(turn.letters);
    RetryAt(turn.shard);
  }

  void RetryAt(size_t place) {
    request_.set_page(ToText(run_[place].page));
    request_.set_forwards(true);
    auto retried = [this, place](absl::StatusOr<Response> batch) {
      const absl::StatusOr<RetryPage> next = batch.ok() ? ParseRetryPage(batch->next_page()) : batch.status();
      if (!next.ok()) return std::move(done_)(next.status());
      run_[place].page = *next;
      std::erase_if(run_, [](const RunShard& shard) { return shard.page.shard.empty(); });
      response_ = *std::move(batch);
      ForwardNext();
    };
    Ask<Response>(run_[place].page.shard, MethodOf(how_.is_preview), request_, retried);
  }

  void Finish() {
    if (how_.is_redrive && !failure_.ok()) response_.set_ends_run(true);
    response_.set_next_page(response_.ends_run() ? "" : PageOfRun(run_));
    std::move(done_)(std::move(response_));
  }

  // One after the other, and none after a failure, which keeps their order.
  void ForwardNext() {
    while (next_ < response_.results_size()) {
      admin::v1::RetriedDeadLetter& result = *response_.mutable_results(next_++);
      std::string copy = std::exchange(*result.mutable_copy(), {});
      if (copy.empty()) continue;
      const std::optional<index::TopicDefinition> topic = view_.table_.FindTopic(result.topic());
      if (!topic || index::ShardsForSends(*topic).empty()) {
        result.set_error(
            how_.is_redrive ? "its topic was deleted; create it again, name another one with --to, or use `dlq dismiss`"
                            : absl::StrCat("topic '", result.topic(), "' does not exist; use `dlq redrive --to`"));
      } else if (how_.is_preview || !failure_.ok()) {
        Note(result);
      } else {
        return Forward(result, how_.is_redrive ? index::HomeOf(*topic, 0) : index::ShardsForSends(*topic).front(),
                       std::move(copy));
      }
    }
    Finish();
  }

  admin::v1::ForwardRetryRequest NewStep() const {
    admin::v1::ForwardRetryRequest step;
    step.set_group(request_.group());
    step.set_progress_namespace(request_.progress_namespace());
    if (request_.has_source()) *step.mutable_source() = request_.source();
    return step;
  }

  void Forward(admin::v1::RetriedDeadLetter& result, const std::string& shard, std::string copy) {
    admin::v1::ForwardRetryRequest step = NewStep();
    if (how_.is_redrive) {
      step.mutable_redrive()->set_topic(result.topic());
      step.mutable_redrive()->set_copy(std::move(copy));
    } else {
      step.set_copy(std::move(copy));
    }
    Ask<Forwarded>(shard, "ForwardRetry", step, [this, &result](const absl::StatusOr<Forwarded>& stored) {
      failure_ = stored.status();
      Note(result);
      if (how_.is_redrive ? broker::RefusesOnlyThisLetter(failure_) : absl::IsFailedPrecondition(failure_))
        failure_ = absl::OkStatus();
      stored.ok() ? Mark(result) : ForwardNext();
    });
  }

  void Mark(admin::v1::RetriedDeadLetter& result) {
    admin::v1::ForwardRetryRequest step = NewStep();
    step.mutable_sent()->set_queue(result.letter().message().system_properties().queue_id());
    step.mutable_sent()->set_offset(result.letter().message().system_properties().queue_offset());
    Ask<Forwarded>(result.letter().shard(), "ForwardRetry", step,
                   [this, &result](const absl::StatusOr<Forwarded>& marked) {
                     failure_ = marked.status();
                     if (!marked.ok())
                       result.set_error(absl::StrCat("the next run may send it again: ", failure_.message()));
                     ForwardNext();
                   });
  }

  void Note(admin::v1::RetriedDeadLetter& result) const {
    result.set_outcome(failure_.ok() ? admin::v1::RETRY_OUTCOME_RETRIED : admin::v1::RETRY_OUTCOME_REFUSED);
    result.set_error(std::string(failure_.message()));
  }

  RemoteAdminView& view_;
  const Retrying how_;
  admin::v1::RetryDeadLettersRequest request_;
  index::Done<Response> done_;
  RetryRun run_;
  Response response_;
  int next_ = 0;  // of its results
  absl::Status failure_;
};

void RemoteAdminView::RetryDeadLetters(Retrying how, admin::v1::RetryDeadLettersRequest request,
                                       index::Done<admin::v1::RetryDeadLettersResponse> done) {
  const auto shards = ServingShardsOf(LettersFrom(request).topic());
  if (!shards.ok()) return std::move(done)(shards.status());
  absl::StatusOr<RetryRun> run = ParseRetryRun(request.page(), std::vector(shards->begin(), shards->end()));
  if (!run.ok()) return std::move(done)(run.status());
  std::make_shared<RetryBatch>(*this, how, std::move(request), std::move(done))->Start(*std::move(run));
}

// One shard after the other, by their names.
void RemoteAdminView::DismissDeadLetters(admin::v1::DismissDeadLettersRequest request,
                                         index::Done<admin::v1::DismissDeadLettersResponse> done) {
  using Response = admin::v1::DismissDeadLettersResponse;
  constexpr absl::Duration kColdReads = absl::Seconds(60);
  const auto shards = ServingShardsOf(index::DeadLetterTopicOf(request.group()));
  if (!shards.ok()) return std::move(done)(shards.status());
  const absl::StatusOr<RetryPage> page = ParseRetryPage(request.page());
  if (!page.ok()) return std::move(done)(page.status());
  const auto shard = shards->lower_bound(page->shard);
  if (shard == shards->end()) return std::move(done)(Response());
  const auto next = std::next(shard);
  auto answered = [next_shard = next == shards->end() ? "" : ToText(RetryPage{*next, {}}),
                   done = std::move(done)](absl::StatusOr<Response> batch) mutable {
    if (batch.ok() && batch->next_page().empty()) batch->set_next_page(next_shard);
    std::move(done)(std::move(batch));
  };
  leaders_.AskOne<Response>(*shard, "DismissDeadLetters", request, kColdReads, std::move(answered));
}

}  // namespace fulmar::admin
