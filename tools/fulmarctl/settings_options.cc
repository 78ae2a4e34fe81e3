// Options that several families of commands share.
#include "absl/strings/str_cat.h"
#include "services/common/options/option_values.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/output.h"

namespace fulmar::ctl {
namespace {

absl::StatusOr<absl::Duration> ParseDurationText(const std::string& text) {
  if (text == "inf") return absl::InfiniteDuration();
  return common::OptionValue<absl::Duration>::Parse(text, common::OptionFormat::kPlain);
}

}  // namespace

CLI::Validator NotBlank() {
  return CLI::Validator([](const std::string& text) { return std::string(text.find_first_not_of(" \t\r\n") == std::string::npos ? "it must not be empty" : ""); }, "");
}

CLI::Validator DurationText() {
  return CLI::Validator(
      [](std::string& text) -> std::string {
        const absl::StatusOr<absl::Duration> value = ParseDurationText(text);
        if (value.ok() && *value >= absl::ZeroDuration()) return {};
        return "'" + text + "' is not a duration such as 500ms, 30s, 1h30m or 7d";
      },
      "DURATION");
}

CLI::Validator SizeText() {
  return CLI::Validator(
      [](std::string& text) -> std::string {
        if (uint64_t plain = 0; !text.starts_with('-') && CLI::detail::lexical_cast(text, plain)) return {};
        const absl::StatusOr<int64_t> bytes = common::OptionValue<int64_t>::Parse(text, common::OptionFormat::kBytes);
        if (!bytes.ok() || *bytes < 0) return "'" + text + "' is not a size such as 65536, 256MiB or 60Gi";
        text = absl::StrCat(*bytes);
        return {};
      },
      "SIZE");
}

absl::Duration DurationOfText(const std::string& text) { return ParseDurationText(text).value_or(absl::ZeroDuration()); }

google::protobuf::Duration DurationProto(const std::string& text) {
  const absl::Duration value = DurationOfText(text);
  absl::Duration rest;
  google::protobuf::Duration proto;
  proto.set_seconds(absl::IDivDuration(value, absl::Seconds(1), &rest));
  proto.set_nanos(static_cast<int32_t>(absl::ToInt64Nanoseconds(rest)));
  return proto;
}

google::protobuf::Timestamp TimeProto(absl::Time time) {
  google::protobuf::Timestamp proto;
  proto.set_seconds(absl::ToUnixSeconds(time));
  proto.set_nanos(static_cast<int32_t>(absl::ToInt64Nanoseconds(time - absl::FromUnixSeconds(proto.seconds()))));
  return proto;
}

absl::StatusOr<google::protobuf::Timestamp> MomentProto(const std::string& text) {
  absl::Time time;
  std::string error;
  if (const absl::StatusOr<absl::Duration> ago = ParseDurationText(text); ago.ok()) {
    time = absl::Now() - *ago;
  } else if (!absl::ParseTime(absl::RFC3339_full, text, &time, &error)) {
    return absl::InvalidArgumentError(absl::StrCat("'", text, "' is neither a time such as 2026-01-31T12:00:00Z nor an age such as 2h"));
  }
  return TimeProto(time);
}

void AddReplaceFlag(CLI::App& update, bool& replace, const std::string& exceptions) {
  update.add_flag("--replace", replace, absl::StrCat("Settings that you do not name get their defaults", exceptions));
}

void AddQuotaOptions(CLI::App& command, QuotaArguments& arguments, const std::string& what) {
  command.add_option("--quota-messages", arguments.messages, absl::StrCat("Limit of messages ", what, " per second on each shard; 0: the server's default applies"));
  command.add_option("--quota-bytes", arguments.bytes, absl::StrCat("Limit of bytes ", what, " per second on each shard; 0: the server's default applies"))->transform(SizeText());
}

void FillQuota(const QuotaArguments& arguments, admin::v1::RateQuota& out) {
  if (arguments.messages) out.set_messages(*arguments.messages);
  if (arguments.bytes) out.set_bytes(*arguments.bytes);
}

std::string QuotaText(const admin::v1::RateQuota& quota) {
  if (quota.messages() == 0 && quota.bytes() == 0) return "none";
  return absl::StrCat(quota.messages() == 0 ? "any number of" : absl::StrCat(quota.messages()), " messages/s, ",
                      quota.bytes() == 0 ? "any number of bytes" : BytesText(quota.bytes()), "/s");
}

}  // namespace fulmar::ctl
