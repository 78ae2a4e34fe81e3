#include "services/mirror/check/broker_conf.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

namespace fulmar::mirror {
namespace {

constexpr std::string_view kBlanks = " \t\f";

// Names and the values that matter are ASCII, so any one byte outside of it can stand for every other character.
char AsciiOrOther(uint32_t character) { return static_cast<char>(std::min<uint32_t>(character, 0xff)); }

// Removes a byte order mark, and lets all lines end with '\n'. PowerShell saves what it redirects as UTF-16.
std::string PlainText(std::string_view text) {
  std::string bytes(absl::StripPrefix(text, "\xef\xbb\xbf"));
  if (const bool is_big = text.starts_with("\xfe\xff"); is_big || text.starts_with("\xff\xfe")) {
    bytes.clear();
    for (size_t at = 2; at + 1 < text.size(); at += 2) {
      const uint32_t first = static_cast<uint8_t>(text[at]), second = static_cast<uint8_t>(text[at + 1]);
      bytes.push_back(AsciiOrOther(is_big ? first << 8 | second : second << 8 | first));
    }
  }
  return absl::StrReplaceAll(bytes, {{"\r\n", "\n"}, {"\r", "\n"}});
}

std::string_view AfterBlanks(std::string_view text) {
  return text.substr(std::min(text.find_first_not_of(kBlanks), text.size()));
}

struct JoinedLine {
  int number = 0;  // of its first line
  std::string text;
};

// Leaves out comments and empty lines. An odd number of backslashes at its end continues a line, but not a comment.
std::vector<JoinedLine> JoinedLinesOf(const std::string& text) {
  std::vector<JoinedLine> lines;
  int number = 0;
  bool goes_on = false;
  for (std::string_view line : absl::StrSplit(text, '\n')) {
    ++number;
    line = AfterBlanks(line);
    if (!goes_on && (line.empty() || line[0] == '#' || line[0] == '!')) continue;
    if (!goes_on) lines.push_back({number, ""});
    goes_on = (line.size() - (line.find_last_not_of('\\') + 1)) % 2 == 1;
    lines.back().text.append(line.substr(0, line.size() - goes_on));
  }
  std::erase_if(lines, [](const JoinedLine& line) { return line.text.empty(); });
  return lines;
}

// Takes characters up to the first of `ends` that has no backslash before it. nullopt: an escape is broken.
std::optional<std::string> TakeUnescaped(std::string_view& text, std::string_view ends) {
  constexpr std::string_view kLetters = "tnrf", kControls = "\t\n\r\f";
  std::string taken;
  for (; !text.empty() && ends.find(text[0]) == ends.npos; text.remove_prefix(1)) {
    if (text.starts_with("\\u")) {
      const std::string_view digits = text.substr(2, 4);
      uint32_t character = 0;
      if (digits.size() < 4 || !std::ranges::all_of(digits, absl::ascii_isxdigit) ||
          !absl::SimpleHexAtoi(digits, &character))
        return std::nullopt;
      taken.push_back(AsciiOrOther(character));
      text.remove_prefix(5);
    } else if (text.size() > 1 && text[0] == '\\') {
      text.remove_prefix(1);
      const size_t letter = kLetters.find(text[0]);
      taken.push_back(letter == kLetters.npos ? text[0] : kControls[letter]);
    } else {
      taken.push_back(text[0]);
    }
  }
  return taken;
}

struct ConfProperty {
  std::string name, value;
  bool has_sign = false;  // Java also takes a blank in place of '=' or ':'.
};

std::optional<ConfProperty> PropertyOf(std::string_view line) {
  const std::optional<std::string> name = TakeUnescaped(line, "=: \t\f");
  line = AfterBlanks(line);
  const bool has_sign = line.starts_with('=') || line.starts_with(':');
  line = AfterBlanks(line.substr(has_sign ? 1 : 0));
  const std::optional<std::string> value = TakeUnescaped(line, "");
  if (!name || !value) return std::nullopt;
  return ConfProperty{*name, *value, has_sign};
}

bool CanBeSetting(const ConfProperty& property) {
  const auto belongs = [](unsigned char c) { return absl::ascii_isalnum(c) || c == '.' || c == '_' || c == '-'; };
  const bool is_one_word = !property.value.empty() && property.value.find(' ') == std::string::npos;
  return !property.name.empty() && absl::ascii_isalpha(static_cast<unsigned char>(property.name[0])) &&
         std::ranges::all_of(property.name, belongs) && (property.has_sign || Matters(property.name) || is_one_word);
}

Finding AboutLine(const BrokerConf& conf, int line, std::string_view text) {
  const std::string file = conf.name.substr(conf.name.rfind('/') + 1);
  return Decision(absl::StrCat(file, ":", line), absl::StrCat(conf.name, ":", line, ": ", text));
}

void AddProperty(const ConfProperty& property, int line, BrokerConf& conf) {
  const std::string& name = property.name;
  const absl::StatusOr<std::string> meaning = MeaningOf(name, property.value);
  if (!meaning.ok()) {
    conf.unclear.insert(AboutLine(conf, line,
                                  absl::StrCat("RocketMQ does not read this ", name, " as it is meant; expected ",
                                               meaning.status().message(), ", with no blank or comment after it")));
    conf.settings.erase(name);
    return;
  }
  if (Matters(name) && conf.settings.contains(name) && MeaningOf(name, conf.settings[name]) != meaning)
    conf.unclear.insert(AboutLine(
        conf, line, absl::StrCat(name, " has another value in line ", conf.lines[name], "; the later one counts")));
  conf.settings[name] = absl::StripAsciiWhitespace(property.value);
  conf.lines[name] = line;
}

}  // namespace

absl::StatusOr<BrokerConf> BrokerConf::Parse(std::string_view text, std::string name) {
  BrokerConf conf{.name = std::move(name)};
  for (const auto& [number, line] : JoinedLinesOf(PlainText(text))) {
    const std::optional<ConfProperty> property = PropertyOf(line);
    if (!property)
      return absl::InvalidArgumentError(absl::StrCat(
          conf.name, ":", number, ": \\u needs four hexadecimal digits; in a path, write each backslash twice"));
    if (CanBeSetting(*property)) {
      AddProperty(*property, number, conf);
    } else {
      conf.unclear.insert(AboutLine(conf, number,
                                    "RocketMQ ignores this line; expected NAME=VALUE with signs and blanks of ASCII, a "
                                    "comment after #, or a backslash at the end of the line before"));
    }
  }
  if (conf.lines.empty())
    return absl::InvalidArgumentError(
        conf.unclear.empty() ? absl::StrCat(conf.name, ":1: the file is empty; expected lines of NAME=VALUE")
                             : conf.unclear.begin()->text);
  return conf;
}

Findings BrokerConf::CompareWith(const std::map<std::string, BrokerFacts>& brokers) const {
  Findings findings;
  const std::string own(SettingIn(settings, "brokerName"));
  if (!own.empty() && !brokers.contains(own))
    findings.insert(AboutLine(*this, lines.at("brokerName"), "the running cluster has no broker of this name"));
  for (const auto& [broker, facts] : brokers) {
    if (brokers.contains(own) && broker != own) continue;
    for (const auto& [key, value] : settings) {
      const auto running = facts.settings.find(key);
      if (Matters(key) && (running == facts.settings.end() || MeaningOf(key, running->second) != MeaningOf(key, value)))
        findings.insert(
            AboutLine(*this, lines.at(key),
                      absl::StrCat("broker '", broker, "' runs with another ", key,
                                   ", and that one is taken over; restart the broker or correct the file")));
    }
  }
  return findings;
}

}  // namespace fulmar::mirror
