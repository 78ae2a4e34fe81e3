#ifndef FULMAR_LOG_REPLICAS_RAFT_FIELDS_H_
#define FULMAR_LOG_REPLICAS_RAFT_FIELDS_H_

#include <cstdint>
#include <string_view>

#include "services/common/encoding/wire_reader.h"

// The parts of Raft's messages (eraftpb.proto) that the log looks at before the engine gets them.
namespace fulmar::log::eraftpb {

struct Message {
  static constexpr uint32_t kType = 1, kFrom = 3, kTerm = 4, kLogTerm = 5, kIndex = 6, kEntries = 7, kCommit = 8,
                            kSnapshot = 9, kReject = 10, kRejectHint = 11;
};
struct MessageType {
  static constexpr int64_t kAppend = 3, kAppendResponse = 4, kSnapshot = 7;
};
struct Entry {
  static constexpr uint32_t kType = 1, kTerm = 2, kIndex = 3, kData = 4;
};
struct Snapshot {
  static constexpr uint32_t kData = 1, kMetadata = 2;
};
struct SnapshotMetadata {
  static constexpr uint32_t kMembers = 1, kIndex = 2, kTerm = 3;
};

// Returns an empty text if the field is absent.
inline std::string_view BytesField(std::string_view message, uint32_t field) {
  for (wire::Reader in(message); in.Next();) {
    if (in.field() == field && in.Is(wire::WireType::kBytes)) return in.bytes();
  }
  return {};
}

// Returns 0 if the field is absent.
inline int64_t NumberField(std::string_view message, uint32_t field) {
  for (wire::Reader in(message); in.Next();) {
    if (in.field() == field && in.Is(wire::WireType::kVarint)) return static_cast<int64_t>(in.varint());
  }
  return 0;
}

}  // namespace fulmar::log::eraftpb

#endif  // FULMAR_LOG_REPLICAS_RAFT_FIELDS_H_
