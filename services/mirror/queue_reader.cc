#include "services/mirror/queue_reader.h"

#include <algorithm>
#include <iterator>

#include "absl/strings/str_cat.h"
#include "services/classic/wire/properties.h"
#include "services/classic/wire/stored_message.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::mirror {
namespace {

absl::StatusOr<std::deque<Copy>> CopiesOf(const SourceQueue& queue, std::string_view bytes) {
  std::deque<Copy> copies;
  int64_t order_ms = 0;
  while (!bytes.empty()) {
    FULMAR_ASSIGN_OR_RETURN(classic::StoredMessage message, classic::TakeStoredMessage(bytes));
    Copy& copy = copies.emplace_back();
    copy.origin = {queue, message.offset, message.store_ms};
    copy.order_ms = order_ms = std::max(order_ms, message.store_ms);
    std::string properties;
    classic::AppendProperty(properties, classic::property::kMirrored, copy.origin.ToText());
    for (const classic::Property& each : classic::ParseProperties(message.properties)) {
      if (each.name != classic::property::kMirrored) classic::AppendProperty(properties, each.name, each.value);
      copy.is_request |= each.name == classic::property::kReplyToClient;
    }
    if (properties.size() > classic::kMaxPropertyBytes)
      return absl::FailedPreconditionError("the properties of message " + copy.origin.ToText() +
                                           " leave no room to note its origin");
    message.properties = properties;
    classic::AppendStoredMessage(message, copy.bytes);
  }
  return copies;
}

}  // namespace

absl::Status QueueReader::Seek(int64_t time_ms) {
  int64_t offset = 0;
  if (time_ms > 0) {
    FULMAR_ASSIGN_OR_RETURN(offset, source_.OffsetNear(queue_, time_ms - 1));
  }
  while (true) {
    FULMAR_ASSIGN_OR_RETURN(const Source::Pulled pulled, source_.Pull(queue_, offset));
    FULMAR_ASSIGN_OR_RETURN(const std::deque<Copy> copies, CopiesOf(queue_, pulled.messages));
    const auto first =
        std::find_if(copies.begin(), copies.end(), [&](const Copy& copy) { return copy.origin.store_ms >= time_ms; });
    if (first == copies.end() && pulled.next > offset) {
      offset = pulled.next;
      continue;
    }
    place_.next = first == copies.end() ? std::min(offset, pulled.end) : first->origin.offset;
    place_.last_offset = -1;
    place_.last_ms = time_ms - 1;
    // What the source had deleted before is nothing that the mirror has left out.
    if (place_.begin < 0 || place_.begin > place_.next) place_.begin = place_.next > pulled.min ? place_.next : 0;
    checked_on_ = pulled.connection;
    return absl::OkStatus();
  }
}

absl::StatusOr<bool> QueueReader::IsUnchanged() {
  FULMAR_ASSIGN_OR_RETURN(const Source::Pulled pulled, source_.Pull(queue_, place_.last_offset));
  if (place_.last_offset < pulled.min) return true;  // deleted for its age
  FULMAR_ASSIGN_OR_RETURN(const std::deque<Copy> copies, CopiesOf(queue_, pulled.messages));
  return !copies.empty() && copies.front().origin == Origin{queue_, place_.last_offset, place_.last_ms};
}

absl::Status QueueReader::CheckShared(const Place& was) {
  std::map<int64_t, int64_t> samples = was.samples;
  if (was.last_offset >= 0) samples[was.last_offset] = was.last_ms;
  const auto after = samples.lower_bound(place_.next);
  if (after == samples.begin()) return absl::OkStatus();
  const auto [offset, time_ms] = *std::prev(after);
  FULMAR_ASSIGN_OR_RETURN(const Source::Pulled pulled, source_.Pull(queue_, offset));
  FULMAR_ASSIGN_OR_RETURN(const std::deque<Copy> copies, CopiesOf(queue_, pulled.messages));
  if (copies.empty() || copies.front().origin.offset != offset || copies.front().origin.store_ms == time_ms)
    return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat("queue ", queue_.id, " of RocketMQ's broker '", queue_.broker,
                                                    "' has older messages that are not those that were copied, so it "
                                                    "is of another cluster; use another mirror.data for it"));
}

absl::Status QueueReader::GoBack() {
  const Place before = place_;
  const int64_t was = place_.next;
  FULMAR_RETURN_IF_ERROR(Seek(place_.last_ms + 1));
  if (absl::Status shared = CheckShared(before); !shared.ok()) {
    place_ = before;
    Recheck();
    return shared;
  }
  if (place_.next >= was) {
    place_.next = was;  // the next pull counts what was deleted meanwhile
    return absl::OkStatus();
  }
  place_.samples.erase(place_.samples.lower_bound(place_.next), place_.samples.end());
  cut_ = std::min(cut_.value_or(place_.next), place_.next);
  FULMAR_LOG(
      kWarn, "mirror_source_went_back",
      {{"topic", queue_.topic},
       {"broker", queue_.broker},
       {"queue", queue_.id},
       {"from", was},
       {"to", place_.next},
       {"effect", "RocketMQ has lost messages that were copied; those that took their offsets are copied, too"}});
  return absl::OkStatus();
}

absl::StatusOr<std::deque<Copy>> QueueReader::Read() {
  if (place_.begin < 0) FULMAR_RETURN_IF_ERROR(Seek(from_ms_));
  while (true) {
    FULMAR_ASSIGN_OR_RETURN(const Source::Pulled pulled, source_.Pull(queue_, place_.next));
    // A topic can be deleted, made anew and filled between two looks.
    if (place_.next >= end_ && !pulled.messages.empty()) Recheck();
    end_ = pulled.end;
    bool unchanged = place_.next <= pulled.end;
    if (unchanged && pulled.connection != checked_on_) {
      FULMAR_ASSIGN_OR_RETURN(unchanged, place_.last_offset < 0 ? false : IsUnchanged());
    }
    if (!unchanged) {
      FULMAR_RETURN_IF_ERROR(GoBack());
      continue;
    }
    checked_on_ = pulled.connection;
    if (!pulled.messages.empty() || pulled.next <= place_.next) return CopiesOf(queue_, pulled.messages);
    FULMAR_LOG(kError, "mirror_missed_messages",
               {{"topic", queue_.topic},
                {"broker", queue_.broker},
                {"queue", queue_.id},
                {"from", place_.next},
                {"to", pulled.next},
                {"why", "RocketMQ has deleted them before they were copied"}});
    place_.missed += pulled.next - place_.next;
    place_.next = pulled.next;
  }
}

void QueueReader::Done(const Origin& origin) {
  // The first one stays. Of the others, multiples of 16 stay for 64 messages, those of 32 for 128, and so on.
  if (place_.samples.empty() || origin.offset % 16 == 0) {
    place_.samples[origin.offset] = origin.store_ms;
    std::erase_if(place_.samples, [&, first = place_.samples.begin()->first](const auto& sample) {
      return sample.first != first && (origin.offset - sample.first) / 4 >= (sample.first & -sample.first);
    });
  }
  place_.next = origin.offset + 1;
  place_.last_offset = origin.offset;
  place_.last_ms = origin.store_ms;
}

}  // namespace fulmar::mirror
