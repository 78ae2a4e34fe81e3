#include "services/archive/dead_letter.h"

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace fulmar::archive {
namespace {

// A send may have 128 properties with 16 KiB. The rest is for ARCHIVE_MORE, ARCHIVE_LEFT_OUT and a redrive's count.
constexpr size_t kLetterProperties = 125, kLetterBytes = (16 << 10) - 100;
constexpr size_t kErrorBytes = 500, kIdBytes = 1024;

// Control characters are those of ASCII, and C2 80 to C2 9F.
bool IsControlAt(std::string_view text, size_t at) {
  return absl::ascii_iscntrl(static_cast<unsigned char>(text[at])) ||
         (text[at] == '\xc2' && at + 1 < text.size() && static_cast<unsigned char>(text[at + 1]) < 0xa0);
}

// The text up to its first control character, cut between two characters.
std::string_view PlainStart(std::string_view text, size_t most = std::string_view::npos) {
  size_t size = 0;
  while (size < std::min(text.size(), most) && !IsControlAt(text, size)) ++size;
  while (size > 0 && size < text.size() && (text[size] & 0xc0) == 0x80) --size;
  return text.substr(0, size);
}

class LetterWriter {
 public:
  explicit LetterWriter(pb::Message& letter) : letter_(letter) {}

  void AddProperty(const std::string& name, std::string_view value) {
    auto& properties = *letter_.mutable_user_properties();
    if (properties.contains(name)) return;
    // With its time to live, the letter would expire.
    if (properties.size() < kLetterProperties && name != "FULMAR_TTL_MS" && Fits(absl::StrCat(name, value)))
      properties[name] = std::string(value);
    else
      more_.push_back({name, value});
  }

  void AddTag(const std::string& tag) {
    if (tag.find('|') == tag.npos && Fits(tag))
      letter_.mutable_system_properties()->set_tag(tag);
    else
      more_.push_back({"TAGS", tag});
  }

  void AddKey(const std::string& key) {
    if (Fits(key))
      letter_.mutable_system_properties()->add_keys(key);
    else
      more_.push_back({"KEYS", key});
  }

  void Finish() {
    if (more_.empty()) return;
    const std::string more = more_.dump(-1, ' ', /*ensure_ascii=*/true, nlohmann::json::error_handler_t::replace);
    if (Fits(more))
      (*letter_.mutable_user_properties())["ARCHIVE_MORE"] = more;
    else
      (*letter_.mutable_user_properties())["ARCHIVE_LEFT_OUT"] = absl::StrCat(more_.size());
  }

 private:
  bool Fits(std::string_view text) {
    if (absl::StripAsciiWhitespace(text).empty() || PlainStart(text, room_) != text) return false;
    room_ -= text.size();
    return true;
  }

  pb::Message& letter_;
  size_t room_ = kLetterBytes;
  nlohmann::json more_ = nlohmann::json::array();
};

}  // namespace

pb::Message DeadLetterOf(const pb::Message& message, std::string_view why) {
  pb::Message letter;
  const pb::SystemProperties& was = message.system_properties();
  pb::SystemProperties& system = *letter.mutable_system_properties();
  letter.set_body(message.body());
  const std::string_view id = absl::StripAsciiWhitespace(PlainStart(was.message_id(), kIdBytes));
  system.set_message_id(std::string(id.empty() ? "unknown" : id));
  system.set_message_type(pb::NORMAL);
  system.set_body_encoding(was.body_encoding());
  *system.mutable_born_timestamp() = was.born_timestamp();
  LetterWriter writer(letter);
  writer.AddProperty("ARCHIVE_ERROR", PlainStart(why, kErrorBytes));
  writer.AddProperty("ARCHIVE_TOPIC", message.topic().name());
  if (was.has_message_group()) writer.AddProperty("ARCHIVE_MESSAGE_GROUP", was.message_group());
  if (was.has_lite_topic()) writer.AddProperty("ARCHIVE_CHANNEL", was.lite_topic());
  if (was.has_priority()) writer.AddProperty("ARCHIVE_PRIORITY", absl::StrCat(was.priority()));
  if (was.has_tag()) writer.AddTag(was.tag());
  for (const std::string& key : was.keys()) writer.AddKey(key);
  const std::map<std::string, std::string> sorted(message.user_properties().begin(), message.user_properties().end());
  for (const auto& [name, value] : sorted) writer.AddProperty(name, value);
  writer.Finish();
  return letter;
}

}  // namespace fulmar::archive
