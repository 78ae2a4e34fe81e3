#ifndef FULMAR_CLASSIC_BIG_ENDIAN_H_
#define FULMAR_CLASSIC_BIG_ENDIAN_H_

#include <endian.h>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace fulmar::classic {

// Appends the lowest `bytes` bytes of `value`, the highest first.
inline void AppendNumber(std::string& out, uint64_t value, size_t bytes) {
  const uint64_t big = htobe64(value);
  out.append(reinterpret_cast<const char*>(&big) + sizeof big - bytes, bytes);
}

// Takes numbers and texts off the front of some bytes. One that is not all there gives 0 or nothing, and everything
// after it too: callers look at ok() once, at the end.
class BigEndianReader {
 public:
  explicit BigEndianReader(std::string_view bytes) : rest_(bytes) {}

  std::string_view Bytes(size_t size) {
    if (size > rest_.size()) {
      ok_ = false;
      rest_ = {};
      return {};
    }
    const std::string_view taken = rest_.substr(0, size);
    rest_.remove_prefix(size);
    return taken;
  }
  uint64_t Number(size_t bytes) {
    uint64_t value = 0;
    for (const char byte : Bytes(bytes)) value = value << 8 | static_cast<uint8_t>(byte);
    return value;
  }
  int32_t Int32() { return static_cast<int32_t>(Number(4)); }
  int64_t Int64() { return static_cast<int64_t>(Number(8)); }

  std::string_view rest() const { return rest_; }
  bool ok() const { return ok_; }

 private:
  std::string_view rest_;
  bool ok_ = true;
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_BIG_ENDIAN_H_
