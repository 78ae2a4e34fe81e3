#include "services/common/gunzip.h"

#include <zlib.h>

#include <algorithm>

namespace fulmar::common {

std::optional<std::string> Gunzip(std::string_view packed, size_t max_bytes) {
  constexpr int kGzip = 16 + MAX_WBITS;
  constexpr size_t kFirst = 64 << 10;
  z_stream stream = {};
  if (inflateInit2(&stream, kGzip) != Z_OK) return std::nullopt;
  stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(packed.data()));  // which zlib does not change
  stream.avail_in = static_cast<uInt>(packed.size());
  std::string out;
  int said = Z_OK;
  while (said == Z_OK && out.size() < max_bytes) {
    const size_t before = out.size();
    out.resize(std::min(max_bytes, std::max(2 * before, kFirst)));
    stream.next_out = reinterpret_cast<Bytef*>(out.data() + before);
    stream.avail_out = static_cast<uInt>(out.size() - before);
    said = inflate(&stream, Z_NO_FLUSH);
    out.erase(out.size() - stream.avail_out);
  }
  inflateEnd(&stream);
  if (said != Z_STREAM_END) return std::nullopt;
  return out;
}

}  // namespace fulmar::common
