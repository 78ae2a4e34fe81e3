#ifndef FULMAR_FULMAR_CHANNELS_H_
#define FULMAR_FULMAR_CHANNELS_H_

#include <grpcpp/grpcpp.h>

#include <cstdint>
#include <memory>
#include <string>

#include "services/common/grpc/identity_files.h"

namespace fulmar {

// How other processes of the cluster are called: over TLS as `identity` says, and as it says later; null: in plaintext.
// Borrows the files, which outlive all channels.
std::shared_ptr<grpc::ChannelCredentials> CredentialsOf(const common::IdentityFiles* identity);

// Channels to the same endpoint and addressee share one connection, unless they ask for their own.
enum class Connection : uint8_t { kShared, kOwn };

// `addressee` is one of common/grpc/addressee.h.
std::shared_ptr<grpc::Channel> MakeChannel(const std::string& endpoint, const char* addressee,
                                           const std::shared_ptr<grpc::ChannelCredentials>& credentials,
                                           Connection connection = Connection::kShared);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_CHANNELS_H_
