#ifndef FULMAR_COMMON_HISTORY_BYTES_H_
#define FULMAR_COMMON_HISTORY_BYTES_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "services/common/base/history.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"

namespace fulmar {

// The same tagged fields stand in rosters, sightings, claims and the messages of replicas.
enum HistoryField : uint32_t { kHistoryId = 1, kHistoryCluster, kHistoryParent, kHistoryFirstTerm };

inline void WriteHistoryFields(const History& history, wire::Writer& out) {
  out.NumberIfSet(kHistoryId, static_cast<int64_t>(history.id));
  out.NumberIfSet(kHistoryCluster, static_cast<int64_t>(history.cluster));
  out.NumberIfSet(kHistoryParent, static_cast<int64_t>(history.parent));
  out.NumberIfSet(kHistoryFirstTerm, history.first_term.value);
}

// As a message in the field `field`. A history of which nothing is known has no bytes.
inline void WriteHistory(uint32_t field, const History& history, wire::Writer& out) {
  if (history != History()) out.Message(field, [&] { WriteHistoryFields(history, out); });
}

inline std::string EncodeHistory(const History& history) {
  std::string bytes;
  wire::Writer out(bytes);
  WriteHistoryFields(history, out);
  return bytes;
}

// Sets the fields that the bytes have. False: these bytes are no history, and `history` stays as it is.
inline bool ParseHistory(std::string_view bytes, History& history) {
  History read = history;
  wire::Reader in(bytes);
  while (in.Next()) {
    if (!in.Is(wire::WireType::kVarint)) continue;
    if (in.field() == kHistoryId) read.id = in.varint();
    if (in.field() == kHistoryCluster) read.cluster = in.varint();
    if (in.field() == kHistoryParent) read.parent = in.varint();
    if (in.field() == kHistoryFirstTerm) read.first_term = {static_cast<int64_t>(in.varint())};
  }
  if (!in.ok()) return false;
  history = read;
  return true;
}

}  // namespace fulmar

#endif  // FULMAR_COMMON_HISTORY_BYTES_H_
