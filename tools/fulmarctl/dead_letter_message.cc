#include "tools/fulmarctl/dead_letter_message.h"

#include <algorithm>
#include <cstdint>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"

namespace fulmar::ctl {
namespace {

constexpr char kRedriveCount[] = "FULMAR_REDRIVE_COUNT";
// Letters with one of these are from a classic consumer, the mirror or the archive.
constexpr const char* kAddedToLetters[] = {"RECONSUME_TIME", "FULMAR_MIRRORED",       "ARCHIVE_ERROR",
                                           "ARCHIVE_TOPIC",  "ARCHIVE_MESSAGE_GROUP", "ARCHIVE_PRIORITY"};
constexpr int kClassicSystemField = 1000;  // messages of classic producers have it

std::string PropertyOfLetter(const v2::Message& dead, const char* key) {
  const auto found = dead.user_properties().find(key);
  return found == dead.user_properties().end() ? "" : found->second;
}

// Topics of every type take the messages of classic clients, and the archive sends all its letters as normal ones.
bool KnowsItsType(const v2::Message& dead) {
  const auto& unknown = v2::SystemProperties::GetReflection()->GetUnknownFields(dead.system_properties());
  for (int i = 0; i < unknown.field_count(); ++i) {
    if (unknown.field(i).number() == kClassicSystemField) return false;
  }
  return PropertyOfLetter(dead, "ARCHIVE_TOPIC").empty();
}

v2::SystemProperties SystemBeforeDeath(const v2::Message& dead) {
  v2::SystemProperties system = dead.system_properties();
  if (const std::string group = PropertyOfLetter(dead, "ARCHIVE_MESSAGE_GROUP"); !group.empty())
    system.set_message_group(group);
  if (int32_t priority = 0; absl::SimpleAtoi(PropertyOfLetter(dead, "ARCHIVE_PRIORITY"), &priority))
    system.set_priority(priority);
  return system;
}

v2::MessageType TypeBeforeDeath(const v2::SystemProperties& old) {
  if (old.has_message_group()) return v2::FIFO;
  if (old.has_priority() || old.message_type() == v2::PRIORITY) return v2::PRIORITY;
  return old.message_type() == v2::TRANSACTION || old.message_type() == v2::DELAY ? old.message_type() : v2::NORMAL;
}

void SetTypeOfRedrive(v2::MessageType type, const v2::SystemProperties& old, v2::SystemProperties& system) {
  system.set_message_type(type);
  if (type == v2::FIFO) system.set_message_group(old.has_message_group() ? old.message_group() : "FULMAR_REDRIVE");
  if (type == v2::PRIORITY) system.set_priority(old.priority());
  if (type != v2::DELAY) return;
  // A time that is over, so that it comes at once.
  const bool is_over =
      old.has_delivery_timestamp() && old.delivery_timestamp().seconds() <= absl::ToUnixSeconds(absl::Now());
  *system.mutable_delivery_timestamp() = is_over ? old.delivery_timestamp() : old.born_timestamp();
}

}  // namespace

std::string OriginOf(const v2::Message& dead) {
  const std::string& origin = dead.system_properties().dead_letter_queue().topic();
  return origin.empty() ? PropertyOfLetter(dead, "ARCHIVE_TOPIC") : origin;
}

int RedrivesOf(const v2::Message& dead) {
  int count = 0;
  return absl::SimpleAtoi(PropertyOfLetter(dead, kRedriveCount), &count) ? std::max(count, 0) : 0;
}

v2::Message RedriveOf(const v2::Message& dead, const std::string& to, const v2::MessageQueue& target) {
  v2::Message message;
  message.mutable_topic()->set_name(to);
  auto& properties = *message.mutable_user_properties();
  properties = dead.user_properties();
  for (const char* const added : kAddedToLetters) properties.erase(added);
  properties[kRedriveCount] = absl::StrCat(RedrivesOf(dead) + 1);
  message.set_body(dead.body());

  const v2::SystemProperties old = SystemBeforeDeath(dead);
  v2::SystemProperties& system = *message.mutable_system_properties();
  system.set_message_id(old.message_id());
  if (old.has_tag()) system.set_tag(old.tag());
  *system.mutable_keys() = old.keys();
  system.set_body_encoding(old.body_encoding());
  *system.mutable_born_timestamp() = old.born_timestamp();
  system.set_born_host(old.born_host());
  if (old.has_trace_context()) system.set_trace_context(old.trace_context());
  system.set_queue_id(target.id());

  v2::MessageType type = TypeBeforeDeath(old);
  if (type == v2::TRANSACTION && to != OriginOf(dead)) type = v2::NORMAL;
  const auto& taken = target.accept_message_types();
  if (!KnowsItsType(dead) && !taken.empty() && !absl::c_linear_search(taken, type))
    type = target.accept_message_types(0);
  SetTypeOfRedrive(type, old, system);
  return message;
}

}  // namespace fulmar::ctl
