#include "services/common/http2/socket.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"

namespace fulmar::common {

// How OpenSSL reaches the socket: it reads it directly, and what it writes is gathered, so that records which are ready together leave in one
// call of the system and a write never has to be repeated.
struct SocketBio {
  static Socket& Of(BIO* bio) { return *static_cast<Socket*>(BIO_get_data(bio)); }

  static int Write(BIO* bio, const char* data, int size) {
    Of(bio).encrypted_.append(data, static_cast<size_t>(size));
    return size;
  }
  static int Read(BIO* bio, char* out, int size) {
    BIO_clear_retry_flags(bio);
    const ssize_t got = recv(Of(bio).fd_.get(), out, static_cast<size_t>(size), 0);
    if (got < 0 && (errno == EAGAIN || errno == EINTR)) BIO_set_retry_read(bio);
    return static_cast<int>(got);
  }
  static long Control(BIO*, int command, long, void*) { return command == BIO_CTRL_FLUSH ? 1 : 0; }

  static BIO* New(Socket& socket) {
    static const BIO_METHOD* const method = [] {
      BIO_METHOD* const made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "fulmar socket");
      FULMAR_CHECK(made != nullptr && BIO_meth_set_write(made, Write) == 1 && BIO_meth_set_read(made, Read) == 1 && BIO_meth_set_ctrl(made, Control) == 1,
                   "OpenSSL takes no new kind of BIO");
      return made;
    }();
    BIO* const bio = BIO_new(method);
    FULMAR_CHECK(bio != nullptr, "no memory for a BIO");
    BIO_set_data(bio, &socket);
    BIO_set_init(bio, 1);
    return bio;
  }
};

namespace {

constexpr int kVectors = 64;
constexpr size_t kRecord = 16 * 1024;       // the most that TLS puts into one
constexpr size_t kMostEncrypted = 1 << 17;  // at a time
constexpr size_t kKeptBytes = 4096;         // of a buffer that has run empty

// A server that has vanished without a word is noticed after 80 s: of silence, or since something was sent.
// Of what the network does not take yet the system keeps 128 KiB, not megabytes: what is urgent would have to wait behind them.
constexpr std::array<std::array<int, 2>, 5> kTcpOptions = {
    {{TCP_NODELAY, 1}, {TCP_KEEPIDLE, 60}, {TCP_KEEPINTVL, 5}, {TCP_USER_TIMEOUT, 80'000}, {TCP_NOTSENT_LOWAT, 1 << 17}}};

bool Passes(int error) { return error == EAGAIN || error == EINTR; }

}  // namespace

std::string PeerOf(int fd) {
  sockaddr_storage address = {};
  socklen_t size = sizeof address;
  char host[NI_MAXHOST] = "unknown";
  if (getpeername(fd, reinterpret_cast<sockaddr*>(&address), &size) == 0)
    getnameinfo(reinterpret_cast<sockaddr*>(&address), size, host, sizeof host, nullptr, 0, NI_NUMERICHOST);
  return host;
}

bool operator==(const SocketAddress& left, const SocketAddress& right) {
  return left.size == right.size && std::memcmp(&left.bytes, &right.bytes, left.size) == 0;
}

bool IsOfThisMachine(SocketAddress address) {
  if (address.bytes.ss_family == AF_INET6) reinterpret_cast<sockaddr_in6*>(&address.bytes)->sin6_port = 0;
  else reinterpret_cast<sockaddr_in*>(&address.bytes)->sin_port = 0;
  const Fd fd(socket(address.bytes.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  return fd.valid() && bind(fd.get(), reinterpret_cast<const sockaddr*>(&address.bytes), address.size) == 0;
}

absl::StatusOr<std::vector<SocketAddress>> Resolve(const HostPort& server) {
  addrinfo hints = {};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICSERV;
  addrinfo* found = nullptr;
  const int problem = getaddrinfo(server.host.c_str(), absl::StrCat(server.port).c_str(), &hints, &found);
  if (problem != 0) return absl::UnavailableError(absl::StrCat("no address is known for ", server.host, ": ", gai_strerror(problem)));
  std::vector<SocketAddress> addresses;
  for (const addrinfo* each = found; each != nullptr; each = each->ai_next) {
    SocketAddress& address = addresses.emplace_back();
    std::memcpy(&address.bytes, each->ai_addr, each->ai_addrlen);
    address.size = each->ai_addrlen;
  }
  freeaddrinfo(found);
  return addresses;
}

Fd BeginToConnect(const SocketAddress& address) {
  Fd fd(socket(address.bytes.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (!fd.valid()) return fd;
  const int on = 1;
  (void)setsockopt(fd.get(), SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
  for (const auto& [option, value] : kTcpOptions) (void)setsockopt(fd.get(), IPPROTO_TCP, option, &value, sizeof value);
  if (connect(fd.get(), reinterpret_cast<const sockaddr*>(&address.bytes), address.size) == 0 || errno == EINPROGRESS) return fd;
  const int problem = errno;
  fd.Close();
  errno = problem;
  return fd;
}

Socket::Socket(Fd fd, SslPtr ssl) : fd_(std::move(fd)), ssl_(std::move(ssl)) {
  if (ssl_ == nullptr) return;
  BIO* const bio = SocketBio::New(*this);
  SSL_set_bio(ssl_.get(), bio, bio);  // owns it
}

Socket::Handshake Socket::ShakeHands() {
  ERR_clear_error();
  const int result = SSL_do_handshake(ssl_.get());
  const bool goes_on = result != 1 && SSL_get_error(ssl_.get(), result) == SSL_ERROR_WANT_READ;
  const bool sent = SendEncrypted();  // an alert, too
  if (!sent || (result != 1 && !goes_on)) return Handshake::kFailed;
  return goes_on ? Handshake::kGoesOn : Handshake::kDone;
}

std::string Socket::HandshakeProblem() const {
  if (const long verified = SSL_get_verify_result(ssl_.get()); verified != X509_V_OK) return X509_verify_cert_error_string(verified);
  const char* const reason = ERR_reason_error_string(ERR_peek_last_error());
  return reason != nullptr ? reason : "the other end has closed the connection";
}

bool Socket::is_certified() const {
  return ssl_ != nullptr && SSL_get0_peer_certificate(ssl_.get()) != nullptr && SSL_get_verify_result(ssl_.get()) == X509_V_OK;
}

int Socket::PeekByte() {
  uint8_t first = 0;
  if (ssl_ == nullptr) {
    const ssize_t got = recv(fd_.get(), &first, 1, MSG_PEEK | MSG_DONTWAIT);
    if (got == 1) return first;
    return got < 0 && Passes(errno) ? kNothingYet : kEnded;
  }
  ERR_clear_error();
  size_t got = 0;
  if (SSL_peek_ex(ssl_.get(), &first, 1, &got) == 1) return first;
  return SSL_get_error(ssl_.get(), 0) == SSL_ERROR_WANT_READ ? kNothingYet : kEnded;
}

bool Socket::AgreedOnHttp2() const {
  const unsigned char* protocol = nullptr;
  unsigned int size = 0;
  SSL_get0_alpn_selected(ssl_.get(), &protocol, &size);
  return size > 0;  // this server offers nothing else
}

ssize_t Socket::Read(char* out, size_t size) {
  if (ssl_ == nullptr) {
    const ssize_t got = recv(fd_.get(), out, size, 0);
    if (got > 0) return got;
    return got < 0 && Passes(errno) ? 0 : -1;
  }
  ERR_clear_error();
  size_t got = 0;
  if (SSL_read_ex(ssl_.get(), out, size, &got) == 1) return static_cast<ssize_t>(got);
  return SSL_get_error(ssl_.get(), 0) == SSL_ERROR_WANT_READ ? 0 : -1;
}

ssize_t Socket::Read(std::span<iovec> pieces) {
  msghdr message = {};
  message.msg_iov = pieces.data();
  message.msg_iovlen = pieces.size();
  const ssize_t got = recvmsg(fd_.get(), &message, 0);
  if (got > 0) return got;
  return got < 0 && Passes(errno) ? 0 : -1;
}

bool Socket::HasMore() const { return ssl_ != nullptr && SSL_has_pending(ssl_.get()) == 1; }

bool Socket::Write(OutQueue& queue) {
  if (ssl_ != nullptr) {
    do {
      if (!Encrypt(queue) || !SendEncrypted()) return false;
    } while (!queue.empty() && encrypted_.empty());
    return true;
  }
  while (!queue.empty()) {
    std::array<iovec, kVectors> vectors;
    msghdr message = {};
    message.msg_iov = vectors.data();
    message.msg_iovlen = static_cast<size_t>(queue.Fill(vectors.data(), kVectors));
    const ssize_t sent = sendmsg(fd_.get(), &message, MSG_NOSIGNAL);
    if (sent < 0) return Passes(errno);
    queue.Drop(static_cast<size_t>(sent));
  }
  return true;
}

bool Socket::Encrypt(OutQueue& queue) {
  std::array<char, kRecord> plain;
  while (!queue.empty() && encrypted_.size() < kMostEncrypted) {
    const size_t size = queue.Peek(plain.data(), plain.size());
    size_t written = 0;
    ERR_clear_error();
    if (SSL_write_ex(ssl_.get(), plain.data(), size, &written) != 1) return false;  // it never has to wait
    queue.Drop(written);
  }
  return true;
}

bool Socket::SendEncrypted() {
  size_t done = 0;
  while (done < encrypted_.size()) {
    const ssize_t sent = send(fd_.get(), encrypted_.data() + done, encrypted_.size() - done, MSG_NOSIGNAL);
    if (sent < 0 && !Passes(errno)) return false;
    if (sent < 0) break;
    done += static_cast<size_t>(sent);
  }
  encrypted_.erase(0, done);
  if (encrypted_.empty() && encrypted_.capacity() > kKeptBytes) encrypted_ = {};
  return true;
}

void Socket::EndWriting() {
  if (ssl_ != nullptr) {
    ERR_clear_error();
    (void)SSL_shutdown(ssl_.get());
    (void)SendEncrypted();
  }
  (void)shutdown(fd_.get(), SHUT_WR);
}

}  // namespace fulmar::common
