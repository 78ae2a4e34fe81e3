#ifndef FULMAR_CLASSIC_CLIENTS_H_
#define FULMAR_CLASSIC_CLIENTS_H_

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/synchronization/mutex.h"
#include "services/classic/base/calls.h"
#include "services/classic/base/contact.h"

namespace fulmar::classic {

// Finds the connected clients of all loops by their ids, for what the server asks them. Threads: any.
class Clients final : public ConsumerWatcher {
 public:
  // One connection of the client that names this producer group, or any group if it is empty. Unless `user` is 0, it
  // must be of the user with that hash.
  std::optional<Contact> FindProducer(std::string_view client_id, std::string_view producer_group,
                                      uint64_t user = 0) const;
  // Nothing: the connection has sent no heartbeat, or has ended.
  std::optional<Contact> Find(const Session* session) const;
  // `use` runs without the lock.
  void ForEach(absl::FunctionRef<void(const Contact&)> use) const;

  // A request names the client that waits for its reply. That counts until the connection's first heartbeat, which
  // comes up to 30 s after a client has connected again.
  void NoteRequester(Session& session, std::string_view client_id);

  void OnHeartbeat(Session& session) override;
  void OnUnregister(Session& session) override;
  void OnLeave(Session&, const std::string&) override {}
  void OnEnd(Session& session) override;

 private:
  // Several connections may have one client id, by mistake or while one replaces another.
  using Contacts = std::multimap<std::string, Contact, std::less<>>;

  mutable absl::Mutex mutex_;
  Contacts contacts_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<const Session*, Contacts::iterator> places_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CLIENTS_H_
