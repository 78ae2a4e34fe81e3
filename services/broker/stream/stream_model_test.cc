// Stream clients and an ordinary consumer do random things to one shard, while streams break, batches are refused and
// the process dies. A model of what they have been told judges each delivery. FULMAR_STREAM_WORLDS=1000 runs longer.
#include <array>
#include <cstdlib>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "services/broker/stream/stream_testing.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

class StreamModel {
 public:
  explicit StreamModel(uint64_t seed) : world_(seed), ordered_(seed % 2 == 0), dedups_(seed % 3 == 0) {
    world_.options.progress_flush_interval = absl::ZeroDuration();
    world_.topic.queues = 2;
    world_.topic.capacity.messages = 24;  // refuses a large batch, and would take a small one after it
    if (seed % 5 < 2) world_.topic.capacity.overflow = index::Overflow::kSlowDown;
    if (dedups_) world_.topic.dedup_window = absl::Hours(12);
    world_.group.order = ordered_ ? index::DeliveryOrder::kFifo : index::DeliveryOrder::kConcurrent;
    world_.group.retry = {.max_attempts = 1000, .delays = {absl::Seconds(1)}};
    world_.Serve();
  }

  void Step() {
    Reconnect();
    Member& member = members_[Below(members_.size())];
    const uint64_t choice = Below(100);
    if (choice < 15) {
      Publish();
    } else if (choice < 70) {
      SettleSome(member, std::array{"DONE", "DONE", "DONE", "RETRY", "KEEP"}[Below(5)]);
    } else if (choice < 78) {
      ReceiveOne();
    } else if (choice < 84) {
      member.stream->Break();
      if (Below(2) == 0) member.work.clear();  // it has died, and comes back under the same id
    } else if (choice < 87) {
      publisher_->Break();
    } else if (choice < 90) {
      world_.Restart(std::array{&ShardWorld::Kill, &ShardWorld::LosePower, &ShardWorld::Stop}[Below(3)]);
    } else {
      world_.Pass(std::array{0.1, 2.0, 6.0, 70.0}[Below(4)]);
    }
    for (uint64_t tasks = Below(40); tasks > 0; --tasks) world_.scheduler.RunOne();
  }

  // Everything is stored and consumed within minutes, so nothing was left to be renewed for hours.
  void Finish() {
    for (int second = 0; second < 900 && (!unanswered_.empty() || processed_.size() < before_.size()); ++second) {
      Reconnect();
      for (Member& member : members_) {
        while (!member.work.empty()) SettleSome(member, "DONE");
      }
      world_.Pass(1);
    }
    EXPECT_TRUE(unanswered_.empty());
    EXPECT_EQ(processed_.size(), before_.size());
    std::set<std::string> stored = {""};
    for (const std::string& body : world_.Drain("t", "auditor")) {
      EXPECT_TRUE(stored.contains(before_.at(body))) << body << " was stored before " << before_.at(body);
      EXPECT_TRUE(stored.insert(body).second || !dedups_) << body << " was stored twice";
    }
    EXPECT_EQ(stored.size(), before_.size() + 1);
  }

 private:
  using Place = std::pair<int32_t, int64_t>;
  struct Known {
    std::string body;
    bool done = false;                     // the server has confirmed it
    const TestConsumer* holder = nullptr;  // the stream that got it, until its client lets go of it
    bool is_overtaken = false;             // a listener has had an earlier message of its message group since
  };
  struct Work {
    spb::Batch batch;
    int next = 0;  // the first message that is not settled
  };
  struct Member {
    TestConsumer* stream = nullptr;
    std::deque<Work> work;
    std::set<std::string> window;
  };
  struct Awaited {
    std::map<uint32_t, Place> done;  // by index in the batch
    bool must_hold = true;
    std::vector<Place> places;
  };

  uint64_t Below(uint64_t bound) { return common::RandomBelow(world_.random, bound); }
  static Place PlaceOf(const v2pb::Message& one) {
    return {one.system_properties().queue_id(), one.system_properties().queue_offset()};
  }

  Known& At(const Place& place, const std::string& body) {
    Known& known = known_.try_emplace(place, Known{.body = body}).first->second;
    EXPECT_EQ(known.body, body) << "one place has two messages";
    return known;
  }

  void Reconnect() {
    if (publisher_ == nullptr || publisher_->end.has_value()) {
      publisher_ = &world_.Publisher();
      publisher_->on_response = [this](const spb::PublishResponse& response) { OnPublished(response); };
      for (const spb::PublishRequest& request : unanswered_) publisher_->Send(request);
    }
    for (Member& member : members_) {
      if (member.stream != nullptr && !member.stream->end.has_value()) continue;
      member.window.clear();
      member.stream = &world_.Consumer("window: 2 max_messages: 5", absl::StrCat("member", &member - members_.data()));
      member.stream->on_response = [this, &member](const spb::ConsumeResponse& response) {
        if (response.has_batch()) OnBatch(member, response.batch());
        if (response.has_settled()) OnSettled(response.settled());
      };
    }
  }

  void Publish() {
    for (uint64_t batches = 1 + Below(3); batches > 0 && unanswered_.size() < 6; --batches) {
      std::vector<std::string> bodies(Below(2) == 0 ? 1 : 1 + Below(8));
      for (std::string& body : bodies) {
        const uint64_t line = Below(last_of_line_.size());
        body = absl::StrCat(line, "-", before_.size());
        before_[body] = std::exchange(last_of_line_[line], body);
      }
      publisher_->Send(unanswered_.emplace_back(BatchOf(++sequence_, bodies)));
    }
  }

  void OnPublished(const spb::PublishResponse& response) {
    const spb::PublishRequest& request = unanswered_.at(0);
    ASSERT_EQ(response.sequence(), request.sequence());
    int index = 0;
    for (const spb::OffsetRun& run : response.runs()) {
      for (uint32_t i = 0; i < run.count(); ++i)
        At({run.queue(), run.first_offset() + i}, request.messages().at(index++).body());
    }
    EXPECT_EQ(index, request.messages_size());
    unanswered_.pop_front();
  }

  void OnDelivered(const Place& place, const std::string& body, const TestConsumer* to) {
    Known& known = At(place, body);
    if (std::exchange(known.is_overtaken, false)) known.done = false;
    EXPECT_FALSE(known.done) << body << " came again after its acknowledgement";
    EXPECT_TRUE(known.holder == nullptr || known.holder->end.has_value()) << body << " was taken from a living stream";
    const std::string& before = before_.at(body);
    EXPECT_TRUE(!ordered_ || before.empty() || processed_.contains(before)) << body << " has overtaken " << before;
    known.holder = to;
    Overtake(place, body, /*also_done=*/false);
  }

  // A listener has `body`, so the later messages of its message group have to come after it once more.
  void Overtake(const Place& place, const std::string& body, bool also_done) {
    if (!ordered_) return;
    for (auto it = known_.upper_bound(place); it != known_.end() && it->first.first == place.first; ++it) {
      Known& later = it->second;
      if (later.body.front() != body.front() || (later.holder == nullptr && !also_done)) continue;
      later.is_overtaken = true;
      ever_overtaken_.insert(it->first);
    }
  }

  void OnBatch(Member& member, const spb::Batch& batch) {
    member.window.insert(batch.handle());
    EXPECT_LE(member.window.size(), 2U);
    for (const v2pb::Message& one : batch.messages()) OnDelivered(PlaceOf(one), one.body(), member.stream);
    member.work.push_back({.batch = batch});
  }

  void SettleSome(Member& member, const std::string& action) {
    if (member.work.empty()) return;
    Work& work = member.work.front();
    const int count = 1 + static_cast<int>(Below(work.batch.messages_size() - work.next));
    Awaited& awaited = awaited_[++sequence_];
    awaited.must_hold = false;
    for (const spb::ConsumeResponse& response : member.stream->responses)
      awaited.must_hold |= response.batch().handle() == work.batch.handle();
    member.stream->Send(SettleOf(work.batch, absl::StrCat("sequence: ", sequence_, " action: ", action,
                                                          " ranges {first: ", work.next, " count: ", count, "}")));
    member.window.erase(work.batch.handle());
    if (action == "KEEP") return;
    for (const int end = work.next + count; work.next < end; ++work.next) {
      const v2pb::Message& one = work.batch.messages(work.next);
      awaited.places.push_back(PlaceOf(one));
      if (awaited.must_hold) known_[PlaceOf(one)].holder = nullptr;
      if (!awaited.must_hold) Overtake(PlaceOf(one), one.body(), /*also_done=*/true);
      if (action != "DONE") continue;
      processed_.insert(one.body());
      awaited.done[work.next] = PlaceOf(one);
    }
    if (work.next == work.batch.messages_size()) member.work.pop_front();
  }

  void OnSettled(const spb::Settled& settled) {
    Awaited& awaited = awaited_.at(settled.sequence());
    // The server has heard of the old batch only now, and may have stored and delivered later messages meanwhile.
    for (const Place& place : awaited.places) {
      if (!awaited.must_hold) Overtake(place, known_.at(place).body, /*also_done=*/true);
    }
    if (settled.status().code() != v2pb::OK) {
      const auto was_overtaken = [this](const Place& place) { return ever_overtaken_.contains(place); };
      EXPECT_TRUE(!awaited.must_hold || std::ranges::any_of(awaited.places, was_overtaken))
          << "a stream could not settle what it holds: " << settled.ShortDebugString();
      ASSERT_GT(settled.refused_size(), 0) << settled.ShortDebugString();
    }
    for (const spb::Range& range : settled.refused()) {
      for (uint32_t i = 0; i < range.count(); ++i) awaited.done.erase(range.first() + i);
    }
    for (const auto& [index, place] : awaited.done) known_[place].done = true;
  }

  void ReceiveOne() {
    ReceiveCommand command;
    command.max_messages = 1;
    const absl::StatusOr<std::vector<Delivered>> received = world_.Receive("t", "g", command);
    if (!received.ok()) return;
    const Delivered& one = received->front();
    OnDelivered({one.queue, one.offset}, ShardWorld::Body(one), nullptr);
    processed_.insert(ShardWorld::Body(one));
    EXPECT_TRUE(world_.Ack("t", "g", one.receipt_handle).ok());
    known_[{one.queue, one.offset}].done = true;
  }

  StreamWorld world_;
  const bool ordered_, dedups_;
  uint64_t sequence_ = 0;
  TestPublisher* publisher_ = nullptr;
  std::deque<spb::PublishRequest> unanswered_;
  std::array<std::string, 5> last_of_line_;
  std::map<std::string, std::string> before_;  // of each body, the one before it in its message group
  std::array<Member, 2> members_;
  std::map<uint64_t, Awaited> awaited_;  // settlements, by sequence
  std::map<Place, Known> known_;
  std::set<Place> ever_overtaken_;
  std::set<std::string> processed_;
};

TEST(StreamModelTest, NothingIsLostReorderedTakenAwayOrDeliveredAfterItsAcknowledgement) {
  const char* const wanted = std::getenv("FULMAR_STREAM_WORLDS");
  const int worlds = wanted == nullptr ? 6 : std::atoi(wanted);
  for (int i = 0; i < worlds && !HasFailure(); ++i) {
    SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", sim::TestSeed() + i));
    StreamModel model(sim::TestSeed() + i);
    for (int step = 0; step < 300 && !HasFailure(); ++step) model.Step();
    if (!HasFailure()) model.Finish();
  }
}

}  // namespace
}  // namespace fulmar::broker
