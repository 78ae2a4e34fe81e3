#include "tests/simulation/accounts.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace fulmar::simulation {
namespace {

using index::Outcome;

std::string TextOf(const index::Balance& balance) {
  return absl::StrCat("offered ", balance.offered, ", waiting ", balance.waiting, ", ended ",
                      absl::StrJoin(balance.ended.of, "/"), ", unexplained ", balance.ended.unexplained);
}

}  // namespace

void Accounts::Stored(const std::string& topic, const Place& place, char tag) {
  topics_.at(topic).messages[place] = {.tag = tag, .stored = cluster_.now()};
  for (auto& [pair, book] : books_) {
    if (pair.second == topic) Offer(book, place);
  }
}

void Accounts::Subscribed(const Pair& pair) {
  if (books_.try_emplace(pair).second) ResetToBeginning(pair);
}

void Accounts::Ended(const Pair& pair, const Place& place, Outcome how) {
  Book& book = books_.at(pair);
  if (how == Outcome::kDead && HasExpired(pair.second, place)) how = Outcome::kExpired;
  book.ended[how] += static_cast<int64_t>(book.waiting.erase(place));
}

void Accounts::ResetToBeginning(const Pair& pair) {
  Topic& topic = topics_.at(pair.second);
  for (size_t shard = 0; shard < cluster_.size(); ++shard) {
    const auto state = cluster_.Ask<absl::StatusOr<broker::TopicState>>(
        [&](auto done) { cluster_.shard(shard).DescribeTopic(pair.second, done); });
    if (!state.ok()) continue;  // the shard does not have it
    for (const broker::QueueState& queue : state->queues) {
      for (int64_t offset = queue.min_offset; offset < queue.next_offset; ++offset) {
        const Place place{shard, queue.queue, offset};
        if (topic.messages.contains(place)) Offer(books_.at(pair), place);
      }
    }
  }
}

void Accounts::ResetToEnd(const Pair& pair) {
  Book& book = books_.at(pair);
  book.ended[Outcome::kSkipped] += std::ssize(std::exchange(book.waiting, {}));
}

index::Outcomes Accounts::Ends() const {
  index::Balance all;
  for (const auto& [pair, book] : books_) all += {.ended = book.ended};
  return all.ended;
}

bool Accounts::HasExpired(const std::string& topic, const Place& place) const {
  const Topic& its = topics_.at(topic);
  return its.time_to_live > absl::ZeroDuration() && cluster_.now() - its.messages.at(place).stored >= its.time_to_live;
}

void Accounts::NoteWhatIsGone(const std::string& topic, size_t shard, const broker::GroupQueueState& queue) {
  std::map<Place, Message>& messages = topics_.at(topic).messages;
  const auto end = messages.lower_bound({shard, queue.queue, queue.min_offset});
  for (auto it = messages.lower_bound({shard, queue.queue, 0}); it != end; ++it) it->second.is_gone = true;
}

std::string Accounts::Compare(const std::string& group) {
  std::map<std::string, index::Balance> said;
  for (size_t shard = 0; shard < cluster_.size(); ++shard) {
    const auto state = cluster_.Ask<absl::StatusOr<broker::GroupState>>(
        [&](auto done) { cluster_.shard(shard).DescribeGroup(group, done); });
    if (!state.ok()) return absl::StrCat("group ", group, " is not described: ", state.status().message());
    for (const broker::GroupQueueState& queue : state->queues) {
      if (!topics_.contains(queue.topic)) continue;  // retries and dead letters
      if (queue.lag != queue.balance.waiting) return absl::StrCat("the lag of ", group, " is not what waits");
      said[queue.topic] += queue.balance;
      NoteWhatIsGone(queue.topic, shard, queue);
    }
  }
  for (const auto& [topic, its] : topics_) {
    const auto book = books_.find({group, topic});
    if (book == books_.end() && said.contains(topic))
      return absl::StrCat("false lag: ", group, " has never subscribed to ", topic, ", but ", TextOf(said[topic]));
    if (book == books_.end()) continue;
    if (const std::string problem = Compare(book->first, book->second, said[topic]); !problem.empty())
      return absl::StrCat(problem, " (group ", group, ", topic ", topic, ")");
  }
  return "";
}

bool Accounts::HasEndedAtServer(const Pair& pair, const Place& place) {
  broker::FoundMessage message;
  message.topic = pair.second;
  message.queue = place.queue;
  message.offset = place.offset;
  const auto states = cluster_.Ask<absl::StatusOr<std::vector<broker::StateInGroup>>>(
      [&](auto done) { cluster_.shard(place.shard).StatesOf(message, done); });
  return std::ranges::any_of(states.value(), [&](const broker::StateInGroup& state) {
    return state.group == pair.first && state.is == broker::StateInGroup::Is::kDone;
  });
}

int64_t Accounts::OfferSkipped(const Pair& pair, Book& book, const index::Balance& said) {
  if (said.offered <= book.offered || said.ended[Outcome::kFiltered] == 0) return 0;
  for (const auto& [place, message] : topics_.at(pair.second).messages) {
    if (!message.is_gone && !book.waiting.contains(place) && !HasEndedAtServer(pair, place)) Offer(book, place);
  }
  const int64_t ended_again = std::max<int64_t>(said.offered - book.offered, 0);
  book.offered += ended_again;
  return ended_again;
}

std::string Accounts::Compare(const Pair& pair, Book& book, const index::Balance& said) {
  const Topic& topic = topics_.at(pair.second);
  // A message can have several reasons to end, and the server may choose.
  index::Outcomes at_most = book.ended, at_least = book.ended;
  const int64_t ended_again = OfferSkipped(pair, book, said);
  using enum Outcome;
  for (const Outcome how : {kAcknowledged, kDead, kFiltered, kExpired, kDropped}) at_most[how] += ended_again;
  int64_t ended = book.ended.Sum() + ended_again;
  for (const Place& place : std::set<Place>(book.waiting)) {
    if (!HasEndedAtServer(pair, place)) continue;
    const Message& message = topic.messages.at(place);
    std::vector<Outcome> reasons;
    if (message.is_gone) reasons.push_back(Outcome::kDropped);
    if (HasExpired(pair.second, place)) reasons.push_back(Outcome::kExpired);
    if (!is_wanted_(pair, message.tag)) reasons.push_back(Outcome::kFiltered);
    if (reasons.empty()) {
      return absl::StrCat("lost: message ", place.offset, " with tag ", std::string(1, message.tag), " in queue ",
                          place.queue, " of shard ", place.shard);
    }
    for (const Outcome reason : reasons) ++at_most[reason];
    if (reasons.size() == 1) ++at_least[reasons.front()];
    book.waiting.erase(place);
    ++ended;
  }
  bool agrees = said.offered == book.offered && said.waiting == std::ssize(book.waiting) && said.ended.Sum() == ended &&
                said.ended.unexplained == 0;
  for (size_t i = 0; i < index::kOutcomes; ++i)
    agrees = agrees && said.ended.of[i] >= at_least.of[i] && said.ended.of[i] <= at_most.of[i];
  book.ended = said.ended;
  if (agrees) return "";
  return absl::StrCat("wrong balance: the server says ", TextOf(said), "; the model ",
                      TextOf({.offered = book.offered, .waiting = std::ssize(book.waiting), .ended = at_most}));
}

}  // namespace fulmar::simulation
