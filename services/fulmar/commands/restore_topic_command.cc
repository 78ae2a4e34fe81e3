#include "services/fulmar/commands/restore_topic_command.h"

#include <algorithm>
#include <filesystem>
#include <iostream>
#include <map>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "services/broker/state/message_record.h"
#include "services/classic/base/consume_message.h"
#include "services/classic/wire/batch.h"
#include "services/classic/wire/properties.h"
#include "services/classic/wire/stored_message.h"
#include "services/common/base/status.h"
#include "services/common/base/status_fields.h"
#include "services/common/encoding/wire_reader.h"
#include "services/fulmar/commands/interruption.h"
#include "services/mirror/fulmar_target.h"

namespace fulmar {
namespace {

using SavedMessage = TopicInBackup::Message;

std::string ExactTextOf(int64_t time_ms) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", absl::FromUnixMillis(time_ms), absl::UTCTimeZone());
}

std::string_view ClassicNameOf(index::TopicType type) {
  switch (type) {
    case index::TopicType::kNormal:
      return "NORMAL";
    case index::TopicType::kFifo:
      return "FIFO";
    case index::TopicType::kDelay:
      return "DELAY";
    case index::TopicType::kTransaction:
      return "TRANSACTION";
    case index::TopicType::kPriority:
      return "PRIORITY";
    case index::TopicType::kLite:
      return "LITE";
    case index::TopicType::kMixed:
      break;
  }
  return "MIXED";
}

// Those that its producer gave it, and a time instead of a delay that would begin again.
std::string PropertiesToSend(std::string_view delivered, const broker::MessageView& message,
                             std::optional<int64_t> due_ms) {
  namespace property = classic::property;
  constexpr std::string_view kLeftOut[] = {"MSG_REGION",
                                           property::kDelayLevel,
                                           property::kTimerDelaySeconds,
                                           property::kTimerDelayMs,
                                           property::kTimerDeliverMs,
                                           property::kOnsDeliverMs};
  constexpr uint32_t kPriorityField = 22;
  std::string text;
  for (const classic::Property& each : classic::ParseProperties(delivered)) {
    if (std::ranges::count(kLeftOut, each.name) == 0) classic::AppendProperty(text, each.name, each.value);
  }
  for (wire::Reader in(message.system); in.Next();) {
    if (in.field() == kPriorityField) classic::AppendProperty(text, property::kPriority, absl::StrCat(in.varint()));
  }
  if (due_ms) classic::AppendProperty(text, property::kTimerDeliverMs, absl::StrCat(*due_ms));
  return text;
}

// Sends the messages in their order. Those of one queue all go to one queue again.
// Borrows: everything given.
class TopicSender {
 public:
  TopicSender(const TopicInBackup& topic, mirror::FulmarTarget& target, std::vector<mirror::TargetQueue> writable)
      : topic_(topic), target_(target), queues_(std::move(writable)) {}

  absl::Status Run() {
    const std::vector<SavedMessage>& queued = topic_.queued();
    for (size_t at = 0; at < queued.size();) {
      const std::string since = ExactTextOf(queued[at].time_ms);
      Report(since);
      if (const absl::Status stored = StoreSome(at); !stored.ok())
        return Stopped(stored, absl::StrCat("To go on, add --append --since ", since));
    }
    const std::string after_all =
        ExactTextOf(queued.empty() ? absl::ToUnixMillis(absl::Now()) : queued.back().time_ms + 1);
    for (const SavedMessage& message : topic_.delayed()) {
      Report(after_all);
      if (const absl::Status sent = SendDelayed(message); !sent.ok())
        return Stopped(sent, absl::StrCat("To send all delayed messages again, add --append --since ", after_all));
    }
    std::cout << "copied " << copied_ << " messages\n";
    return refused_ == 0 ? absl::OkStatus() : absl::DataLossError(absl::StrCat(refused_, " messages were refused"));
  }

 private:
  struct Outgoing {
    std::string id, bytes;
  };
  struct Batch {
    const mirror::TargetQueue* queue = nullptr;  // any of its shard
    std::vector<Outgoing> messages;
  };

  const mirror::TargetQueue& QueueFor(const SavedMessage& message) const {
    const int64_t number = (int64_t{message.shard} * topic_.definition()->queues) + message.queue;
    return queues_[static_cast<size_t>(number) % queues_.size()];
  }

  absl::StatusOr<Outgoing> Convert(const SavedMessage& saved, std::optional<int64_t> due_ms) const {
    FULMAR_ASSIGN_OR_RETURN(std::string record, topic_.RecordOf(saved));
    broker::Delivered delivered;
    delivered.record = common::SharedBytes(std::move(record));
    FULMAR_ASSIGN_OR_RETURN(const broker::MessageView view, broker::ParseMessageRecord(delivered.record.view()));
    const mirror::TargetQueue& queue = QueueFor(saved);
    std::string as_delivered;
    FULMAR_RETURN_IF_ERROR(classic::AppendDelivered(delivered, {queue.topic, "", {}}, as_delivered));
    std::string_view bytes = as_delivered;
    FULMAR_ASSIGN_OR_RETURN(classic::StoredMessage message, classic::TakeStoredMessage(bytes));
    const std::string properties = PropertiesToSend(message.properties, view, due_ms);
    message.properties = properties;
    message.queue = queue.id;
    Outgoing out{std::string(view.message_id), ""};
    classic::AppendStoredMessage(message, out.bytes);
    return out;
  }

  // One request to each shard, with the messages from `at` on. It moves `at` behind them.
  absl::Status StoreSome(size_t& at) {
    constexpr size_t kEnoughBytes = 1 << 20;
    const size_t end = std::min(topic_.queued().size(), at + classic::kMaxBatchEntries);
    std::map<std::string, Batch> batches;
    for (size_t bytes = 0; at < end && bytes < kEnoughBytes; ++at) {
      const mirror::TargetQueue& queue = QueueFor(topic_.queued()[at]);
      Batch& batch = batches[queue.shard];
      batch.queue = &queue;
      FULMAR_ASSIGN_OR_RETURN(batch.messages.emplace_back(), Convert(topic_.queued()[at], std::nullopt));
      bytes += batch.messages.back().bytes.size();
    }
    for (auto& [shard, batch] : batches) FULMAR_RETURN_IF_ERROR(Store(batch));
    return absl::OkStatus();
  }

  // A message that the cluster can never take must not keep the others out.
  absl::Status Store(Batch& batch) {
    while (!batch.messages.empty()) {
      std::string bytes;
      for (const Outgoing& message : batch.messages) bytes += message.bytes;
      const absl::Status stored = target_.Store(*batch.queue, std::move(bytes));
      if (stored.ok()) break;
      const ErrorFields fields = FieldsOf(stored);
      if (fields.reason != Reason::kCopyRefused || fields.number >= batch.messages.size()) return stored;
      const auto refused = batch.messages.begin() + static_cast<ptrdiff_t>(fields.number);
      std::cerr << "message " << refused->id << " was refused: " << stored.message() << "\n";
      ++refused_;
      batch.messages.erase(refused);
    }
    copied_ += batch.messages.size();
    return absl::OkStatus();
  }

  absl::Status SendDelayed(const SavedMessage& saved) {
    FULMAR_ASSIGN_OR_RETURN(const Outgoing out, Convert(saved, saved.time_ms));
    std::string_view bytes = out.bytes;
    FULMAR_ASSIGN_OR_RETURN(const classic::StoredMessage message, classic::TakeStoredMessage(bytes));
    FULMAR_RETURN_IF_ERROR(Annotate(target_.Send(QueueFor(saved), message), "message " + out.id));
    ++copied_;
    return absl::OkStatus();
  }

  void Report(const std::string& since) {
    if (absl::Now() < reported_ + absl::Seconds(2)) return;
    reported_ = absl::Now();
    std::cerr << "copied " << copied_ << " messages; the rest is --since " << since << "\n";
  }

  absl::Status Stopped(const absl::Status& why, std::string_view remedy) const {
    return {why.code(), absl::StrCat(why.message(), ". ", copied_, " messages were copied. ", remedy,
                                     "; some of them may then come twice")};
  }

  const TopicInBackup& topic_;
  mirror::FulmarTarget& target_;
  const std::vector<mirror::TargetQueue> queues_;
  size_t copied_ = 0, refused_ = 0;
  absl::Time reported_ = absl::Now();
};

absl::StatusOr<mirror::Caller::Options> CallerOptionsOf(const RestoreTopicArguments& arguments) {
  mirror::Caller::Options options{{arguments.endpoint}, arguments.tls, arguments.authority, arguments.access_key, ""};
  if (arguments.secret_file.empty()) return options;
  common::PosixFiles files;
  FULMAR_ASSIGN_OR_RETURN(options.secret, common::ReadWholeFile(files, arguments.secret_file));
  absl::StripAsciiWhitespace(&options.secret);
  return options;
}

absl::StatusOr<std::unique_ptr<common::File>> FileWithoutName(common::Files& files) {
  std::error_code error;
  const std::filesystem::path folder = std::filesystem::temp_directory_path(error);
  if (error) return absl::InvalidArgumentError("TMPDIR names no folder: " + error.message());
  const std::string path = folder / absl::StrCat("fulmar-topic-", absl::Hex(common::SystemRandom().Next()));
  FULMAR_ASSIGN_OR_RETURN(std::unique_ptr<common::File> file, files.Open(path, common::OpenMode::kCreate));
  FULMAR_RETURN_IF_ERROR(files.Remove(path));
  return file;
}

absl::Status ReadTopic(const RestoreTopicArguments& arguments, TopicInBackup& topic) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<LogBackup> backups,
                          ChooseBackups(arguments.from, {arguments.at, arguments.partial}));
  for (const LogBackup& shard : backups) {
    if (shard.part.log != &DataDirs::broker_log) continue;
    std::cout << TextOf(shard) << std::flush;
    if (!shard.exists()) continue;
    FULMAR_RETURN_IF_ERROR(
        Annotate(topic.Add(shard, {ProgressOf(shard.part), std::nullopt, arguments.partial}), shard.name));
  }
  if (!topic.definition()) {
    return absl::NotFoundError(absl::StrCat("these generations have no topic '", arguments.selection.topic,
                                            "'. If it was deleted long before them, choose earlier ones with --at"));
  }
  for (const std::string& shard : index::HoldersOf(*topic.definition())) {
    const absl::Status found = BackupOf(backups, shard).status();
    if (found.ok()) continue;
    const std::string lack = absl::StrCat("the topic was also on shard '", shard, "', but ", found.message());
    if (!arguments.partial) return absl::DataLossError(lack + ". With --partial, you get what is there");
    std::cout << "INCOMPLETE: " << lack << "\n";
  }
  return absl::OkStatus();
}

void SayWhatIsCopied(const TopicInBackup& topic, const std::string& to, bool exists) {
  const std::vector<SavedMessage>& queued = topic.queued();
  std::cout << "Topic " << to << " gets " << queued.size() << " messages";
  if (!queued.empty())
    std::cout << ", stored from " << ExactTextOf(queued.front().time_ms) << " to "
              << ExactTextOf(queued.back().time_ms);
  if (!topic.delayed().empty()) std::cout << ", and " << topic.delayed().size() << " that were still delayed";
  std::cout << ".\nIts groups get all of them, also those that they had consumed. "
            << "Messages that were sent after these generations are missing.\n";
  if (topic.definition()->type == index::TopicType::kLite)
    std::cout
        << "The copies get new offsets in their channels. A reader that has kept an offset must not resume by it.\n";
  if (topic.open_transactions() > 0)
    std::cout << topic.open_transactions() << " half messages are left out, because their transactions were open.\n";
  if (topic.namesakes() > 1)
    std::cout << "They are from " << topic.namesakes()
              << " topics that had this name; --since leaves out earlier ones.\n";
  if (!exists)
    std::cout << "The topic is created with its type and number of queues. Its other settings get their defaults.\n";
  std::cout << std::flush;
}

absl::StatusOr<bool> HasHadMessages(mirror::FulmarTarget& target, const std::string& topic) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<mirror::TargetQueue> queues, target.Find(topic));
  for (const mirror::TargetQueue& queue : queues) {
    FULMAR_ASSIGN_OR_RETURN(const int64_t end, target.End(queue));
    if (end > 0) return true;
  }
  return false;
}

// A registry needs a moment to learn of a new topic.
absl::StatusOr<std::vector<mirror::TargetQueue>> AwaitWritableQueues(mirror::FulmarTarget& target,
                                                                     const std::string& topic) {
  const absl::Time deadline = absl::Now() + absl::Seconds(10);
  absl::StatusOr<std::vector<mirror::TargetQueue>> queues = target.Find(topic);
  for (; !queues.ok() && absl::Now() < deadline; queues = target.Find(topic)) absl::SleepFor(absl::Milliseconds(200));
  if (queues.ok()) std::erase_if(*queues, [](const mirror::TargetQueue& queue) { return !queue.writable; });
  return queues;
}

}  // namespace

absl::Status RestoreTopic(const RestoreTopicArguments& arguments) {
  const std::string& to = arguments.to.empty() ? arguments.selection.topic : arguments.to;
  if (mirror::IsOfGroup(to))
    return absl::InvalidArgumentError(absl::StrCat("topic '", to, "' belongs to a group: name another one with --to"));
  const Interruption interruption("to go on, add --append and the last --since that was printed");
  const common::SystemClock clock;
  FULMAR_ASSIGN_OR_RETURN(mirror::Caller::Options options, CallerOptionsOf(arguments));
  mirror::FulmarTarget target(std::move(options), clock);
  FULMAR_ASSIGN_OR_RETURN(const bool exists, target.HasTopic(to));  // first, because reading takes long
  FULMAR_ASSIGN_OR_RETURN(const bool is_used, exists ? HasHadMessages(target, to) : false);

  common::PosixFiles files;
  FULMAR_ASSIGN_OR_RETURN(std::unique_ptr<common::File> file, FileWithoutName(files));
  TopicInBackup topic(arguments.selection, std::move(file));
  FULMAR_RETURN_IF_ERROR(ReadTopic(arguments, topic));
  SayWhatIsCopied(topic, to, exists);
  if (is_used && !arguments.append) {
    return absl::AlreadyExistsError(
        absl::StrCat("topic '", to,
                     "' has had messages, so nothing was copied. Its groups would get old messages after newer ones, "
                     "and perhaps twice. Accept that with --append, or name another topic with --to"));
  }
  if (arguments.dry_run) {
    std::cout << "Nothing was changed.\n";
    return absl::OkStatus();
  }
  FULMAR_RETURN_IF_ERROR(target.EnsureTopic(to, ClassicNameOf(topic.definition()->type), topic.definition()->queues));
  FULMAR_ASSIGN_OR_RETURN(std::vector<mirror::TargetQueue> queues, AwaitWritableQueues(target, to));
  if (topic.definition()->type == index::TopicType::kLite && !queues.front().is_lite) {
    return absl::FailedPreconditionError(absl::StrCat(
        "topic '", to,
        "' is not of type lite and would lose the channels, so nothing was copied; name another with --to"));
  }
  return TopicSender(topic, target, std::move(queues)).Run();
}

}  // namespace fulmar
