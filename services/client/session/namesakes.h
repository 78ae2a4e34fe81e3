#ifndef FULMAR_CLIENT_SESSION_NAMESAKES_H_
#define FULMAR_CLIENT_SESSION_NAMESAKES_H_

#include <cstdint>
#include <memory>
#include <string>

namespace fulmar::client::internal {

// Returns the nonce for a producer of transactions, which is taken as long as the pointer lives. Producers with one id
// get the first free one of a fixed series. So they differ from each other, and after a restart of the program, each is
// again the sender of its earlier transactions. Threads: any.
std::shared_ptr<const uint64_t> TakeSenderNonce(const std::string& client_id);

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_SESSION_NAMESAKES_H_
