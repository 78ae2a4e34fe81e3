#ifndef FULMAR_CLIENT_SESSION_NAMESAKES_H_
#define FULMAR_CLIENT_SESSION_NAMESAKES_H_

#include <cstdint>
#include <memory>
#include <string>

#include "services/client/base/workers.h"

namespace fulmar::client::internal {

// One of the clients in this process that have the same id. When one of them says goodbye, a server may take back the
// messages of all. It waits a second before it delivers them again, which is time enough for the others to keep theirs.
// Threads: any.
class Namesake {
 public:
  // `on_goodbye` runs on the thread of another client, and must not block.
  Namesake(std::string client_id, Task on_goodbye);
  Namesake(const Namesake&) = delete;
  Namesake& operator=(const Namesake&) = delete;
  ~Namesake();

  void TellOthersOfGoodbye() const;

 private:
  const std::string client_id_;
  const Task on_goodbye_;
};

// Returns the nonce for a producer of transactions, which is taken as long as the pointer lives. Producers with one id
// get the first free one of a fixed series. So they differ from each other, and after a restart of the program, each is
// again the sender of its earlier transactions. Threads: any.
std::shared_ptr<const uint64_t> TakeSenderNonce(const std::string& client_id);

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_SESSION_NAMESAKES_H_
