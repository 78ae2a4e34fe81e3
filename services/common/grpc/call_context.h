#ifndef FULMAR_COMMON_GRPC_CALL_CONTEXT_H_
#define FULMAR_COMMON_GRPC_CALL_CONTEXT_H_

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "services/common/security/access_control.h"

namespace fulmar::common {

// What is known of a call beside its messages. Read by any thread, once the call has begun; the trailing metadata is to be set before the end
// is asked for.
class CallContext {
 public:
  using Field = std::pair<std::string, std::string>;

  // The value of a header, of several the first; empty: there is none. Lower-case names. Views last as long as the call.
  std::string_view Header(std::string_view name) const;
  // The address that the call comes from, without a port.
  const std::string& peer() const { return peer_; }
  // Tells the connection of this call from all others, also from those of other processes.
  uint64_t connection_id() const { return connection_id_; }
  // The connection has shown a certificate of the server's authority.
  bool is_certified() const { return is_certified_; }
  // Who makes the call, and what he may do. Everything, where nobody is asked who he is.
  const security::Caller& caller() const { return caller_; }
  // The call comes from this process, and has no connection.
  bool is_local() const { return is_local_; }
  // Its method is one that the right `view` allows, or one that needs no right.
  bool only_views() const { return only_views_; }
  // Where the call is recorded if it is one of administration. Null: nowhere.
  security::AuditTrail* audit_trail() const { return audit_trail_; }
  // Until the client's deadline; InfiniteDuration() without one, below 0 after it.
  absl::Duration Remaining() const;

  // `name` in lower case, `value` in printable ASCII.
  void AddTrailingMetadata(std::string name, std::string value) { trailers_.emplace_back(std::move(name), std::move(value)); }
  const std::vector<Field>& trailing_metadata() const { return trailers_; }

  // For the transport, before the call begins.
  void AddHeader(std::string_view name, std::string_view value);
  size_t header_bytes() const { return header_bytes_; }
  // All headers are there.
  void Begin(std::string peer, bool is_certified = false, uint64_t connection_id = 0);
  // Replaces the deadline of the headers.
  void SetTimeout(absl::Duration timeout);
  void SetCaller(security::Caller caller) { caller_ = std::move(caller); }

 private:
  friend class RpcDispatcher;

  static constexpr size_t kSlots = 32;
  static size_t SlotOf(std::string_view name);

  std::string headers_;      // each: two sizes, name, value. One piece of memory for all
  size_t header_bytes_ = 0;  // the used part of it
  std::array<uint32_t, kSlots> first_in_slot_ = {};  // 1 + where the first header of each slot begins; 0: there is none
  std::string peer_;
  uint64_t connection_id_ = 0;
  bool is_certified_ = false;
  bool is_local_ = false, only_views_ = false;
  security::Caller caller_;
  security::AuditTrail* audit_trail_ = nullptr;
  absl::Duration deadline_ = absl::InfiniteDuration();  // on the steady clock
  std::vector<Field> trailers_;
};

// "250m" -> 250 ms. Infinite for what is no timeout: gRPC's rule is to ignore it.
absl::Duration ParseGrpcTimeout(std::string_view text);
// A status text as it may stand in a header: everything but printable ASCII as %XX.
std::string EncodeGrpcMessage(std::string_view text);
// The text again. What is not encoded properly stays as it is.
std::string DecodeGrpcMessage(std::string_view encoded);

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_GRPC_CALL_CONTEXT_H_
