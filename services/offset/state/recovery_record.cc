#include "services/offset/state/recovery_record.h"

#include "services/common/base/status.h"
#include "services/index/store/codec.h"

namespace fulmar::offset {
namespace {

constexpr uint8_t kRecoveryFormat = 1;

void WriteNames(index::ByteWriter& writer, const std::set<std::string>& names) {
  writer.Varint(names.size());
  for (const std::string& name : names) writer.String(name);
}

std::set<std::string> ReadNames(index::ByteReader& reader) {
  std::set<std::string> names;
  for (size_t left = reader.Count(1); left > 0; --left) names.emplace(reader.String());
  return names;
}

}  // namespace

std::string Encode(const RecoveryRecord& record) {
  std::string bytes;
  index::ByteWriter writer(bytes);
  writer.U8(kRecoveryFormat);
  writer.I64(record.restored_in.value);
  writer.U8(record.phase == RecoveryPhase::kRecovering ? 1 : 0);
  WriteNames(writer, record.awaited);
  WriteNames(writer, record.given_up);
  writer.Varint(record.losses.size());
  for (const auto& [name, loss] : record.losses) {
    writer.String(name);
    writer.Time(loss.noticed);
    writer.I64(loss.term.value);
    writer.U64(loss.lost_log);
  }
  return bytes;
}

absl::StatusOr<RecoveryRecord> DecodeRecoveryRecord(std::string_view bytes) {
  index::ByteReader reader(bytes);
  if (reader.U8() != kRecoveryFormat) reader.Fail();
  RecoveryRecord record;
  record.restored_in = {reader.I64()};
  const bool is_recovering = reader.U8() != 0;
  record.awaited = ReadNames(reader);
  if (!record.awaited.empty()) record.phase = is_recovering ? RecoveryPhase::kRecovering : RecoveryPhase::kInDoubt;
  record.given_up = ReadNames(reader);
  for (size_t left = reader.Count(1); left > 0; --left) {
    Loss& loss = record.losses[std::string(reader.String())];
    loss.noticed = reader.Time();
    loss.term = {reader.I64()};
    loss.lost_log = reader.U64();
  }
  FULMAR_RETURN_IF_ERROR(reader.Finish("the record of losses"));
  return record;
}

}  // namespace fulmar::offset
