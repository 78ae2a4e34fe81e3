#include "services/broker/edge/packed_bodies.h"

#include <lz4frame.h>
#include <zlib.h>
#include <zstd.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "services/broker/state/message_parts.h"
#include "services/broker/state/message_record.h"
#include "services/common/encoding/gunzip.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"

namespace fulmar::broker {
namespace {

constexpr size_t kMaxPlainBytes = 4 << 20;
constexpr uint32_t kDigestField = 4, kEncodingField = 5;  // of SystemProperties; the last value of a field counts
constexpr int32_t kIdentityEncoding = 1, kGzipEncoding = 2;

std::optional<std::string> UnpackZstd(std::string_view packed, size_t max_bytes) {
  const auto room = std::make_unique_for_overwrite<char[]>(max_bytes);  // only what is written takes memory
  const size_t bytes = ZSTD_decompress(room.get(), max_bytes, packed.data(), packed.size());
  if (ZSTD_isError(bytes) != 0) return std::nullopt;
  return std::string(room.get(), bytes);
}

std::optional<std::string> UnpackLz4(std::string_view packed, size_t max_bytes) {
  LZ4F_dctx* context = nullptr;
  if (LZ4F_isError(LZ4F_createDecompressionContext(&context, LZ4F_VERSION)) != 0) return std::nullopt;
  const auto room = std::make_unique_for_overwrite<char[]>(max_bytes);
  size_t bytes = max_bytes, taken = packed.size();
  const size_t missing = LZ4F_decompress(context, room.get(), &bytes, packed.data(), &taken, nullptr);
  LZ4F_freeDecompressionContext(context);
  if (missing != 0 || taken != packed.size()) return std::nullopt;
  return std::string(room.get(), bytes);
}

struct BodyPacking {
  std::string_view name, first_bytes;
  v2edge::Unpacks needs;
  std::optional<std::string> (*unpack)(std::string_view packed, size_t max_bytes);
};
constexpr BodyPacking kBodyPackings[] = {
    {"gzip", "\x1f\x8b", v2edge::Unpacks::kGzip, common::Gunzip},
    {"zlib", "\x78", v2edge::Unpacks::kGzipAndZlib, common::Inflate},
    {"lz4", "\x04\x22\x4d\x18", v2edge::Unpacks::kAll, UnpackLz4},
    {"zstd", "\x28\xb5\x2f\xfd", v2edge::Unpacks::kAll, UnpackZstd},
};

// The protocol calls every compression GZIP.
bool IsMarkedAsPacked(std::string_view system) {
  for (::fulmar::wire::Reader in(system); in.Next();) {
    if (in.field() == kEncodingField) return in.varint() == kGzipEncoding;
  }
  return false;
}

// Null: the client can read the body as it is.
const BodyPacking* PackingBeyond(v2edge::Unpacks client, const MessageParts& message) {
  if (message.body.empty()) return nullptr;
#pragma GCC unroll 4
  for (const BodyPacking& packing : kBodyPackings) {
    if (message.body.front() != packing.first_bytes.front()) continue;
    if (packing.needs > client && message.body.starts_with(packing.first_bytes))
      return IsMarkedAsPacked(message.system) ? &packing : nullptr;
  }
  return nullptr;
}

// Both formats hold the same compressed bytes, between a header and a checksum of their own.
std::string ZlibAsGzip(std::string_view zlib, std::string_view plain) {
  constexpr std::string_view kGzipHeader("\x1f\x8b\x08\0\0\0\0\0\0\xff", 10);
  constexpr size_t kZlibHeaderBytes = 2, kZlibChecksumBytes = 4;
  std::string gzip(kGzipHeader);
  gzip.append(zlib.substr(kZlibHeaderBytes, zlib.size() - kZlibHeaderBytes - kZlibChecksumBytes));
  const uint64_t crc = crc32_z(0, reinterpret_cast<const Bytef*>(plain.data()), plain.size());
  for (const uint64_t number : {crc, uint64_t{plain.size()}}) {
    for (int shift = 0; shift < 32; shift += 8) gzip.push_back(static_cast<char>(number >> shift));
  }
  return gzip;
}

// For a body that would be too large for a client once it is unpacked. Nothing: the client cannot be helped in this
// way.
std::optional<std::string> Repacked(v2edge::Unpacks client, const BodyPacking& packing, std::string_view body,
                                    size_t max_bytes) {
  if (client == v2edge::Unpacks::kNothing || packing.name != "zlib") return std::nullopt;
  const std::optional<std::string> plain = packing.unpack(body, kMaxPlainBytes + 1);
  if (!plain.has_value()) return std::nullopt;
  std::string gzip = ZlibAsGzip(body, *plain);
  // Bytes after the end of the zlib stream would spoil it, and the client would fail its whole answer.
  if (gzip.size() > max_bytes || !common::Gunzip(gzip, kMaxPlainBytes + 1).has_value()) return std::nullopt;
  return gzip;
}

common::SharedBytes MarkedAs(int32_t encoding, MessageView message, BodyDigester& digester) {
  constexpr int32_t kMd5Digest = 2;
  std::string system(message.system);
  ::fulmar::wire::Writer write(system);
  write.Message(kDigestField, [&] {
    write.Number(1, kMd5Digest);
    write.Bytes(2, digester.Md5(message.body));
  });
  write.Number(kEncodingField, encoding);
  message.system = system;
  return common::SharedBytes(EncodeMessageRecord(message));
}

std::string WithPackingProperty(std::string_view properties, const BodyPacking& packing) {
  std::string user(properties);
  ::fulmar::wire::Writer write(user);
  write.Message(2, [&] {
    write.Bytes(1, "FULMAR_COMPRESSED");
    write.Bytes(2, packing.name);
  });
  return user;
}

}  // namespace

size_t UnpackBodies(const v2edge::ClientTraits& client, size_t max_record_bytes, BodyDigester& digester,
                    std::vector<Delivered>& messages) {
  if (client.unpacks == v2edge::Unpacks::kAll) return messages.size();
  size_t unpacked_bytes = 0;
  for (size_t i = 0; i < messages.size(); ++i) {
    constexpr size_t kAhead = 6;
    if (i + 2 * kAhead < messages.size()) __builtin_prefetch(&messages[i + 2 * kAhead]);  // another core wrote it
    if (i + kAhead < messages.size()) PrefetchUpToBody(messages[i + kAhead].record.view());
    common::SharedBytes& record = messages[i].record;
    const BodyPacking* const packing = PackingBeyond(client.unpacks, PartsOfRecord(record.view()));
    if (packing == nullptr) continue;
    absl::StatusOr<MessageView> message = ParseMessageRecord(record.view());
    if (!message.ok()) continue;
    if (unpacked_bytes >= kMaxPlainBytes) return i;
    const size_t around = record.size() - message->body.size();
    const size_t most = max_record_bytes == 0 ? kMaxPlainBytes : max_record_bytes - std::min(max_record_bytes, around);
    const std::optional<std::string> plain = packing->unpack(message->body, most);
    unpacked_bytes += plain.has_value() ? plain->size() : most;
    if (plain.has_value()) {
      message->body = *plain;
      record = MarkedAs(kIdentityEncoding, *message, digester);
    } else if (const std::optional<std::string> gzip = Repacked(client.unpacks, *packing, message->body, most)) {
      message->body = *gzip;
      record = MarkedAs(kGzipEncoding, *message, digester);
    } else if (client.fails_answer_for_one_body) {
      const std::string user = WithPackingProperty(message->user, *packing);
      message->user = user;
      record = MarkedAs(kIdentityEncoding, *message, digester);
    }
  }
  return messages.size();
}

}  // namespace fulmar::broker
