#include "services/admin/definitions_file.h"

#include <cstdint>
#include <map>
#include <string_view>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/time/time.h"

namespace fulmar::admin {
namespace {

// YAML would not take %DLQ%billing or null as they are.
std::string Quoted(std::string_view text) {
  std::string quoted = "\"";
  for (const char c : text) {
    if (c == '"' || c == '\\') quoted += '\\';
    if (absl::ascii_iscntrl(static_cast<unsigned char>(c)))
      absl::StrAppend(&quoted, "\\x", absl::Hex(c, absl::kZeroPad2));
    else
      quoted += c;
  }
  return quoted + "\"";
}

std::string TimeWords(const google::protobuf::Duration& time) {
  return absl::FormatDuration(absl::Seconds(time.seconds()) + absl::Nanoseconds(time.nanos()));
}

// The lines of one topic or group.
class SettingLines {
 public:
  void Add(std::string_view option, std::string_view value) {
    absl::StrAppend(&text_, "    ", option, ": ", value, "\n");
  }
  void AddNumber(std::string_view option, uint64_t number) {
    if (number != 0) Add(option, absl::StrCat(number));
  }
  void AddTime(std::string_view option, const google::protobuf::Duration& time) {
    if (time.seconds() != 0 || time.nanos() != 0) Add(option, TimeWords(time));
  }
  // OVERFLOW_DROP_OLDEST becomes drop-oldest.
  void AddChoice(std::string_view option, std::string_view prefix, std::string_view name) {
    if (!name.starts_with(prefix) || name.ends_with("_UNSPECIFIED")) return;
    Add(option, absl::StrReplaceAll(absl::AsciiStrToLower(name.substr(prefix.size())), {{"_", "-"}}));
  }
  template <class Items, class Words>
  void AddList(std::string_view option, const Items& items, Words words) {
    const auto append = [&words](std::string* out, const auto& item) { out->append(words(item)); };
    if (!items.empty()) Add(option, absl::StrCat("[", absl::StrJoin(items, ", ", append), "]"));
  }
  void AddQuota(const v1::RateQuota& quota) {
    AddNumber("quota-messages", quota.messages());
    AddNumber("quota-bytes", quota.bytes());
  }
  const std::string& text() const { return text_; }

 private:
  std::string text_;
};

std::string LinesOf(const v1::Topic& topic) {
  SettingLines lines;
  lines.AddChoice("type", "TOPIC_TYPE_", v1::TopicType_Name(topic.type()));
  lines.AddNumber("queues", static_cast<uint64_t>(topic.queues()));
  lines.AddList("shards", topic.shards(), Quoted);
  lines.AddChoice("durability", "DURABILITY_", v1::Durability_Name(topic.durability()));
  lines.AddChoice("replication", "REPLICATION_", v1::Replication_Name(topic.replication()));
  lines.AddTime("message-ttl", topic.message_ttl());
  lines.AddTime("dedup-window", topic.dedup_window());
  if (!topic.fair_key().empty()) lines.Add("fair-key", Quoted(topic.fair_key()));
  lines.AddQuota(topic.quota());
  lines.AddTime("retention-time", topic.retention().time());
  lines.AddNumber("retention-messages", topic.retention().messages());
  lines.AddNumber("retention-bytes", topic.retention().bytes());
  lines.AddTime("keep-unconsumed", topic.retention().unconsumed());
  if (topic.retention().latest_of_key()) lines.Add("compact", "true");
  lines.AddNumber("max-messages", topic.capacity().messages());
  lines.AddNumber("max-bytes", topic.capacity().bytes());
  lines.AddChoice("overflow", "OVERFLOW_", v1::Overflow_Name(topic.capacity().overflow()));
  return lines.text();
}

std::string LinesOf(const v1::Group& group) {
  SettingLines lines;
  lines.AddChoice("mode", "CONSUME_MODE_", v1::ConsumeMode_Name(group.mode()));
  lines.AddChoice("order", "DELIVERY_ORDER_", v1::DeliveryOrder_Name(group.order()));
  lines.AddNumber("max-per-key", group.max_per_key());
  lines.AddNumber("max-per-member", group.max_per_member());
  if (group.channels() != v1::CHANNEL_MODE_SHARED)
    lines.AddChoice("channels", "CHANNEL_MODE_", v1::ChannelMode_Name(group.channels()));
  if (group.from() != v1::START_FROM_EARLIEST || group.earliest_was_chosen())
    lines.AddChoice("from", "START_FROM_", v1::StartFrom_Name(group.from()));
  lines.AddNumber("max-attempts", static_cast<uint64_t>(group.max_attempts()));
  if (!group.default_retry_delays()) lines.AddList("retry-delays", group.retry_delays(), TimeWords);
  lines.AddQuota(group.quota());
  if (group.suspended()) lines.Add("suspended", "true");
  return lines.text();
}

template <class Definitions>
std::string SectionOf(std::string_view title, const Definitions& definitions) {
  std::map<std::string_view, std::string> sorted;
  for (const auto& definition : definitions) sorted[definition.name()] = LinesOf(definition);
  std::string text = absl::StrCat(title, sorted.empty() ? ": {}\n" : ":\n");
  for (const auto& [name, lines] : sorted) absl::StrAppend(&text, "  ", Quoted(name), ":\n", lines);
  return text;
}

}  // namespace

std::string DefinitionsFile(v1::ListTopicsResponse topics, const v1::ListGroupsResponse& groups, bool without_shards) {
  if (without_shards) {
    for (v1::Topic& topic : *topics.mutable_topics()) topic.clear_shards();
  }
  return absl::StrCat("exact: true  # apply gives settings that are not listed their defaults\n",
                      SectionOf("topics", topics.topics()), SectionOf("groups", groups.groups()));
}

std::string SubscriptionsSection(const v1::ListSubscriptionsResponse& subscriptions) {
  std::map<std::string_view, std::map<std::string_view, std::string>> all;  // by group and topic
  for (const v1::Subscription& one : subscriptions.subscriptions()) {
    const absl::Time start = absl::FromUnixSeconds(one.start().seconds()) + absl::Nanoseconds(one.start().nanos());
    std::string& settings = all[one.group()][one.topic()] = "from: ";
    settings += one.has_start() ? Quoted(absl::FormatTime(absl::RFC3339_full, start, absl::UTCTimeZone())) : "earliest";
    for (const v1::Subscription::Filter& filter : one.filters()) {
      if (filter.declared())
        absl::StrAppend(&settings, filter.sql() ? ", sql: " : ", tag: ", Quoted(filter.expression()));
    }
  }
  std::string text = all.empty() ? "" : "subscriptions:\n";
  for (const auto& [group, topics] : all) {
    absl::StrAppend(&text, "  ", Quoted(group), ":\n");
    for (const auto& [topic, settings] : topics) absl::StrAppend(&text, "    ", Quoted(topic), ": {", settings, "}\n");
  }
  return text;
}

}  // namespace fulmar::admin
