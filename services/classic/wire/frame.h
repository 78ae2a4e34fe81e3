#ifndef FULMAR_CLASSIC_FRAME_H_
#define FULMAR_CLASSIC_FRAME_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/classic/wire/fields.h"
#include "services/common/base/bytes.h"
#include "services/common/base/out_bytes.h"

namespace fulmar::classic {

// A frame of the remoting protocol, big-endian:
//
//   u32 bytes behind these four | u8 form | u24 header bytes | header | body
//
// The largest one that the official Java client takes, its length included. It closes the connection on a larger one,
// and so do we.
inline constexpr size_t kMaxFrameBytes = 16 * 1024 * 1024;
inline constexpr size_t kLengthBytes = 4;
// Properties of a message have at most 32 KiB, and JSON may need six characters for one byte of them.
inline constexpr size_t kMaxHeaderBytes = 256 * 1024;
inline constexpr size_t kMaxFields = 256;

enum class HeaderForm : uint8_t { kJson = 0, kBinary = 1 };
enum Language : uint8_t { kJava = 0, kCpp = 1, kDotNet = 2, kPython = 3, kOther = 7, kGo = 9 };

// As the protocol writes it: "JAVA".
std::string_view NameOf(Language language);

// Ours, as clients read it: RocketMQ 5.5.0. A consumer with SQL filters wants at least 4.1.0.
inline constexpr int32_t kOwnVersion = 513;

struct Frame {
  int32_t code = 0;  // of a request: RequestCode; of an answer: AnswerCode
  Language language = kJava;
  int32_t version = kOwnVersion;
  int32_t opaque = 0;  // an answer repeats that of its request
  bool is_answer = false;
  bool is_one_way = false;  // a request that must never be answered
  std::string remark;       // for people
  Fields fields;
  common::SharedBytes body;
  HeaderForm form = HeaderForm::kJson;
  bool is_mostly_body = false;  // keeping the body keeps little other memory alive
  // Set in a request that a registry repeats. It comes with the frame, and is no part of its bytes.
  std::optional<absl::Duration> first_passed_ago = std::nullopt;
};

// How many bytes follow the first four. Errors: InvalidArgument (too large, or too short to hold a header's length);
// the connection is of no use then.
absl::StatusOr<size_t> FrameBytesIn(std::string_view first_four);

// What follows the length. The body is a part of `bytes`. Errors: InvalidArgument says what is wrong.
absl::StatusOr<Frame> ParseFrame(const common::SharedBytes& bytes);

// The whole frame with its length. The binary form has room for codes up to 32767 only.
common::OutBytes EncodeFrame(const Frame& frame);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_FRAME_H_
