#include "services/common/http2/http2_connection.h"

#include <sys/epoll.h>

#include <algorithm>
#include <atomic>
#include <cstring>
#include <utility>

#include "services/common/base/status.h"
#include "services/common/http2/http2_server.h"
#include "services/common/http2/nv.h"
#include "services/common/system/system_random.h"
#include "services/common/threads/long_work.h"

// When streams are told what. nghttp2 calls back while it reads (mem_recv) and while it says what is to be sent (mem_send). What comes from a
// client is passed on inside the first: asking for something to be sent is allowed there. That a body has left, or that a stream has ended, is
// only noted (sent_, answered_, broken_) and told when nghttp2 has returned, because the reaction may be anything.

namespace fulmar::common {
namespace {

uint64_t NewConnectionId() {
  static std::atomic<uint64_t> next = SystemRandom().Next();
  return next++;
}

// Of one connection before the others get their turn; what is left is told again.
constexpr int kReadsInARow = 4;
// Every client can send frames of this size.
constexpr size_t kFullFrameBytes = 16 * 1024;
// Of bytes that wait for a client to take them.
constexpr size_t kMostOut = 256 * 1024;
constexpr int32_t kConnectionWindow = 16 << 20;
// Of memory, for a frame that waits in nghttp2.
constexpr size_t kQueuedFrameBytes = 256;
constexpr size_t kStreamsPerFault = 64;
// How long a client may take to close its side.
constexpr int kTicksToEnd = 3;
// How long an extra connection may take to show who has made it.
constexpr int kTicksOfExtra = 3;
// Of silence, see Http2Stream::WatchPeerClosely().
constexpr int kWatchedPingTicks = 2, kWatchedCloseTicks = 8;
constexpr uint8_t kDrainPing[8] = {'d', 'r', 'a', 'i', 'n'};
constexpr int32_t kNoStream = 0x7fffffff;  // the last that will be served, as long as that is not known

}  // namespace

// What nghttp2 calls. `user` is the connection.
struct Http2Callbacks {
  static Http2Connection& Of(void* user) { return *static_cast<Http2Connection*>(user); }
  static Http2Stream* StreamOf(nghttp2_session* session, int32_t id) {
    return static_cast<Http2Stream*>(nghttp2_session_get_stream_user_data(session, id));
  }

  static int OnBeginFrame(nghttp2_session*, const nghttp2_frame_hd* head, void* user) {
    Http2Connection& connection = Of(user);
    const bool is_data = head->type == NGHTTP2_DATA && (head->flags & NGHTTP2_FLAG_PADDED) == 0;
    connection.data_left_ = is_data ? head->length : 0;
    if (is_data) connection.data_id_ = head->stream_id;
    if (connection.data_left_ >= kFullFrameBytes) connection.expects_long_ = true;
    connection.most_data_ = std::max(connection.most_data_, connection.data_left_);
    return 0;
  }

  static int OnBeginHeaders(nghttp2_session* session, const nghttp2_frame* frame, void* user) {
    Http2Connection& connection = Of(user);
    connection.read_size_.CountRequest();
    connection.unfinished_ = true;
    connection.in_headers_ = nullptr;
    if (frame->headers.cat != NGHTTP2_HCAT_REQUEST) return 0;  // trailers say nothing that we want
    Http2Stream* const stream = connection.server_.refusing_ ? nullptr : connection.server_.options_.accept();
    if (stream == nullptr) return nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, frame->hd.stream_id, NGHTTP2_REFUSED_STREAM);
    nghttp2_session_set_stream_user_data(session, frame->hd.stream_id, stream);
    connection.Add(*stream, frame->hd.stream_id);
    connection.in_headers_ = stream;
    return 0;
  }

  static int OnHeader(nghttp2_session*, const nghttp2_frame*, const uint8_t* name, size_t name_size, const uint8_t* value, size_t value_size, uint8_t, void* user) {
    const auto text = [](const uint8_t* data, size_t size) { return std::string_view(reinterpret_cast<const char*>(data), size); };
    if (Http2Stream* const stream = Of(user).in_headers_) stream->OnHeader(text(name, name_size), text(value, value_size));
    return 0;
  }

  // Whether nghttp2 has looked at many of the open streams because of it, for 50 ns each: their windows may have another size, or they depend on
  // another stream now.
  static bool GoesThroughStreams(const nghttp2_frame& frame) {
    return frame.hd.type == NGHTTP2_SETTINGS || frame.hd.type == NGHTTP2_PRIORITY ||
           (frame.hd.type == NGHTTP2_HEADERS && frame.headers.pri_spec.exclusive != 0);
  }

  static int OnFrame(nghttp2_session* session, const nghttp2_frame* frame, void* user) {
    Of(user).unfinished_ = false;
    Of(user).unfinished_ticks_ = 0;
    if (frame->hd.type == NGHTTP2_PING && (frame->hd.flags & NGHTTP2_FLAG_ACK) != 0 && std::memcmp(frame->ping.opaque_data, kDrainPing, sizeof kDrainPing) == 0) {
      // The client knows that no new streams are wanted; those that it began before have arrived.
      return nghttp2_submit_goaway(session, NGHTTP2_FLAG_NONE, nghttp2_session_get_last_proc_stream_id(session), NGHTTP2_NO_ERROR, nullptr, 0);
    }
    if (GoesThroughStreams(*frame) && !Of(user).BearFaults(Of(user).open_streams_ / kStreamsPerFault)) return NGHTTP2_ERR_CALLBACK_FAILURE;
    if (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA) return 0;
    Http2Stream* const stream = StreamOf(session, frame->hd.stream_id);
    if (stream == nullptr) return 0;
    if (frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST) stream->OnRequest();
    if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) stream->OnDataEnd();
    return 0;
  }

  static int OnData(nghttp2_session* session, uint8_t, int32_t id, const uint8_t* data, size_t size, void* user) {
    Of(user).data_left_ -= std::min(size, Of(user).data_left_);
    // The connection as a whole never holds a client back, only its streams do: none can keep the others waiting.
    if (const int problem = nghttp2_session_consume_connection(session, size); problem != 0) return NGHTTP2_ERR_CALLBACK_FAILURE;
    if (Http2Stream* const stream = StreamOf(session, id)) stream->OnData({reinterpret_cast<const char*>(data), size});
    return 0;
  }

  // nghttp2 1.52 counts only the streams that clients reset themselves.
  static int OnInvalidFrame(nghttp2_session*, const nghttp2_frame*, int, void* user) {
    return Of(user).BearFaults(1) ? 0 : NGHTTP2_ERR_CALLBACK_FAILURE;
  }

  static int OnFrameSent(nghttp2_session* session, const nghttp2_frame* frame, void*) {
    // The notice of Drain(). Only now: pings overtake other frames.
    if (frame->hd.type == NGHTTP2_GOAWAY && frame->goaway.last_stream_id == kNoStream) return nghttp2_submit_ping(session, NGHTTP2_FLAG_NONE, kDrainPing);
    const bool may_end = frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA;
    if (!may_end || (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0) return 0;
    if (Http2Stream* const stream = StreamOf(session, frame->hd.stream_id)) stream->answered_ = true;
    // Whatever the client still wants to say, nobody will listen.
    if (nghttp2_session_get_stream_remote_close(session, frame->hd.stream_id) == 0)
      return nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, frame->hd.stream_id, NGHTTP2_NO_ERROR);
    return 0;
  }

  // Headers that nghttp2 finds too long, for example: without them the stream would stay open for ever.
  static int OnFrameNotSent(nghttp2_session* session, const nghttp2_frame* frame, int, void*) {
    if (frame->hd.type != NGHTTP2_HEADERS || StreamOf(session, frame->hd.stream_id) == nullptr) return 0;
    return nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, frame->hd.stream_id, NGHTTP2_INTERNAL_ERROR);
  }

  static int OnStreamClose(nghttp2_session* session, int32_t id, uint32_t, void* user) {
    Http2Stream* const stream = StreamOf(session, id);
    if (stream == nullptr) return 0;
    Http2Connection& connection = Of(user);
    if (connection.in_headers_ == stream) connection.in_headers_ = nullptr;
    connection.Remove(*stream);
    if (stream->answered_) connection.answered_.push_back({stream});
    else connection.broken_.push_back(stream);
    return 0;
  }

  static ssize_t FrameBytes(nghttp2_session* session, uint8_t, int32_t id, int32_t, int32_t, uint32_t, void*) {
    const Http2Stream* const stream = StreamOf(session, id);
    return stream == nullptr ? 1 : stream->body_.WantedFrameBytes();
  }

  // How many bytes of the body the next frame takes; they are fetched by WriteData().
  static ssize_t ReadBody(nghttp2_session* session, int32_t id, uint8_t*, size_t most, uint32_t* flags, nghttp2_data_source* source, void*) {
    Http2Stream& stream = *static_cast<Http2Stream*>(source->ptr);
    const ssize_t size = stream.body_.NextFrame(most, *flags);
    if ((*flags & NGHTTP2_DATA_FLAG_EOF) != 0) {
      Http2Fields trailers;
      stream.FillTrailers(trailers);
      if (trailers.empty()) return size;
      *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
      const auto nvs = ToNvs(trailers);
      if (nghttp2_submit_trailer(session, id, nvs.data(), nvs.size()) != 0) return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    return size;
  }

  static int WriteData(nghttp2_session*, nghttp2_frame*, const uint8_t* head, size_t size, nghttp2_data_source* source, void* user) {
    Http2Stream& stream = *static_cast<Http2Stream*>(source->ptr);
    Http2Connection& connection = Of(user);
    stream.body_.MoveFrame(head, size, connection.out_);
    connection.bytes_out_ += Http2Body::kFrameHeadBytes + size;
    if (stream.body_.wants_more()) connection.sent_.push_back(&stream);
    return connection.out_.size() < kMostOut ? 0 : NGHTTP2_ERR_PAUSE;
  }
};

nghttp2_session_callbacks* NewHttp2Callbacks() {
  nghttp2_session_callbacks* callbacks = nullptr;
  FULMAR_CHECK(nghttp2_session_callbacks_new(&callbacks) == 0, "no memory for nghttp2");
  nghttp2_session_callbacks_set_on_begin_frame_callback(callbacks, Http2Callbacks::OnBeginFrame);
  nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, Http2Callbacks::OnBeginHeaders);
  nghttp2_session_callbacks_set_on_header_callback(callbacks, Http2Callbacks::OnHeader);
  nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, Http2Callbacks::OnFrame);
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, Http2Callbacks::OnData);
  nghttp2_session_callbacks_set_on_invalid_frame_recv_callback(callbacks, Http2Callbacks::OnInvalidFrame);
  nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, Http2Callbacks::OnFrameSent);
  nghttp2_session_callbacks_set_on_frame_not_send_callback(callbacks, Http2Callbacks::OnFrameNotSent);
  nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, Http2Callbacks::OnStreamClose);
  nghttp2_session_callbacks_set_data_source_read_length_callback(callbacks, Http2Callbacks::FrameBytes);
  nghttp2_session_callbacks_set_send_data_callback(callbacks, Http2Callbacks::WriteData);
  return callbacks;
}

Http2Connection::Http2Connection(Http2Server& server, std::unique_ptr<Socket> socket)
    : server_(server), held_(server.held_), socket_(std::move(socket)), peer_(PeerOf(socket_->fd())), is_certified_(socket_->is_certified()),
      id_(NewConnectionId()), faults_left_(server.options_.reset_burst) {
  held_.Add(kIdleBytes);
  out_.CountIn(held_);
  FULMAR_CHECK(nghttp2_session_server_new2(&session_, server.callbacks_, this, server.session_options_) == 0, "no memory for a connection");
}

Http2Connection::~Http2Connection() { nghttp2_session_del(session_); }

void Http2Connection::Begin() {
  const nghttp2_settings_entry settings[] = {{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, server_.options_.max_streams},
                                             {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, server_.options_.window_bytes},
                                             {NGHTTP2_SETTINGS_MAX_FRAME_SIZE, Http2Body::kMostFrameBytes},
                                             {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, server_.options_.max_header_bytes}};
  (void)nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, settings, std::size(settings));
  (void)nghttp2_session_set_local_window_size(session_, NGHTTP2_FLAG_NONE, 0, kConnectionWindow);
  if (!server_.loop_.Watch(socket_->fd(), EPOLLIN, *this)) return Close();
  FlushLater();
  Read();
}

void Http2Connection::OnReady(uint32_t events) {
  if (closed_) return;
  if ((events & EPOLLOUT) != 0) FlushLater();
  if ((events & ~uint32_t{EPOLLOUT}) != 0 || unread_) Read();
}

void Http2Connection::Read() {
  const SliceBudget budget;
  for (int i = 0; i < kReadsInARow && !budget.spent(); ++i) {
    if (!ReadOnce()) return;
  }
}

bool Http2Connection::ReadOnce() {
  const std::span<char> buffer(server_.buffer_.get(), read_size_.next());
  size_t wanted = buffer.size();
  ssize_t size = 0;
  const int64_t visits = Visits();
  // The end of a long message is placed however short it is, since it would otherwise be taken for a short message.
  if (Room room = socket_->is_tls() ? Room() : RoomForData(); room.size >= (expects_long_ ? 1 : PlacedRead::kLeastRoomBytes)) {
    PlacedRead read(std::move(room), data_left_, most_data_, buffer);
    wanted = read.wanted();
    size = socket_->Read(read.pieces());
    const auto is_in_place = [this](std::string_view bytes) { return bytes.size() <= data_left_ && bytes.data() == RoomForData().memory.get(); };
    if (size > 0) read.Deliver(static_cast<size_t>(size), is_in_place, [this](std::string_view bytes) { Receive(bytes); });
  } else {
    if (expects_long_ && !socket_->is_tls()) wanted = PlacedRead::kFollowingBytes;
    size = socket_->Read(buffer.data(), wanted);
    if (size > 0) Receive({buffer.data(), static_cast<size_t>(size)});
    if (wanted == PlacedRead::kFollowingBytes && std::cmp_equal(size, wanted)) expects_long_ = RoomForData().size >= PlacedRead::kLeastRoomBytes;
  }
  if (size < 0) Close();
  if (closed_) return false;
  // Each message of a batch costs about as much as a tiny request.
  for (int64_t visit = visits; visit < Visits(); ++visit) read_size_.CountRequest();
  if (size > 0) read_size_.Adapt(static_cast<size_t>(size));
  unread_ = size > 0 && socket_->HasMore();
  return unread_ || static_cast<size_t>(size) == wanted;
}

Room Http2Connection::RoomForData() const {
  Http2Stream* const stream = data_id_ == 0 || closed_ ? nullptr : Http2Callbacks::StreamOf(session_, data_id_);
  return stream == nullptr ? Room() : stream->RoomForData();
}

void Http2Connection::Receive(std::string_view bytes) {
  heard_ = true;
  if (half_closed_ || closed_) return;  // nothing would be answered
  const ssize_t used = nghttp2_session_mem_recv(session_, reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size());
  TellEnded();
  if (used < 0) return Close();  // no HTTP/2, or a flood
  FlushLater();
}

void Http2Connection::FlushLater() {
  if (closed_ || std::exchange(flush_later_, true)) return;
  server_.loop_.AtEndOfRound([this] { Flush(); });
}

void Http2Connection::FlushSoon() {
  FlushLater();
  if (!wants_write_) server_.loop_.EndRoundSoon();
}

void Http2Connection::Flush() {
  flush_later_ = false;
  if (closed_) return;
  if (!Gather() || !Write()) return Close();
  CountQueued();
  TellEnded();
  if (out_.empty() && nghttp2_session_want_write(session_) != 0) FlushLater();  // there was more than kMostOut
  server_.CheckHeld();
  const bool wants_write = !out_.empty() || socket_->HasUnsent() || unread_;
  if (wants_write != wants_write_) {
    wants_write_ = wants_write;
    server_.loop_.Change(socket_->fd(), wants_write ? EPOLLIN | EPOLLOUT : EPOLLIN, *this);
  }
  if (wants_write || half_closed_) return;
  const bool done = nghttp2_session_want_read(session_) == 0 && nghttp2_session_want_write(session_) == 0;
  if (!done && !(ending_ && streams_ == nullptr && answered_.empty())) return;
  // The client must be able to read the last answers: a connection that is closed with something unread in it takes them back.
  half_closed_ = true;
  silent_ticks_ = 0;
  socket_->EndWriting();
}

bool Http2Connection::Gather() {
  while (out_.size() < kMostOut) {
    const uint8_t* data = nullptr;
    const ssize_t size = nghttp2_session_mem_send(session_, &data);
    if (size < 0) return false;
    if (size > 0) {
      out_.Copy({reinterpret_cast<const char*>(data), static_cast<size_t>(size)});
      bytes_out_ += static_cast<uint64_t>(size);
      continue;
    }
    if (sent_.empty()) break;
    TellSent();  // who may have more
  }
  TellSent();
  // nghttp2 tells the end of a stream before it gives out the last frame.
  for (auto it = answered_.rbegin(); it != answered_.rend() && it->bytes_out == Answered::kGathering; ++it) it->bytes_out = bytes_out_;
  return true;
}

bool Http2Connection::Write() {
  if (out_.empty() && !socket_->HasUnsent()) return true;
  const size_t before = out_.size();
  const bool written = socket_->Write(out_);
  took_ = took_ || out_.size() < before;
  return written;
}

void Http2Connection::CountQueued() {
  held_.Drop(queued_bytes_);
  queued_bytes_ = nghttp2_session_get_outbound_queue_size(session_) * kQueuedFrameBytes;
  held_.Add(queued_bytes_);
}

bool Http2Connection::BearFaults(size_t faults) {
  if (faults_left_ < faults) return false;
  faults_left_ -= faults;
  return true;
}

void Http2Connection::TellSent() {
  std::vector<Http2Stream*> sent;
  sent.swap(sent_);
  for (Http2Stream* const stream : sent) {
    if (stream->is_open() && stream->body_.empty()) stream->OnBodySent();
  }
}

void Http2Connection::TellEnded() {
  for (Http2Stream* const stream : std::exchange(broken_, {})) stream->OnClosed(false);
  const uint64_t left = socket_->HasUnsent() ? 0 : bytes_out_ - out_.size();
  size_t told = 0;
  while (told < answered_.size() && answered_[told].bytes_out <= left) answered_[told++].stream->OnClosed(true);
  answered_.erase(answered_.begin(), answered_.begin() + static_cast<ptrdiff_t>(told));
}

void Http2Connection::OnTick() {
  silent_ticks_ = std::exchange(heard_, false) && !half_closed_ ? 0 : silent_ticks_ + 1;
  if (silent_ticks_ >= (half_closed_ ? kTicksToEnd : server_.options_.close_after_ticks)) return Close();
  if (unfinished_ && ++unfinished_ticks_ >= server_.options_.finish_after_ticks) return Close();
  if (!socket_->refusal().ok() && !is_kept_ && ++extra_ticks_ >= kTicksOfExtra) return Close();
  is_stuck_ = !std::exchange(took_, false) && !out_.empty();
  const double more = static_cast<double>(server_.options_.resets_per_second) * absl::ToDoubleSeconds(server_.options_.tick);
  faults_left_ = std::min(server_.options_.reset_burst, faults_left_ + static_cast<uint64_t>(more));
  bool is_watched = false;
  if (silent_ticks_ >= kWatchedPingTicks) ForEachStream([&is_watched](Http2Stream& stream) { is_watched |= stream.watches_peer_; });
  if (is_watched && silent_ticks_ >= kWatchedCloseTicks) return Close();
  if (is_watched || silent_ticks_ == server_.options_.ping_after_ticks) {
    (void)nghttp2_submit_ping(session_, NGHTTP2_FLAG_NONE, nullptr);
    FlushLater();
  }
  ForEachStream([](Http2Stream& stream) { stream.OnTick(); });
}

void Http2Connection::GiveBack(size_t most) {
  if (is_stuck_) return Close();  // not even the end of a stream would reach it
  std::vector<Http2Stream*> streams;
  ForEachStream([&streams](Http2Stream& stream) { streams.push_back(&stream); });
  std::sort(streams.begin(), streams.end(), [](const Http2Stream* a, const Http2Stream* b) { return a->held_.bytes() > b->held_.bytes(); });
  for (Http2Stream* const stream : streams) {
    if (held_.bytes() <= most) return;
    stream->held_.Leave();
    stream->body_.Clear();
    stream->OnTooMuchHeld();
  }
  if (queued_bytes_ > most) Close();  // refusals that the client does not read belong to no stream
}

void Http2Connection::Drain() {
  if (std::exchange(draining_, true)) return;
  (void)nghttp2_submit_shutdown_notice(session_);
  FlushLater();
}

void Http2Connection::CancelStreams() {
  ForEachStream([](Http2Stream& stream) { stream.Reset(NGHTTP2_CANCEL); });
}

void Http2Connection::EndWhenEmpty() {
  if (std::exchange(ending_, true)) return;
  (void)nghttp2_submit_goaway(session_, NGHTTP2_FLAG_NONE, nghttp2_session_get_last_proc_stream_id(session_), NGHTTP2_NO_ERROR, nullptr, 0);
  FlushLater();
}

void Http2Connection::Close() {
  if (std::exchange(closed_, true)) return;
  socket_->Close();
  ForEachStream([this](Http2Stream& stream) {
    Remove(stream);
    broken_.push_back(&stream);
  });
  for (const Answered& answered : std::exchange(answered_, {})) broken_.push_back(answered.stream);  // what waits to leave never will
  for (Http2Stream* const stream : std::exchange(broken_, {})) stream->OnClosed(false);
  server_.Remove(*this);
}

void Http2Connection::Add(Http2Stream& stream, int32_t id) {
  ++open_streams_;
  stream.connection_ = this;
  stream.held_.Join(held_);
  stream.id_ = id;
  stream.next_ = streams_;
  stream.at_ = &streams_;
  if (streams_ != nullptr) streams_->at_ = &stream.next_;
  streams_ = &stream;
}

void Http2Connection::Remove(Http2Stream& stream) {
  --open_streams_;
  stream.connection_ = nullptr;
  stream.body_.Clear();  // nobody will take it any more
  stream.held_.Join(server_.held_);
  *stream.at_ = stream.next_;
  if (stream.next_ != nullptr) stream.next_->at_ = stream.at_;
}

// --- Streams.

const std::string& Http2Stream::peer() const { return connection_->peer_; }
uint64_t Http2Stream::connection_id() const { return connection_->id_; }
bool Http2Stream::is_certified() const { return connection_->is_certified_; }
bool Http2Stream::is_tls() const { return connection_->socket_->is_tls(); }
bool& Http2Stream::connection_mark() { return connection_->mark_; }
const absl::Status& Http2Stream::connection_refusal() const { return connection_->socket_->refusal(); }
void Http2Stream::KeepConnection() { connection_->is_kept_ = true; }
void Http2Stream::EndConnectionWhenEmpty() { connection_->EndWhenEmpty(); }

bool Http2Stream::IsTooMuchHeld() const { return is_open() && connection_->server_.IsFull(); }
void Http2Stream::OnTooMuchHeld() { Reset(NGHTTP2_ENHANCE_YOUR_CALM); }

void Http2Stream::SendHeaders(const Http2Fields& fields) {
  if (!is_open()) return;
  const auto nvs = ToNvs(fields);
  nghttp2_data_provider body = {};
  body.source.ptr = this;
  body.read_callback = Http2Callbacks::ReadBody;
  (void)nghttp2_submit_response(connection_->session_, id_, nvs.data(), nvs.size(), &body);
  connection_->FlushLater();
}

void Http2Stream::SendHeadersOnly(const Http2Fields& fields) {
  if (!is_open()) return;
  const auto nvs = ToNvs(fields);
  (void)nghttp2_submit_response(connection_->session_, id_, nvs.data(), nvs.size(), nullptr);
  connection_->FlushLater();
}

void Http2Stream::SendBody(std::string_view prefix, OutBytes bytes) {
  if (!is_open()) return;
  if (body_.empty() && bytes.size() >= kMostOut / 2) connection_->FlushSoon();
  body_.Add(prefix, std::move(bytes), connection_->session_, id_);
  connection_->FlushLater();
}

void Http2Stream::SendEnd() {
  if (!is_open()) return;
  body_.End(connection_->session_, id_);
  connection_->FlushLater();
}

void Http2Stream::Reset(uint32_t error) {
  if (!is_open()) return;
  (void)nghttp2_submit_rst_stream(connection_->session_, NGHTTP2_FLAG_NONE, id_, error);
  connection_->FlushLater();
}

void Http2Stream::CloseConnection() {
  if (is_open()) connection_->Close();
}

void Http2Stream::Consumed(size_t bytes) {
  if (!is_open() || bytes == 0) return;
  (void)nghttp2_session_consume_stream(connection_->session_, id_, bytes);
  connection_->FlushLater();
}

}  // namespace fulmar::common
