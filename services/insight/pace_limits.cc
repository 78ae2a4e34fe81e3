#include "services/insight/pace_limits.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "services/insight/findings.h"

namespace fulmar::insight {
namespace {

// What the connected consumers of one topic have to do, on all shards together.
struct Crew {
  explicit Crew(const v1::Reading& of) : reading(of), backlog(of.backlog()), members(of.workers_size()) {
    for (const v1::Worker& worker : of.workers()) {
      if (worker.owns_queues()) {
        ++owners;
        owners_of_busy_queues += worker.busy_queues() > 0 ? 1 : 0;
      } else if (worker.holds() == 0) {
        ++idle;
      }
      if (worker.holds() > busiest->holds()) busiest = &worker;
    }
  }

  bool IsHeldBack(v1::Reading::HoldBack reason) const { return std::ranges::count(reading.held_back(), reason) > 0; }
  bool OnlyOwnsQueues() const { return owners > 0 && owners == members; }
  int64_t begun() const { return backlog.in_flight() + backlog.waiting_retry(); }

  const v1::Reading& reading;
  const v1::Backlog& backlog;
  const v1::Worker* busiest = &v1::Worker::default_instance();
  int members, idle = 0;
  int owners = 0, owners_of_busy_queues = 0;  // of whole queues
};

struct PaceLimit {
  const char* name;
  bool (*applies)(const Crew&);
  const char* text;
  const char* remedy;
};

// The first that applies is the answer. Those that rule out more consumers come first.
constexpr PaceLimit kPaceLimits[] = {
    {"broadcast", [](const Crew& crew) { return crew.reading.is_broadcast(); },
     "Each client of a broadcast group gets every message, and the lag is that of the slowest.",
     "More consumers cannot help. Give that client more threads."},
    {"channels", [](const Crew& crew) { return crew.reading.selects_channels(); }, "", ""},  // A note says the rest.
    {"held_back",
     [](const Crew& crew) {
       return crew.IsHeldBack(v1::Reading::TOO_MANY_OUT) || crew.IsHeldBack(v1::Reading::TOO_MANY_RETRIES) ||
              crew.IsHeldBack(v1::Reading::EARLIER_SHARD);
     },
     "", "More consumers get nothing while the server holds messages back."},
    {"keys", [](const Crew& crew) { return crew.IsHeldBack(v1::Reading::KEYS_AT_LIMIT); }, "",
     "More consumers or threads help only if a consumer holds more messages than it has threads."},
    {"queues",
     [](const Crew& crew) {
       const int queues = crew.reading.queues(), busy = crew.reading.busy_queues();
       return crew.OnlyOwnsQueues() && busy > 0 && (crew.members >= queues || crew.owners_of_busy_queues >= busy);
     },
     "Each queue serves one classic member. Members: {members}. Queues: {queues}, of which {busy_queues} have a lag.",
     "More members cannot help. More threads in each can, unless its listener is ordered. Consumers that use POP or "
     "gRPC share all queues. More queues help only with new messages."},
    {"one_member",
     [](const Crew& crew) {
       const int64_t holds = crew.busiest->holds();
       return crew.idle > 0 && holds > 1 && 5 * holds >= 4 * crew.backlog.lag();
     },
     "The client {holder} holds {held} of these messages. Members that have none: {idle}.",
     "More consumers cannot help. A simple consumer or HTTP caller should ask for fewer messages at a time. For push "
     "and POP consumers, lower the group's `--max-per-member`."},
    {"order",
     [](const Crew& crew) {
       const int64_t first_in_line = crew.backlog.lag() - crew.backlog.waiting_in_order();
       return crew.backlog.waiting_in_order() > 0 &&
              (first_in_line <= crew.members || (crew.idle > 0 && first_in_line <= crew.begun()));
     },
     "The other messages wait for earlier ones to keep their order.",
     "More consumers cannot help. Spread the messages over more message groups, or use `--order fair` if they need no "
     "order."},
    {"all_delivered",
     [](const Crew& crew) {
       return crew.backlog.has_in_rate() && crew.backlog.in_rate() == 0 && crew.begun() >= crew.backlog.lag();
     },
     "Consumers have already received all of these messages.", "More consumers would get only new ones."},
    {"members_with_queues", [](const Crew& crew) { return crew.OnlyOwnsQueues(); },
     "Each queue serves one classic member. Members: {members}. Queues: {queues}, of which {busy_queues} have a lag.",
     "More members help, up to one for each queue. So do more threads, unless the listener is ordered."},
    {"members_busy", [](const Crew& crew) { return crew.idle == 0 && crew.IsHeldBack(v1::Reading::MEMBER_FULL); },
     "Each member holds as much as it may, and the other messages wait on the server for the next one that has room.",
     "More consumers help. More threads help if all are at work. If some are idle, set `--max-per-member` to at least "
     "a consumer's number of threads."},
    {"unknown", [](const Crew&) { return true; }, "", "More consumers or threads may help."},
};

void AppendSentence(const std::string& sentence, std::string& text) {
  if (!sentence.empty()) absl::StrAppend(&text, " ", sentence);
}

}  // namespace

void AddLimitOfPace(const v1::Reading& reading, v1::Finding& verdict) {
  const Crew crew(reading);
  const PaceLimit& limit =
      *std::ranges::find_if(kPaceLimits, [&crew](const PaceLimit& one) { return one.applies(crew); });
  const Arguments figures{
      {"members", absl::StrCat(crew.members)},    {"idle", absl::StrCat(crew.idle)},
      {"holder", crew.busiest->client_id()},      {"held", absl::StrCat(crew.busiest->holds())},
      {"queues", absl::StrCat(reading.queues())}, {"busy_queues", absl::StrCat(reading.busy_queues())}};
  Arguments named{{"limit", limit.name}};
  for (const auto& figure : figures) {
    if (std::string_view(limit.text).contains(absl::StrCat("{", figure.first, "}"))) named.insert(figure);
  }
  const v1::Finding words = FindingOf({limit.name, verdict.severity(), limit.text, limit.remedy}, named);
  verdict.mutable_arguments()->insert(named.begin(), named.end());
  AppendSentence(words.text(), *verdict.mutable_text());
  AppendSentence(words.remedy(), *verdict.mutable_remedy());
}

}  // namespace fulmar::insight
