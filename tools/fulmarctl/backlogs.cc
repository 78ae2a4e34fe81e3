#include "tools/fulmarctl/backlogs.h"

#include <algorithm>
#include <iostream>
#include <optional>

#include "absl/time/clock.h"
#include "tools/fulmarctl/classic_readers.h"
#include "tools/fulmarctl/readers.h"

namespace fulmar::ctl {
namespace {

constexpr size_t kNamed = 10;

template <class Response>
std::optional<Response> Explain(Session& session,
                                grpc::Status (InsightStub::*method)(grpc::ClientContext*,
                                                                    const admin::v1::ExplainRequest&, Response*),
                                const std::string& name) {
  admin::v1::ExplainRequest request;
  request.set_name(name);
  const auto context = session.NewContext();
  context->set_deadline(absl::ToChronoTime(absl::Now() + absl::Seconds(4)));
  InsightStub stub(session.channel());
  Response response;
  // What does not exist has no backlog.
  const grpc::Status status = (stub.*method)(context.get(), request, &response);
  if (!status.ok() && status.error_code() != grpc::StatusCode::NOT_FOUND) return std::nullopt;
  return response;
}

// A limit of 0 is none.
template <class Number>
bool IsLower(Number now, Number before) {
  return now > 0 && (before == 0 || now < before);
}

bool KeepsLess(const admin::v1::Topic& now, const admin::v1::Topic& before) {
  const admin::v1::Retention &kept = now.retention(), &was = before.retention();
  const admin::v1::Capacity &room = now.capacity(), &had = before.capacity();
  // Without a time of its own a topic has the server's, which may be shorter.
  const bool is_shorter =
      IsLower(SecondsOf(kept.time()), SecondsOf(was.time())) || SecondsOf(kept.time()) < SecondsOf(was.time());
  const bool is_smaller = room.overflow() != had.overflow() || IsLower(room.messages(), had.messages()) ||
                          IsLower(room.bytes(), had.bytes());
  // Without --keep-unconsumed, a backlog stays for ever, unless the topic has limits of its own.
  const auto wait = SecondsOf(kept.unconsumed()), waited = SecondsOf(was.unconsumed());
  const bool waits_less = HasHardLimits(was) || HasHardLimits(kept) ? wait < waited : IsLower(wait, waited);
  return is_shorter || (DropsOldMessages(room) && is_smaller) ||
         IsLower(SecondsOf(now.message_ttl()), SecondsOf(before.message_ttl())) ||
         IsLower(kept.messages(), was.messages()) || IsLower(kept.bytes(), was.bytes()) || waits_less ||
         (kept.latest_of_key() && !was.latest_of_key());
}

// Messages in channels without a subscriber are in no lag, but they wait for the group all the same.
void AddUnread(const admin::v1::DescribeGroupResponse& group, admin::v1::Reading& reading) {
  int64_t waiting = reading.backlog().lag();
  for (const admin::v1::GroupQueueState& queue : group.queues()) {
    if (queue.topic() == reading.topic())
      waiting += std::min(queue.balance().unread(), queue.next_offset() - queue.min_offset());
  }
  reading.mutable_backlog()->set_lag(waiting);
}

}  // namespace

bool HasHardLimits(const admin::v1::Retention& retention) {
  return SecondsOf(retention.time()) > 0 || retention.messages() > 0 || retention.bytes() > 0;
}

bool DropsOldMessages(const admin::v1::Capacity& room) {
  return room.overflow() >= admin::v1::OVERFLOW_DROP_OLDEST && room.overflow() != admin::v1::OVERFLOW_DROP_NEWEST &&
         (room.messages() > 0 || room.bytes() > 0);
}

Backlogs Backlogs::OfTopic(Session& session, const std::string& topic) {
  Backlogs backlogs;
  const auto answer = Explain(session, &InsightStub::ExplainTopic, topic);
  if (!answer) return backlogs;
  backlogs.readings_.assign(answer->readings().begin(), answer->readings().end());
  backlogs.topic_ = answer->description().topic();
  backlogs.held_ = answer->description().held();
  const int unnamed = answer->figures().groups() - answer->readings_size() - answer->untracked_groups_size();
  if (unnamed > 0 && SeesOnlyOwnGroups(session)) backlogs.other_teams_groups_ = unnamed;
  if (answer->readings().empty() && backlogs.other_teams_groups_ == 0)
    backlogs.without_reader_ = answer->figures().messages();
  backlogs.is_whole_ = answer->missing().empty();
  for (admin::v1::Reading& reading : backlogs.readings_) {
    if (!reading.selects_channels()) continue;
    const auto group = Explain(session, &InsightStub::ExplainGroup, reading.group());
    if (!group) {
      backlogs.is_whole_ = false;
      break;
    }
    AddUnread(group->description(), reading);
  }
  return backlogs;
}

Backlogs Backlogs::OfGroup(Session& session, const std::string& group, const std::string& topic) {
  Backlogs backlogs;
  const auto answer = Explain(session, &InsightStub::ExplainGroup, group);
  if (!answer) return backlogs;
  for (const admin::v1::Reading& reading : answer->figures().readings()) {
    if (topic.empty() || reading.topic() == topic)
      AddUnread(answer->description(), backlogs.readings_.emplace_back(reading));
  }
  backlogs.group_ = answer->description().group();
  backlogs.is_whole_ = answer->missing().empty();
  return backlogs;
}

void Backlogs::WarnOfDeletion() const {
  Warn(group_.name().empty() ? "" : ", which the retention may now remove");
  if (held_ > 0)
    std::cerr << "warning: topic " << topic_.name() << " had up to " << held_
              << " delayed messages or open transactions\n";
}

void Backlogs::WarnOfReplacement() const { Warn(" before the name was taken back"); }

void Backlogs::WarnOfFilters() const { Warn(", and skips those that no filter takes"); }

void Backlogs::WarnOfChange(const admin::v1::Topic& now) const {
  if (KeepsLess(now, topic_)) Warn(", and loses those that the new limits remove");
  if (HasMessageGroups(topic_) && !HasMessageGroups(now)) Warn(", whose message groups are no longer kept in order");
}

void Backlogs::WarnOfChange(const admin::v1::Group& now) const {
  if (now.mode() != group_.mode())
    return Warn(". Each mode keeps its own progress, so it may skip them, or repeat others");
  if (now.channels() != group_.channels() && group_.channels() == admin::v1::CHANNEL_MODE_ALL)
    return Warn(", and now gets only those of channels to which its members subscribe");
  const auto keeps_no_order = [](const admin::v1::Group& group) {
    return group.order() == admin::v1::DELIVERY_ORDER_CONCURRENT || group.order() == admin::v1::DELIVERY_ORDER_FAIR;
  };
  if (now.order() != group_.order() &&
      ((keeps_no_order(now) && !keeps_no_order(group_)) || group_.order() == admin::v1::DELIVERY_ORDER_FIFO))
    Warn(", and may now get them out of order");
}

void Backlogs::Warn(const std::string& fate) const {
  size_t backlogs = 0;
  int64_t of_others = 0;
  for (const admin::v1::Reading& reading : readings_) {
    const int64_t lag = reading.backlog().lag();
    if (lag == 0) continue;
    if (++backlogs > kNamed) {
      of_others += lag;
      continue;
    }
    std::cerr << "warning: group " << reading.group() << " had not consumed " << lag << " messages of topic "
              << reading.topic() << fate << "\n";
  }
  if (backlogs > kNamed)
    std::cerr << "warning: " << backlogs - kNamed << " more backlogs had " << of_others << " messages together\n";
  if (other_teams_groups_ > 0) {
    std::cerr << "warning: " << other_teams_groups_ << " group(s) of other teams read topic " << topic_.name()
              << ", and may not have consumed all of it\n";
  }
  if (without_reader_ > 0)
    std::cerr << "warning: topic " << topic_.name() << " had " << without_reader_
              << " messages, and no group that tracks them" << fate << "\n";
  if (!is_whole_) std::cerr << "warning: not all shards have said how many messages were not consumed yet\n";
}

}  // namespace fulmar::ctl
