#include "tests/simulation/history.h"

#include <algorithm>
#include <optional>
#include <string_view>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace fulmar::simulation {
namespace {

std::string Text(const History::Place& place) { return absl::StrCat(place.topic, "/", place.queue, "/", place.offset); }

// A body without what only makes it long.
std::string_view Name(std::string_view body) { return body.substr(0, body.find('x')); }

// "<message group>:<number>:...", nothing when the message has no order.
std::optional<std::pair<std::string, int64_t>> OrderOf(const std::string& body) {
  const std::vector<std::string> parts = absl::StrSplit(body, ':');
  int64_t number = 0;
  if (parts.size() < 3 || !absl::SimpleAtoi(parts[1], &number)) return std::nullopt;
  return std::pair(parts[0], number);
}

}  // namespace

void History::Problem(std::string what) {
  if (problems_.size() < 20) problems_.push_back(std::move(what));
}

void History::Tried(const std::string& body, absl::Time due) {
  const size_t number = tried_.size();  // before there is an entry for it
  tried_[body] = {due, number};
}

void History::Asked(const std::string& group, const std::string& topic, char tag) { asked_[group].try_emplace({topic, tag}, tried_.size()); }

bool History::IsFor(const std::string& group, const std::string& topic, const std::string& body) const {
  const auto members = asked_.find(group);
  if (members == asked_.end()) return true;
  const auto was_asked_at = [&](const std::string& place) {
    const auto since = members->second.find({place, TagOf(body)});
    return since != members->second.end() && tried_.at(body).number >= since->second;
  };
  // Filters move with their topic. But a shard that is cut off from the offset service cannot hear of one that is new on the topic's next shard.
  return was_asked_at(topic) || was_asked_at(topic.substr(0, topic.find(kElsewhere)));
}

void History::Stored(const std::string& topic, const std::string& body) { stored_.emplace(body, topic); }

void History::RolledBack(const std::string& body) {
  rolled_back_.insert(body);
  if (committed_at_.contains(body)) Problem(absl::StrCat(Name(body), " was delivered, then rolled back"));
}

void History::StoredAt(const Place& place, const std::string& body) {
  const auto [at, inserted] = at_.emplace(place, body);
  if (!inserted && at->second != body) Problem(absl::StrCat(Text(place), " held ", Name(at->second), ", now ", Name(body)));
}

void History::Delivered(const std::string& group, const std::vector<Delivery>& deliveries, Term term, absl::Duration at, absl::Time wall) {
  std::set<const Line*> begun;
  for (const auto& [place, body, handle, invisible] : deliveries) {
    ++deliveries_;
    Tell(group, place, at, absl::StrCat("delivered in term ", term.value, " for ", absl::FormatDuration(invisible)));
    const auto tried = tried_.find(body);
    if (tried == tried_.end()) return Problem(absl::StrCat("invented: ", Name(body)));
    if (wall < tried->second.due) Problem(absl::StrCat(Name(body), " came ", absl::FormatDuration(tried->second.due - wall), " early"));
    StoredAt(place, body);
    if (place.topic == "transaction") {
      if (rolled_back_.contains(body)) Problem(absl::StrCat(Name(body), " came, although it was rolled back"));
      if (committed_at_.emplace(body, place).first->second != place) Problem(absl::StrCat(Name(body), " was committed twice"));
    }
    Term& newest = newest_term_[term.value >= kTermsElsewhere ? 1 : 0];
    if (term < newest) Problem(absl::StrCat("the leader of term ", term.value, " delivered ", Name(body), " after that of term ", newest.value));
    newest = std::max(newest, term);

    Line& line = LineOf(group, place);
    if (begun.insert(&line).second) EndBefore(group, line, place, term, at);
    CheckEnded(group, place, term);
    const auto before = line.find(place);
    const bool asked_before = before != line.end() && (before->second.asked || before->second.asked_before);
    line[place] = {.term = term, .handle = handle, .until = at + invisible, .asked_before = asked_before, .answered = {}};
    term_of_handle_[handle] = term;
    CheckOrder(group, place, body);
    delivered_.insert({group, body});
  }
}

void History::EndBefore(const std::string& group, Line& line, const Place& first, Term term, absl::Duration at) {
  while (!line.empty() && line.begin()->first < first) {
    const auto& [place, open] = *line.begin();
    if (!open.asked && !(open.asked_before && open.term != term)) Problem(absl::StrCat(group, " got ", Text(first), " while ", Text(place), " was open:", stories_[{group, place}]));
    if (open.answered.has_value()) ended_[{group, place}] = {term, at};
    if (!open.answered.has_value()) ended_unanswered_[{group, place}] = term;
    line.erase(line.begin());
  }
}

void History::CheckEnded(const std::string& group, const Place& place, Term term) {
  if (const auto unanswered = ended_unanswered_.extract({group, place}); unanswered && unanswered.mapped() != term) EndNothingBehind(group, place);
  const auto ended = ended_.find({group, place});
  if (ended == ended_.end()) return;
  const Ack ack = ended->second;
  ended_.erase(ended);
  for (const auto& [earlier, told] : late_[&LineOf(group, place)])
    if (earlier < place && told >= ack.term) return;
  ++undone_;
  const absl::Duration later = last_ack_[ack.term] - ack.at;
  if (term != ack.term && later <= ack_window_) return EndNothingBehind(group, place);
  Problem(absl::StrCat(group, " got ", Text(place), " again, which ended in term ", ack.term.value, ", whose leader took acknowledgements for ",
                       absl::FormatDuration(later), " after that:", stories_[{group, place}]));
}

// The end of `place` was undone. What the next leader was told of those behind it in their message group meanwhile was void.
void History::EndNothingBehind(const std::string& group, const Place& place) {
  const auto order = OrderOf(at_[place]);
  if (!order.has_value()) return;
  for (auto it = ended_.upper_bound({group, place}); it != ended_.end() && it->first.first == group && it->first.second.topic == place.topic;) {
    const auto other = OrderOf(at_[it->first.second]);
    it = other.has_value() && other->first == order->first ? ended_.erase(it) : std::next(it);
  }
}

History::Line& History::LineOf(const std::string& group, const Place& place) {
  const auto order = OrderOf(at_[place]);
  return lines_[{group, order.has_value() ? order->first : Text(place)}];
}

void History::Tell(const std::string& group, const Place& place, absl::Duration at, std::string_view what) {
  absl::StrAppend(&stories_[{group, place}], "\n    ", absl::FormatDuration(at), " ", what);
}

void History::CheckOrder(const std::string& group, const Place& place, const std::string& body) {
  const auto order = OrderOf(body);
  if (!order.has_value() || delivered_.contains({group, body})) return;
  int64_t& newest = newest_.try_emplace({group, order->first}, -1).first->second;
  const bool in_turn = asked_.contains(group) ? order->second > newest : order->second == newest + 1;
  // What nobody wanted comes when a member wants it. The later messages of its message group then come again.
  const bool skip_undone = !in_turn && !IsFor(group, place.topic, body);
  if (!in_turn && !skip_undone) Problem(absl::StrCat(group, " got ", Name(body), " after number ", newest));
  newest = std::max(newest, order->second);
  if (!skip_undone) return;
  EndNothingBehind(group, place);
  Line& line = LineOf(group, place);
  line.erase(line.upper_bound(place), line.end());
}

void History::AcknowledgementCame(const std::string& group, const Place& place) {
  Line& line = LineOf(group, place);
  const auto open = line.find(place);
  if (open == line.end()) return;
  open->second.asked = true;
  open->second.asked_as_next = open->second.asked_as_next || open == line.begin();
}

void History::NoteIfLate(const std::string& group, const Place& place, const std::string& handle, Term term) {
  const Line& line = LineOf(group, place);
  const auto open = line.find(place);
  const bool is_last_delivery = open != line.end() && open->second.handle == handle;
  const bool is_first_report = reported_.insert(handle).second;
  if (!is_last_delivery && (term_of_handle_[handle] < term || is_first_report)) late_[&line].emplace_back(place, term);
}

void History::Acknowledged(const std::string& group, const Place& place, const std::string& handle, Term term, absl::Duration came, absl::Duration at) {
  ++acknowledged_;
  last_ack_[term] = std::max(last_ack_[term], came);  // an answer that has waited says nothing of acknowledgements that came meanwhile
  Tell(group, place, at, absl::StrCat("acknowledged in term ", term.value));
  Line& line = LineOf(group, place);
  const auto open = line.find(place);
  // Delivered by a leader that nobody heard any more, or again since: the answer may wait for the offset service.
  if (open == line.end() || open->second.handle != handle) return;
  const bool next = open == line.begin();
  if (!open->second.asked_as_next && open->second.until <= at) return;
  // A later leader may know of an older delivery only, whose time ends before that of this one.
  if (next || open->second.term == term) open->second.answered = {term, at};
  if (!next) return;
  // It ended, and with it what was acknowledged behind it. A millisecond is as exact as brokers are.
  do {
    ended_[{group, line.begin()->first}] = {term, at};
    line.erase(line.begin());
  } while (!line.empty() && line.begin()->second.answered.has_value() && line.begin()->second.answered->term == term &&
           line.begin()->second.until > at + absl::Milliseconds(1));
}

void History::Kept(const std::string& shard, const index::QueueProgress& progress) {
  Cursor& cursor = cursors_[shard][{progress.group, progress.topic_id, progress.queue}];
  if (progress.cursor > cursor.offset) cursor = {progress.cursor, progress.counts ? progress.counts->also_offered : 0};
}

void History::Claimed(const std::string& shard, const std::vector<index::QueueProgress>& progress) {
  std::map<InQueue, Cursor> now;
  for (const index::QueueProgress& entry : progress)
    now[{entry.group, entry.topic_id, entry.queue}] = {entry.cursor, entry.counts ? entry.counts->also_offered : INT64_MAX};
  for (const auto& [key, cursor] : cursors_[shard]) {
    const bool skip_undone = asked_.contains(std::get<0>(key)) && now[key].offered_again > cursor.offered_again;
    if (now[key].offset < cursor.offset && !skip_undone)
      Problem(absl::StrCat("progress of ", std::get<0>(key), " in ", std::get<1>(key), "/", std::get<2>(key), " went back from ", cursor.offset, " to ", now[key].offset));
  }
}

// Asked each second: what was missing the last time is looked for first.
bool History::AllDelivered(const std::vector<std::string>& groups) {
  if (missing_.has_value() && !delivered_.contains(*missing_)) return false;
  for (const auto& [body, topic] : stored_) {
    for (const std::string& group : groups) {
      if (delivered_.contains({group, body}) || !IsFor(group, topic, body)) continue;
      missing_ = {group, body};
      return false;
    }
  }
  return true;
}

// For people: delayed messages and transactions have a place only once they were delivered.
std::string History::WhereIs(const std::string& body) const {
  const auto found = std::find_if(at_.begin(), at_.end(), [&](const auto& at) { return at.second == body; });
  return found == at_.end() ? "" : absl::StrCat(", at ", Text(found->first));
}

void History::Finish(const std::vector<std::string>& groups) {
  for (const auto& [body, topic] : stored_)
    for (const std::string& group : groups)
      if (!delivered_.contains({group, body}) && IsFor(group, topic, body)) Problem(absl::StrCat("lost: ", topic, " ", Name(body), " for ", group, WhereIs(body)));
}

}  // namespace fulmar::simulation
