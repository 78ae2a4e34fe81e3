#ifndef FULMAR_TOOLS_FULMARCTL_MESSAGE_OUTPUT_H_
#define FULMAR_TOOLS_FULMARCTL_MESSAGE_OUTPUT_H_

#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>

#include "tools/fulmarctl/session.h"

namespace fulmar::ctl {

// What a message is, wherever it comes from. `bodyBase64` has the stored bytes, and `body` the
// unpacked text, if it is text.
nlohmann::ordered_json MessageJson(const v2::Message& message);

// Tag, keys, properties and body for people, a line or more each.
std::string ContentText(const v2::Message& message);

// Nothing unless it is gzip or zlib, with at most kMaxBodyBytes inside.
std::optional<std::string> Unpacked(std::string_view body);

// "waiting", "handled" (sent again or dismissed), or "unknown" if the server has not said it.
std::string LetterStateText(const admin::v1::StoredMessage& letter);
// " channel NAME", to follow the message's topic or place. Empty for a message without a channel.
std::string InChannelText(const v2::Message& message);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_MESSAGE_OUTPUT_H_
