#ifndef FULMAR_CLASSIC_CLIENT_FACTS_H_
#define FULMAR_CLASSIC_CLIENT_FACTS_H_

#include <cstdint>
#include <memory>
#include <string>

#include "services/classic/wire/frame.h"
#include "services/classic/wire/heartbeat.h"
#include "services/classic/wire/host.h"
#include "services/common/security/access_control.h"

namespace fulmar::classic {

// Who is at the other end of a connection. A Session keeps these facts current, and a Contact has a copy of them.
class ClientFacts {
 public:
  const Host& peer() const { return peer_; }
  // The address that the client has connected to, as this machine sees it.
  const Host& local() const { return local_; }
  // What the last heartbeat said; empty before the first one, which comes at the same time as the first send. The
  // client id is never empty: until then, it is made from the address.
  const Heartbeat& heartbeat() const { return *heartbeat_; }
  const std::string& client_id() const { return heartbeat_->client_id; }
  // Who has sent the last heartbeat.
  const security::Caller& caller() const { return caller_; }
  // As its last request said.
  Language language() const { return language_; }
  int32_t version() const { return version_; }

 private:
  friend class Session;
  ClientFacts(Host peer, Host local) : peer_(peer), local_(local) {}

  Host peer_, local_;
  std::shared_ptr<const Heartbeat> heartbeat_;  // copies share it
  security::Caller caller_;
  Language language_ = kJava;
  int32_t version_ = 0;
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CLIENT_FACTS_H_
