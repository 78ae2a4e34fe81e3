#include "services/common/http2/http2_body.h"

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <utility>

namespace fulmar::common {

void Http2Body::Clear() {
  bytes_.Clear();
  ended_ = waiting_ = false;
}

void Http2Body::Add(std::string_view prefix, OutBytes bytes, nghttp2_session* session, int32_t id) {
  if (!prefix.empty()) bytes_.Copy(prefix);
  if (!bytes.head.empty()) bytes_.Add(std::move(bytes.head));
  bytes_.Add(std::move(bytes.body));
  Wake(session, id);
}

void Http2Body::End(nghttp2_session* session, int32_t id) {
  ended_ = true;
  Wake(session, id);
}

void Http2Body::Wake(nghttp2_session* session, int32_t id) {
  if (std::exchange(waiting_, false)) (void)nghttp2_session_resume_data(session, id);
}

ssize_t Http2Body::WantedFrameBytes() const {
  return static_cast<ssize_t>(std::clamp<size_t>(bytes_.size(), 1, kMostFrameBytes));  // 0 would end the connection
}

ssize_t Http2Body::NextFrame(size_t most, uint32_t& flags) {
  const size_t size = std::min(most, bytes_.size());
  const bool last = size == bytes_.size() && ended_;
  waiting_ = size == 0 && !last;
  if (waiting_) return NGHTTP2_ERR_DEFERRED;
  flags |= NGHTTP2_DATA_FLAG_NO_COPY;
  if (last) flags |= NGHTTP2_DATA_FLAG_EOF;
  return static_cast<ssize_t>(size);
}

void Http2Body::MoveFrame(const uint8_t* head, size_t size, OutQueue& out) {
  out.Copy({reinterpret_cast<const char*>(head), kFrameHeadBytes});
  bytes_.MoveTo(out, size);
}

}  // namespace fulmar::common
