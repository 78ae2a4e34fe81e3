#include "services/broker/edge/digest/body_digest.h"

#include <openssl/evp.h>
#include <zlib.h>

#include <array>
#include <charconv>
#include <cstring>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

enum DigestType : int32_t { kCrc32 = 1, kMd5 = 2, kSha1 = 3 };  // v2 numbers

// All lanes together take about twice as long as OpenSSL for one body. So a body gains only beside others with twice its bytes.
constexpr size_t kLeastBusyLanes = 3;

constexpr auto kHexOfByte = [] {
  constexpr char kDigits[] = "0123456789ABCDEF";
  std::array<std::array<char, 2>, 256> table = {};
  for (size_t i = 0; i < table.size(); ++i) table[i] = {kDigits[i >> 4], kDigits[i & 15]};
  return table;
}();

void WriteHex(const unsigned char* bytes, size_t size, char* digits) {
#pragma GCC unroll 16
  for (size_t i = 0; i < size; ++i) std::memcpy(digits + 2 * i, kHexOfByte[bytes[i]].data(), 2);
}

void WriteDigest(EVP_MD_CTX* context, const EVP_MD* algorithm, std::string_view body, char* digits) {
  unsigned char digest[EVP_MAX_MD_SIZE];
  unsigned int size = 0;
  FULMAR_CHECK(EVP_DigestInit_ex2(context, algorithm, nullptr) == 1 && EVP_DigestUpdate(context, body.data(), body.size()) == 1 &&
               EVP_DigestFinal_ex(context, digest, &size) == 1);
  WriteHex(digest, size, digits);
}

std::string Digest(EVP_MD_CTX* context, const EVP_MD* algorithm, std::string_view body) {
  std::string text(2 * static_cast<size_t>(EVP_MD_get_size(algorithm)), '\0');
  WriteDigest(context, algorithm, body, text.data());
  return text;
}

bool IsNumber(std::string_view text, uint32_t wanted, int base) {
  uint32_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, base);
  return error == std::errc() && end == text.data() + text.size() && value == wanted;
}

uint32_t Crc32Of(std::string_view body) {
  return static_cast<uint32_t>(crc32_z(0, reinterpret_cast<const Bytef*>(body.data()), body.size()));
}

}  // namespace

size_t WriteMd5ToCome(wire::Builder& system) {
  constexpr size_t kDigestBytes = 2 + 2 + kMd5ToCome.size();
  char* at = wire::PutHead(system.Room(2 + kDigestBytes), 4, kDigestBytes);
  at = wire::PutHead(wire::PutNumber(at, 1, kMd5), 2, kMd5ToCome.size());
  system.EndAt(wire::PutBytes(at, kMd5ToCome));
  return system.size() - kMd5ToCome.size();
}

struct BodyDigester::Contexts {
  std::unique_ptr<EVP_MD, decltype(&EVP_MD_free)> md5{EVP_MD_fetch(nullptr, "MD5", nullptr), EVP_MD_free};
  std::unique_ptr<EVP_MD, decltype(&EVP_MD_free)> sha1{EVP_MD_fetch(nullptr, "SHA1", nullptr), EVP_MD_free};
  std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> context{EVP_MD_CTX_new(), EVP_MD_CTX_free};
};

BodyDigester::BodyDigester() : contexts_(std::make_unique<Contexts>()) {
  FULMAR_CHECK(contexts_->md5 != nullptr && contexts_->sha1 != nullptr && contexts_->context != nullptr, "OpenSSL has no MD5 or SHA1");
}
BodyDigester::~BodyDigester() = default;
BodyDigester::BodyDigester(BodyDigester&&) noexcept = default;

std::string BodyDigester::Md5(std::string_view body) { return Digest(contexts_->context.get(), contexts_->md5.get(), body); }

void BodyDigester::Add(NewRecord& record) {
  if (!record.lacks_md5()) return;
  jobs_.emplace_back().text = record.body();
  digits_.push_back(record.md5_digits());
}

void BodyDigester::DigestAdded() {
  size_t bytes = 0, in_lanes = 0;
  for (const Md5Job& job : jobs_) bytes += job.text.size();
  const bool has_lanes = Md5Lanes() > 0;
  for (size_t i = 0; i < jobs_.size(); ++i) {
    if (has_lanes && jobs_[i].text.size() * kLeastBusyLanes <= bytes) {
      jobs_[in_lanes] = jobs_[i];
      digits_[in_lanes++] = digits_[i];
    } else {
      WriteDigest(contexts_->context.get(), contexts_->md5.get(), jobs_[i].text, digits_[i]);
    }
  }
  if (in_lanes > 0) Md5InLanes({jobs_.data(), in_lanes});
  for (size_t i = 0; i < in_lanes; ++i) WriteHex(jobs_[i].digest.data(), jobs_[i].digest.size(), digits_[i]);
  jobs_.clear();
  digits_.clear();
}

absl::Status BodyDigester::Check(const wire::DigestView& digest, std::string_view md5, std::string_view body) {
  if (digest.checksum.empty()) return absl::OkStatus();
  bool same = true;
  switch (digest.type) {
    case kMd5: same = absl::EqualsIgnoreCase(digest.checksum, md5); break;
    case kSha1: same = absl::EqualsIgnoreCase(digest.checksum, Digest(contexts_->context.get(), contexts_->sha1.get(), body)); break;
    case kCrc32: {
      const uint32_t crc = Crc32Of(body);
      same = IsNumber(digest.checksum, crc, 16) || IsNumber(digest.checksum, crc, 10);
      break;
    }
    default: break;  // an algorithm of the future: nothing to compare with
  }
  if (same) return absl::OkStatus();
  return errors::MessageCorrupted(absl::StrCat("the body of ", body.size(), " bytes does not have the digest that was sent with it"));
}

}  // namespace fulmar::broker
