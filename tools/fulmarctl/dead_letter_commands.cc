// Dead letters. The server does `retry`, `redrive` and `dismiss`, in batches, and notes in the progress of the group FULMAR_REDRIVE what it has sent.
#include <algorithm>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "services/broker/api/redrive_group.h"
#include "services/common/system/progress_lines.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/lookup_commands.h"
#include "tools/fulmarctl/message_output.h"
#include "tools/fulmarctl/output.h"
#include "tools/fulmarctl/readers.h"
#include "tools/fulmarctl/messaging.h"

namespace fulmar::ctl {
namespace {

using admin::v1::AdminService;
using nlohmann::ordered_json;

constexpr int kSmallBatch = 200;
constexpr absl::Duration kColdReads = absl::Seconds(60);  // such a batch may read from object storage

std::string PropertyOf(const v2::Message& letter, const char* key) {
  const auto found = letter.user_properties().find(key);
  return found == letter.user_properties().end() ? "" : found->second;
}

// The whole name of the topic that it came from; empty: it does not say.
std::string OriginOf(const v2::Message& letter) {
  const std::string& origin = letter.system_properties().dead_letter_queue().topic();
  return origin.empty() ? PropertyOf(letter, "ARCHIVE_TOPIC") : origin;
}

int RedrivesOf(const v2::Message& letter) {
  int count = 0;
  return absl::SimpleAtoi(PropertyOf(letter, "FULMAR_REDRIVE_COUNT"), &count) ? std::max(count, 0) : 0;
}

struct Selection {
  std::string group, tags;
  std::vector<std::string> properties;
  int max = 1000000;
};

struct RedriveArguments : Selection {
  std::string to;
  double rate = 0;
  int max_redrives = 3;
  bool dry_run = false;
};

void AddSelection(CLI::App& command, Selection& selection) {
  command.add_option("GROUP", selection.group, "The consumer group")->required();
  command.add_option("--tag", selection.tags, "Only these tags: \"a || b\"")->check(NotBlank());
  command.add_option("--property", selection.properties, "Only messages with this property: KEY=VALUE (may be repeated; all must match)")->allow_extra_args(false);
  command.add_option("--max", selection.max, "At most this many messages")->check(CLI::Range(1, 1000000));
}

void AddPace(CLI::App& command, RedriveArguments& arguments) {
  command.add_option("--rate", arguments.rate, "At most this many messages a second, at least 0.1")->check(CLI::Range(0.1, 1e6));
  command.add_option("--max-redrives", arguments.max_redrives, "Skip messages that were already sent again this many times (the property FULMAR_REDRIVE_COUNT)")
      ->check(CLI::Range(1, 1000000))
      ->capture_default_str();
  command.add_flag("--dry-run", arguments.dry_run, "Only show what would be sent");
}

absl::Status CheckSelection(const Selection& selection) {
  for (const std::string& property : selection.properties) {
    const size_t equals = property.find('=');
    if (equals == std::string::npos || equals == 0) return absl::InvalidArgumentError(absl::StrCat("property '", property, "': expected KEY=VALUE"));
  }
  return absl::OkStatus();
}

bool Matches(const Selection& selection, const v2::Message& message) {
  if (!selection.tags.empty() && selection.tags != "*") {
    bool tagged = false;
    for (const absl::string_view tag : absl::StrSplit(selection.tags, "||")) {
      tagged = tagged || absl::StripAsciiWhitespace(tag) == message.system_properties().tag();
    }
    if (!tagged) return false;
  }
  return std::all_of(selection.properties.begin(), selection.properties.end(), [&message](const std::string& wanted) {
    const size_t equals = wanted.find('=');
    const auto it = message.user_properties().find(wanted.substr(0, equals));
    return it != message.user_properties().end() && it->second == wanted.substr(equals + 1);
  });
}

ordered_json ToJson(const v2::Message& message, int64_t body_bytes, const std::string& result) {
  const v2::SystemProperties& system = message.system_properties();
  ordered_json out = {{"messageId", system.message_id()},
                      {"originTopic", OriginOf(message)},
                      {"tag", nullptr},
                      {"keys", std::vector<std::string>(system.keys().begin(), system.keys().end())},
                      {"redrives", RedrivesOf(message)},
                      {"offset", system.queue_offset()},
                      {"storedAt", TimeText(TimeOf(system.store_timestamp()))},
                      {"bodyBytes", body_bytes}};
  if (system.has_tag()) out["tag"] = system.tag();
  if (system.has_lite_topic()) out["channel"] = system.lite_topic();
  if (!result.empty()) out["result"] = result;
  return out;
}

// `letter`: of ToJson(), with a result.
void SayResult(ordered_json letter, std::string_view why, bool json) {
  if (json) {
    if (!why.empty()) letter["error"] = why;
    std::cout << letter.dump() << "\n";
    return;
  }
  const auto text = [&letter](const char* key) { return letter[key].get<std::string>(); };
  std::cout << text("messageId") << " of topic " << text("originTopic") << " " << text("result") << (why.empty() ? "" : ": ") << why << "\n";
}

// ---- list

// By look-ups, which work for a suspended group, too, and leave no trace.
enum class Listing { kTable, kJson, kWhole };
absl::Status List(Session& session, const Selection& selection, Listing how) {
  if (absl::Status wrong = CheckSelection(selection); !wrong.ok()) return wrong;
  admin::v1::SearchMessagesRequest search;
  admin::v1::FindMessagesRequest& request = *search.mutable_find();
  request.set_topic(absl::StrCat("%DLQ%", session.WholeName(selection.group)));
  request.set_max_messages(kPageMessages);
  if (how != Listing::kWhole) request.set_body_bytes(0);
  std::vector<std::vector<std::string>> rows;
  int listed = 0;
  MessagePages pages(session);
  common::ProgressLines progress(how == Listing::kWhole ? "dlq export" : "dlq list");
  do {
    const auto page = pages.Read(search);
    if (absl::IsNotFound(page.status())) {  // No message has ever died, or the group's name is misspelled.
      admin::v1::DescribeGroupRequest group;
      group.set_name(session.WholeName(selection.group));
      if (absl::Status known = CallAdmin(session, &AdminService::Stub::DescribeGroup, group).status(); absl::IsNotFound(known)) return known;
      break;
    }
    if (!page.ok()) return page.status();
    for (const admin::v1::StoredMessage& letter : page->messages()) {
      const v2::Message& message = letter.message();
      if (listed >= selection.max || !Matches(selection, message)) continue;
      ++listed;
      if (how != Listing::kTable) {
        ordered_json out = ToJson(message, letter.body_bytes(), "");
        out["state"] = LetterStateText(letter);
        if (how == Listing::kWhole) out.update(MessageJson(message));
        std::cout << out.dump() << "\n";
        continue;
      }
      const v2::SystemProperties& system = message.system_properties();
      rows.push_back({EscapedText(system.message_id()), OriginOf(message) + InChannelText(message), system.has_tag() ? system.tag() : "-", absl::StrCat(RedrivesOf(message)),
                      absl::StrCat(system.queue_offset()), TimeText(TimeOf(system.store_timestamp())), BytesText(static_cast<uint64_t>(letter.body_bytes())),
                      LetterStateText(letter)});
    }
    request.set_page(page->next_page());
    progress.Count(listed, "dead letters");
  } while (!request.page().empty() && listed < selection.max);
  if (!rows.empty()) {
    std::cout << Table({"MESSAGE", "ORIGIN TOPIC", "TAG", "REDRIVEN BEFORE", "OFFSET", "STORED", "BODY", "STATE"}, rows);
  } else if (how == Listing::kTable && pages.CheckComplete().ok()) {
    std::cout << "group " << selection.group << " has no such dead letters\n";
  }
  return pages.CheckComplete();
}

// For the calls in which the server selects.
template <class Request>
absl::Status Select(Session& session, const Selection& selection, Request& request) {
  if (absl::Status wrong = CheckSelection(selection); !wrong.ok()) return wrong;
  request.set_group(session.WholeName(selection.group));
  request.set_progress_namespace(session.options().resource_namespace);
  request.set_tags(selection.tags);
  for (const std::string& property : selection.properties) {
    const std::string key = property.substr(0, property.find('='));
    if (request.properties().contains(key)) return absl::InvalidArgumentError(absl::StrCat("property '", key, "' is named twice"));
    (*request.mutable_properties())[key] = property.substr(key.size() + 1);
  }
  return absl::OkStatus();
}

// ---- dismiss

absl::Status Dismiss(Session& session, const RedriveArguments& arguments, bool json) {
  admin::v1::DismissDeadLettersRequest request;
  if (absl::Status wrong = Select(session, arguments, request); !wrong.ok()) return wrong;
  request.set_dry_run(arguments.dry_run);
  const std::string result = arguments.dry_run ? "would be dismissed" : "dismissed";
  int dismissed = 0;
  common::ProgressLines progress("dlq dismiss");
  absl::Status status;
  do {
    request.set_max_messages(std::min(broker::kMostLettersOfBatch, arguments.max - dismissed));
    admin::v1::DismissDeadLettersResponse batch;
    const auto context = session.NewContext(session.options().timeout_given ? absl::ZeroDuration() : kColdReads);
    status = session.ToStatus(session.admin().DismissDeadLetters(context.get(), request, &batch), *context);
    for (const admin::v1::StoredMessage& letter : batch.letters()) SayResult(ToJson(letter.message(), letter.body_bytes(), result), "", json);
    dismissed += batch.letters_size();
    request.set_page(batch.next_page());
    std::cout << std::flush;
    progress.Count(dismissed, result);
  } while (status.ok() && !request.page().empty() && dismissed < arguments.max);
  if (!json && (status.ok() || dismissed > 0)) std::cout << dismissed << " " << result << "\n";
  return status;
}

// ---- retry and redrive

class SendAgain {
 public:
  enum class To { kGroup, kTopic };
  SendAgain(Session& session, To to, const RedriveArguments& arguments, bool json)
      : session_(session), is_redrive_(to == To::kTopic), arguments_(arguments), json_(json) {}

  absl::Status Run() {
    if (absl::Status wrong = MakeRequest(); !wrong.ok()) return wrong;
    absl::Status status = NextBatch();
    if (!status.ok()) return status;
    while (status.ok() && !request_.page().empty() && sent_ < arguments_.max) status = NextBatch();
    Report();
    if (!status.ok() || refused_ == 0) return status;
    if (ends_run_) return absl::UnknownError("a dead letter was refused for now, and later ones were not sent, so that they do not overtake it; repeat the command");
    return absl::UnknownError(absl::StrCat(refused_, " of the dead letters were refused", is_redrive_ ? " by their topics" : "", ", so this command has not sent them"));
  }

 private:
  absl::Status MakeRequest() {
    request_.set_max_redrives(arguments_.max_redrives);
    if (absl::Status wrong = Select(session_, arguments_, request_); !wrong.ok() || arguments_.to.empty()) return wrong;
    request_.set_to(session_.WholeName(arguments_.to));
    if (request_.to().starts_with("%RETRY%")) return absl::OkStatus();  // which the server refuses
    const bool is_missing = absl::IsNotFound(Describe(request_.to()).status());
    if (arguments_.dry_run) {
      if (!is_missing) return absl::OkStatus();
      std::cerr << "warning: topic " << request_.to() << " does not exist, so it refuses all letters in this dry run. A real run creates it as a producer would, "
                << "if the cluster allows that; `topic create` lets you choose its settings\n";
      return absl::OkStatus();
    }
    v2::Resource topic;
    topic.set_name(request_.to());
    const absl::Status made = BrokersOf(session_, topic).status();
    if (is_missing && made.ok()) std::cerr << "warning: topic " << request_.to() << " did not exist, and was created with the server's defaults\n";
    return made;
  }

  absl::StatusOr<admin::v1::DescribeTopicResponse> Describe(const std::string& topic) {
    admin::v1::DescribeTopicRequest request;
    request.set_name(topic);
    return CallAdmin(session_, &AdminService::Stub::DescribeTopic, request);
  }

  absl::Status NextBatch() {
    const bool is_paced = arguments_.rate > 0 && !arguments_.dry_run;
    const int size = is_paced ? std::clamp(static_cast<int>(arguments_.rate / 10), 1, batch_size_) : batch_size_;  // ten batches a second
    request_.set_max_messages(std::min(size, arguments_.max - sent_));
    absl::SleepFor(next_ - absl::Now());
    next_ = absl::Now();
    admin::v1::RetryDeadLettersResponse batch;
    const auto retry = arguments_.dry_run ? &AdminService::Stub::PreviewRetryDeadLetters : &AdminService::Stub::RetryDeadLetters;
    const auto redrive = arguments_.dry_run ? &AdminService::Stub::PreviewRedriveDeadLetters : &AdminService::Stub::RedriveDeadLetters;
    const auto context = session_.NewContext(session_.options().timeout_given ? absl::ZeroDuration() : kColdReads);
    const grpc::Status status = (session_.admin().*(is_redrive_ ? redrive : retry))(context.get(), request_, &batch);
    if (!status.ok()) return session_.ToStatus(status, *context);
    const int before = sent_;
    for (const admin::v1::RetriedDeadLetter& result : batch.results()) {
      if (is_redrive_ && result.outcome() == admin::v1::RETRY_OUTCOME_RETRIED && warned_of_.insert(result.topic()).second) {
        WarnOfOtherGroups(result.topic());
        WarnOfLosses(result.topic());
      }
      SayResult(ToJson(result.letter().message(), result.letter().body_bytes(), Count(result.outcome())), result.error(), json_);
    }
    if (is_paced) next_ += absl::Seconds(sent_ - before) / arguments_.rate;
    request_.set_page(batch.next_page());
    ends_run_ = batch.ends_run();
    // A registry looks at a whole batch on each shard, also if the order of message groups lets it take only a few.
    batch_size_ = std::clamp(2 * batch.results_size(), kSmallBatch, broker::kMostLettersOfBatch);
    std::cout << std::flush;
    progress_.Count(sent_, WordForSent());
    return absl::OkStatus();
  }

  std::string WordForSent() const { return absl::StrCat(arguments_.dry_run ? "would be " : "", is_redrive_ ? "redriven" : "retried"); }

  // Returns the word for it.
  std::string Count(admin::v1::RetryOutcome outcome) {
    switch (outcome) {
      case admin::v1::RETRY_OUTCOME_RETRIED: ++sent_; return WordForSent();
      case admin::v1::RETRY_OUTCOME_HELD_BACK: ++held_back_; return "held back";
      case admin::v1::RETRY_OUTCOME_SENT_BEFORE: return "sent before";
      default: ++refused_; return "refused";
    }
  }

  void WarnOfOtherGroups(const std::string& topic) {
    if (SeesOnlyOwnGroups(session_)) {
      std::cerr << "warning: every group of topic " << topic << " gets these messages, also those of other teams. `dlq retry " << arguments_.group
                << "` reaches that group alone\n";
      return;
    }
    const absl::StatusOr<std::set<std::string>> readers = GroupsThatRead(session_, topic);
    if (!readers.ok()) {
      std::cerr << "warning: every group of topic " << topic << " gets these messages; they cannot be listed: " << readers.status().message() << "\n";
      return;
    }
    std::set<std::string> others = *readers;
    others.erase(session_.WholeName(arguments_.group));
    others.erase(session_.WholeName("FULMAR_REDRIVE"));
    if (others.empty()) return;
    std::cerr << "warning: other groups read topic " << topic << " and get these messages too: " << absl::StrJoin(others, ", ");
    const auto described = Describe(topic);
    if (!described.ok() || described->topic().type() != admin::v1::TOPIC_TYPE_LITE) std::cerr << ". `dlq retry " << arguments_.group << "` reaches that group alone";
    std::cerr << "\n";
  }

  void WarnOfLosses(const std::string& topic) {
    const auto described = Describe(topic);
    if (!described.ok()) return;
    const admin::v1::Overflow overflow = described->topic().capacity().overflow();
    if (overflow == admin::v1::OVERFLOW_DROP_OLDEST || overflow == admin::v1::OVERFLOW_DROP_IDLE) {
      std::cerr << "warning: topic " << topic << " drops older messages when it is full, also those of this run, which then count as sent. Use --rate or --max; `dlq retry "
                << arguments_.group << "` needs no room in the topic\n";
    }
    if (!described->topic().retention().latest_of_key()) return;
    std::cerr << "warning: topic " << topic << " is compacted: each of these messages replaces newer ones with its key, for all groups. `dlq retry "
              << arguments_.group << "` leaves the topic as it is\n";
  }

  void Report() const {
    if (json_) return;
    std::cout << sent_ << " " << WordForSent();
    if (held_back_ > 0) {
      std::cout << ", " << held_back_ << " held back: " << (is_redrive_ ? "redriven " : "sent again ") << arguments_.max_redrives << " times before (--max-redrives)";
    }
    if (refused_ > 0) std::cout << ", " << refused_ << " refused" << (is_redrive_ ? " by their topics" : "");
    std::cout << "\n";
  }

  Session& session_;
  const bool is_redrive_;
  const RedriveArguments& arguments_;
  const bool json_;
  admin::v1::RetryDeadLettersRequest request_;
  std::set<std::string> warned_of_;  // topics
  common::ProgressLines progress_{is_redrive_ ? "dlq redrive" : "dlq retry"};
  int batch_size_ = broker::kMostLettersOfBatch;
  absl::Time next_ = absl::Now();
  int sent_ = 0, held_back_ = 0, refused_ = 0;
  bool ends_run_ = false;
};

}  // namespace

void AddDeadLetterCommands(CLI::App& app, Invocation& invocation) {
  CLI::App* dlq = app.add_subcommand("dlq", "List the dead letters of a consumer group, send them again, or dismiss them")->require_subcommand(1);

  auto selection = std::make_shared<Selection>();
  CLI::App* list = dlq->add_subcommand("list", "List the dead letters of a group. Each is waiting, or handled: sent again or dismissed");
  AddSelection(*list, *selection);
  list->callback([&invocation, selection] {
    invocation.run = [&invocation, selection](Session& session) { return List(session, *selection, invocation.json ? Listing::kJson : Listing::kTable); };
  });

  CLI::App* whole = dlq->add_subcommand("export", "Write the same dead letters with their properties and bodies, as JSON Lines");
  AddSelection(*whole, *selection);
  whole->callback([&invocation, selection] {
    invocation.run = [selection](Session& session) { return List(session, *selection, Listing::kWhole); };
  });

  auto arguments = std::make_shared<RedriveArguments>();
  CLI::App* retry = dlq->add_subcommand("retry", "Give dead letters back to this group and to no other, each of them once");
  AddSelection(*retry, *arguments);
  AddPace(*retry, *arguments);
  retry->callback([&invocation, arguments] {
    invocation.run = [&invocation, arguments](Session& session) { return SendAgain(session, SendAgain::To::kGroup, *arguments, invocation.json).Run(); };
  });

  CLI::App* redrive = dlq->add_subcommand("redrive", "Send dead letters to their original topics again, for all groups, each of them once");
  AddSelection(*redrive, *arguments);
  redrive->add_option("--to", arguments->to, "Send them to this topic instead")->check(NotBlank());
  AddPace(*redrive, *arguments);
  redrive->callback([&invocation, arguments] {
    invocation.run = [&invocation, arguments](Session& session) { return SendAgain(session, SendAgain::To::kTopic, *arguments, invocation.json).Run(); };
  });

  CLI::App* dismiss = dlq->add_subcommand("dismiss", "Give dead letters up, so that `dlq retry`, `dlq redrive` and `shard drain` pass over them");
  AddSelection(*dismiss, *arguments);
  dismiss->add_flag("--dry-run", arguments->dry_run, "Only show what would be dismissed");
  dismiss->callback([&invocation, arguments] {
    invocation.run = [&invocation, arguments](Session& session) { return Dismiss(session, *arguments, invocation.json); };
  });
}

}  // namespace fulmar::ctl
