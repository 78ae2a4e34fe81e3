// The same sends over fulmar.stream.v1, a few batches at a time.
#include <deque>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "tests/torture/producer.h"

namespace fulmar::torture {

void Producer::Published(const streams::PublishRequest& batch, int64_t start_ns,
                         const streams::PublishResponse* response) {
  std::vector<int64_t> offsets;
  for (int i = 0; response != nullptr && i < response->runs_size(); ++i) {
    for (uint32_t j = 0; j < response->runs(i).count(); ++j) offsets.push_back(response->runs(i).first_offset() + j);
  }
  size_t next = 0;
  for (const v2::Message& message : batch.messages()) {
    const v2::SystemProperties& system = message.system_properties();
    history_.Sent({.start_ns = start_ns,
                   .topic = options_.topic,
                   .id = system.message_id(),
                   .line = system.message_group(),
                   .sum = SumOf(message),
                   .code = response != nullptr ? int{v2::OK} : kNoAnswer,
                   .offset = response != nullptr ? offsets.at(next++) : -1});
    if (response != nullptr) history_.Expect(system.message_id(), options_.groups);
  }
}

void Producer::RunStreams(const std::atomic<bool>& stop) {
  constexpr size_t kAtOnce = 4;
  std::exponential_distribution<> pause(1 / (kAtOnce * options_.pause_ms));
  std::deque<streams::PublishRequest> unanswered;
  for (; !stop; server_.Recover()) {
    grpc::ClientContext context;
    Prepare(context, absl::StrCat("localhost@torture@producer@", options_.number), absl::Seconds(20));
    const auto stream = server_.stream_stub().Publish(&context);
    do {
      absl::SleepFor(absl::Milliseconds(pause(random_)));
      while (unanswered.size() < kAtOnce) {
        *unanswered.emplace_back().mutable_messages() = NextRequest().messages();
        unanswered.back().set_topic(options_.topic);
      }
      const int64_t start = NowNs();
      for (size_t i = 0; i < kAtOnce && stream->Write(unanswered[i]);) ++i;
      for (streams::PublishResponse response; !unanswered.empty() && stream->Read(&response); unanswered.pop_front()) {
        Published(unanswered.front(), start, &response);
      }
      for (const streams::PublishRequest& batch : unanswered) Published(batch, start, nullptr);
    } while (unanswered.empty() && !stop);
    context.TryCancel();
    stream->Finish();
  }
}

}  // namespace fulmar::torture
