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
#include "services/broker/api/redrive_group.h"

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
  static constexpr size_t kRunBytes = 1 << 20;  // unless the run has only one letter

  // One whose topic is on another shard.
  struct Letter {
    admin::v1::RetriedDeadLetter* result;
    std::string copy;
  };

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
      CollectCopies();
      ForwardNext();
    };
    Ask<Response>(run_[place].page.shard, MethodOf(how_.is_preview), request_, retried);
  }

  void Finish() {
    if (how_.is_redrive && !failure_.ok()) response_.set_ends_run(true);
    response_.set_next_page(response_.ends_run() ? "" : PageOfRun(run_));
    std::move(done_)(std::move(response_));
  }

  // Only the letters of one topic need an order, so those of each topic can go together.
  void CollectCopies() {
    for (admin::v1::RetriedDeadLetter& result : *response_.mutable_results()) {
      if (!result.copy().empty()) letters_.push_back({&result, std::exchange(*result.mutable_copy(), {})});
    }
    std::ranges::stable_sort(letters_, {},
                             [](const Letter& letter) -> const std::string& { return letter.result->topic(); });
  }

  // One run after the other, and none after a failure, which keeps their order.
  void ForwardNext() {
    for (; next_ < letters_.size(); ++next_) {
      admin::v1::RetriedDeadLetter& result = *letters_[next_].result;
      const std::optional<index::TopicDefinition> topic = view_.table_.FindTopic(result.topic());
      if (!topic || index::ShardsForSends(*topic).empty()) {
        result.set_error(
            how_.is_redrive ? "its topic was deleted; create it again, name another one with --to, or use `dlq dismiss`"
                            : absl::StrCat("topic '", result.topic(), "' does not exist; use `dlq redrive --to`"));
      } else if (how_.is_preview || !failure_.ok()) {
        Note(result);
      } else {
        return Forward(how_.is_redrive ? index::HomeOf(*topic, 0) : index::ShardsForSends(*topic).front());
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

  // A run that begins with the next letter.
  admin::v1::ForwardRetryRequest StepWithCopies() const {
    const Letter& first = letters_[next_];
    admin::v1::ForwardRetryRequest step = NewStep();
    if (how_.is_redrive) {
      step.mutable_redrive()->set_topic(first.result->topic());
      step.mutable_redrive()->set_copy(first.copy);
    } else {
      step.set_copy(first.copy);
    }
    size_t bytes = first.copy.size();
    for (size_t at = next_ + 1; at < std::min(letters_.size(), next_ + run_letters_); ++at) {
      bytes += letters_[at].copy.size();
      if (bytes > kRunBytes || letters_[at].result->topic() != first.result->topic()) break;
      step.add_more_copies(letters_[at].copy);
    }
    return step;
  }

  void Forward(const std::string& shard) {
    const admin::v1::ForwardRetryRequest step = StepWithCopies();
    auto answered = [this, more = step.more_copies_size()](const absl::StatusOr<Forwarded>& stored) {
      failure_ = stored.status();
      const size_t first = next_;
      next_ += stored.ok() ? LettersDone(*stored, more) : 1;
      for (size_t at = first; at < next_; ++at) Note(*letters_[at].result);
      // After a refusal, they go singly, and the runs then double again.
      const bool took_all = stored.ok() && stored->more_done() >= more;
      run_letters_ = took_all ? std::min(2 * run_letters_, broker::kLettersOfRun) : 1;
      if (how_.is_redrive ? broker::RefusesOnlyThisLetter(failure_) : absl::IsFailedPrecondition(failure_))
        failure_ = absl::OkStatus();
      stored.ok() ? MarkFrom(first) : ForwardNext();
    };
    Ask<Forwarded>(shard, "ForwardRetry", step, answered);
  }

  // The letters from `first` up to the next one are stored.
  void MarkFrom(size_t first) {
    if (first == next_) return ForwardNext();
    admin::v1::ForwardRetryRequest step = NewStep();
    for (size_t at = first; at < next_; ++at) {
      const auto& system = letters_[at].result->letter().message().system_properties();
      admin::v1::DeadLetterPlace& place = at == first ? *step.mutable_sent() : *step.add_more_sent();
      place.set_queue(system.queue_id());
      place.set_offset(system.queue_offset());
    }
    auto answered = [this, first, more = step.more_sent_size()](const absl::StatusOr<Forwarded>& marked) {
      failure_ = marked.status();
      if (marked.ok()) return MarkFrom(first + LettersDone(*marked, more));
      for (size_t at = first; at < next_; ++at)
        letters_[at].result->set_error(absl::StrCat("the next run may send it again: ", failure_.message()));
      ForwardNext();
    };
    Ask<Forwarded>(letters_[first].result->letter().shard(), "ForwardRetry", step, answered);
  }

  static size_t LettersDone(const Forwarded& answer, int more) {
    return 1 + static_cast<size_t>(std::clamp(answer.more_done(), 0, more));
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
  std::vector<Letter> letters_;
  size_t next_ = 0;  // of these
  size_t run_letters_ = broker::kLettersOfRun;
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
