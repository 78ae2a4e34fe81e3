#include "services/broker/held/transaction_lists.h"

#include <algorithm>
#include <deque>
#include <limits>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/held/held_handles.h"
#include "services/broker/held/line_reads.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {
namespace {

constexpr size_t kSlice = 64;             // read from the index at once
constexpr int64_t kMaxLooked = 20'000;    // of one page
constexpr uint64_t kMaxBytes = 16 << 20;  // the same

// The last place of a line in this shard that is not behind `place`, which may be another shard's.
HeldDue BeforeNext(const TransactionPlace& place, const std::string& shard) {
  if (shard == place.shard) return {place.due_ms, place.id};
  if (shard > place.shard) return {place.due_ms, 0};  // numbers begin at 1
  return {place.due_ms, std::numeric_limits<int64_t>::max() - 1};
}

}  // namespace

struct TransactionLists::Listing {
  ListTransactionsCommand command;
  Done<TransactionList> done;
  TransactionList list;
  bool undecided = false;  // the line that is read: the parked ones come first
  HeldDue reached;
  std::deque<HeldDue> ahead;  // read, and not looked at yet
  bool at_end = false;        // the line has nothing after those
  int64_t looked = 0;
  uint64_t bytes = 0;
  int32_t unread = 0;  // rows
  bool has_all_rows = false;
};

void TransactionLists::List(ListTransactionsCommand command, Done<TransactionList> done) {
  if (running_.size() >= kMaxRunning) {
    return std::move(done)(errors::TooManyRequests(absl::StrCat(running_.size(), " lists of transactions run on shard '", context_.options.name, "', which is the limit")));
  }
  auto listing = std::make_shared<Listing>();
  command.max = std::clamp(command.max, 1, kMaxListed);
  if (command.after) {
    listing->undecided = command.after->undecided;
    listing->reached = BeforeNext(*command.after, context_.options.name);
  }
  listing->command = std::move(command);
  listing->done = std::move(done);
  const uint64_t id = ++last_;
  running_[id] = std::move(listing);
  Continue(id);
}

void TransactionLists::Continue(uint64_t id) {
  Listing& listing = *running_.find(id)->second;
  while (!listing.ahead.empty()) {
    const HeldDue due = listing.ahead.front();
    listing.ahead.pop_front();
    const std::optional<HeldState> state = context_.state.held().Find(due.id);
    const Topic* topic = state ? context_.state.FindTopic(state->topic_id) : nullptr;
    // Also if a check has moved it since the slice was read: no later slice may come to its new place.
    const bool is_there = state && state->stage == HeldStage::kWaiting && (state->parked || !listing.command.parked_only);
    const bool wanted = is_there && (listing.command.topic.empty() || (topic != nullptr && topic->definition.name == listing.command.topic));
    const bool full = static_cast<int32_t>(listing.list.transactions.size()) >= listing.command.max || listing.bytes >= kMaxBytes || listing.looked >= kMaxLooked;
    if (wanted && full) {
      listing.list.next = TransactionPlace{listing.undecided, listing.reached.due_ms, context_.options.name, listing.reached.id};
      return Finish(id);
    }
    listing.reached = due;
    ++listing.looked;
    if (wanted) Show(id, due, *state);
  }
  if (listing.at_end) {
    if (listing.undecided || listing.command.parked_only) return Finish(id);
    listing.undecided = true;
    listing.reached = {};
  } else if (listing.looked >= kMaxLooked) {
    listing.list.next = TransactionPlace{listing.undecided, listing.reached.due_ms, context_.options.name, listing.reached.id};
    return Finish(id);
  }
  ReadLine(context_, listing.undecided ? HeldLine::kHalves : HeldLine::kParked, listing.reached, kSlice, [this, id](const std::vector<HeldDue>& slice) {
    const auto still = running_.find(id);
    if (still == running_.end()) return;
    still->second->ahead.assign(slice.begin(), slice.end());
    still->second->at_end = slice.size() < kSlice;
    Continue(id);
  });
}

void TransactionLists::Show(uint64_t id, HeldDue due, const HeldState& state) {
  Listing& listing = *running_.find(id)->second;
  OpenTransaction& shown = listing.list.transactions.emplace_back();
  shown.place = {listing.undecided, due.due_ms, context_.options.name, due.id};
  shown.checks = state.checks;
  if (const Topic* topic = context_.state.FindTopic(state.topic_id)) shown.topic = topic->definition.name;
  listing.bytes += state.body_bytes;
  ++listing.unread;
  context_.log->Read(state.body, state.body_bytes, [this, id, number = listing.list.transactions.size() - 1](absl::StatusOr<common::SharedBytes> body) {
    const auto still = running_.find(id);
    if (still == running_.end()) return;
    OpenTransaction& row = still->second->list.transactions[number];
    const absl::StatusOr<HeldMessageRecord> held = body.ok() ? DecodeHeldMessage(body->view()) : body.status();
    const absl::StatusOr<MessageView> message = held.ok() ? ParseMessageRecord(held->message) : held.status();
    if (message.ok()) {  // else it is shown without what its bytes would say
      row.record = body->Sub(static_cast<size_t>(held->message.data() - body->view().data()), held->message.size());
      row.transaction_id = MakeHeldHandle(context_, HeldKind::kHalf, row.place.id, message->message_id, row.topic).value_or("");
    }
    --still->second->unread;
    if (still->second->has_all_rows) Finish(id);
  });
}

void TransactionLists::Finish(uint64_t id) {
  const auto it = running_.find(id);
  it->second->has_all_rows = true;
  if (it->second->unread > 0) return;
  const std::shared_ptr<Listing> listing = std::move(it->second);
  running_.erase(it);
  std::move(listing->done)(std::move(listing->list));
}

void TransactionLists::EndAll(const absl::Status& why) {
  for (auto& [id, listing] : std::exchange(running_, {})) std::move(listing->done)(why);
}

}  // namespace fulmar::broker
