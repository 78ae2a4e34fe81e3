#include "services/mirror/differences.h"

#include <algorithm>
#include <cstdint>
#include <string_view>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "services/mirror/definitions.h"

namespace fulmar::mirror {
namespace {

// Of the clients that Fulmar is tested with, as RocketMQ names their languages.
constexpr std::string_view kServedLanguages[] = {"JAVA", "GO", "CPP", "PYTHON", "NODE_JS", "RUST"};
constexpr int64_t kOldestJava = 273;  // 4.3.0

constexpr std::pair<std::string_view, std::string_view> kRemedies[] = {
    {"perm", "in Fulmar, only rights forbid sending or reading, and the mirror needs a topic that it may read"},
    {"readQueueNums", "nobody can read the other queues, not even the mirror, so raise it to writeQueueNums"},
    {"writeQueueNums", "producers would use all queues, so a queue selector would choose other ones"},
    {"cleanup.policy", "if every message has a key, give the topic compact: true"},
    {"reserve.time", "give the topic a retention-time"},
    {"queue.type", "the mirror cannot copy such a topic"},
    {"message.type", "Fulmar has no such topics"},
    {"lite.topic.expiration", "channels never expire, and their messages stay for the topic's retention-time"},
    {"position", "to read a lite topic without subscribing to channels, give it the attribute lite.sub.wildcard=true"},
    {"static", "the topic gets ordinary queues, with new offsets"},
    {"retryQueueNums", "Fulmar never drops a failed message, but with max-attempts 1 it is a dead letter at once"},
};

// `kind` is "topic" or "group", and `setting` is NAME=VALUE.
Finding NotKept(std::string_view kind, const std::string& name, const std::string& setting) {
  const std::string key = setting.substr(0, setting.find('='));
  std::string text = absl::StrCat(kind, " '", name, "': ", setting, " is not taken over");
  for (const auto& [of, remedy] : kRemedies) {
    if (of == key) absl::StrAppend(&text, "; ", remedy);
  }
  return Decision(absl::StrCat(kind, ":", name, ":", key), text);
}

// `kind` is "producer" or "consumer".
void JudgeClients(std::string_view kind, const std::string& name, const ConnectedGroup& group, Findings& findings) {
  const auto add = [&](std::string_view what, std::string_view text) {
    findings.insert(
        Decision(absl::StrCat(kind, ":", name, ":", what), absl::StrCat(kind, " group '", name, "' ", text)));
  };
  for (const auto& [language, version] : group.clients) {
    if (!absl::c_linear_search(kServedLanguages, language))
      add("client", absl::StrCat("has a client of the kind ", language, ", which Fulmar is not tested with; try it"));
    if (language == "JAVA" && version < kOldestJava) add("client", "has a Java client from before 4.3; upgrade it");
  }
  if (group.has_filter_class) add("filter", "filters with a class, which Fulmar refuses; use tags or SQL");
  if (group.broadcasts)
    add("broadcast",
        "keeps its offsets in files of its own, and copies have other offsets; delete those files when you switch it, "
        "and let it begin by time or at the end");
}

Finding AboutRetries(const std::string& name, SourceGroup::Retries retries) {
  const char* const effect =
      retries == SourceGroup::Retries::kLeftOut
          ? "It has classic consumers, so both are left out; if it also has gRPC consumers, give it max-attempts and "
            "retry-delays"
          : "Both are taken over; if it has classic consumers, remove max-attempts and retry-delays from it";
  return Decision(absl::StrCat("group:", name, ":retries"),
                  absl::StrCat("group '", name,
                               "' has its own retryMaxTimes or groupRetryPolicy, which RocketMQ ignores for classic "
                               "consumers and Fulmar does not. ",
                               effect));
}

void JudgeBroker(const Plan& plan, const BrokerFacts& broker, Findings& findings) {
  const auto moves = [&plan](const std::string& topic) { return plan.topics.contains(topic); };
  if (broker.hides_producers)
    findings.insert(Decision("producers",
                             "RocketMQ lists its producers only since 4.9.4, so their clients were not checked; make "
                             "sure that none is a Java client from before 4.3"));
  for (const auto& [name, group] : broker.producers) JudgeClients("producer", name, group, findings);
  for (const auto& [name, group] : broker.consumers) {
    if (plan.groups.contains(name) || std::ranges::any_of(group.topics, moves))
      JudgeClients("consumer", name, group, findings);
  }
  for (const auto& [group, topic] : broker.popped) {
    if (moves(topic))
      findings.insert(Decision(absl::StrCat("group:", group, ":pop"),
                               absl::StrCat("group '", group, "' pops from '", topic,
                                            "', and that mode is not copied; run mqadmin setConsumeMode in Fulmar")));
  }
}

}  // namespace

Findings DifferencesOf(const Plan& plan, const std::map<std::string, BrokerFacts>& brokers,
                       const std::vector<BrokerSettings>& fulmar) {
  Findings findings = DefinitionsOf(plan).findings;
  std::vector<BrokerSettings> settings;
  for (const auto& [name, broker] : brokers) {
    settings.push_back(broker.settings);
    JudgeBroker(plan, broker, findings);
  }
  findings.merge(CompareSettings(settings, fulmar));
  for (const auto& [name, topic] : plan.topics) {
    for (const std::string& setting : topic.not_kept) findings.insert(NotKept("topic", name, setting));
    if (topic.is_lite)
      findings.insert(Decision(absl::StrCat("topic:", name, ":channels"),
                               absl::StrCat("topic '", name, "': ", kChannelPositionsStay)));
  }
  for (const auto& [name, group] : plan.groups) {
    for (const std::string& setting : group.not_kept) findings.insert(NotKept("group", name, setting));
    if (group.retries != SourceGroup::Retries::kNoMatter) findings.insert(AboutRetries(name, group.retries));
  }
  return findings;
}

}  // namespace fulmar::mirror
