#include "services/broker/edge/wire_replies.h"

#include "services/common/base/errors.h"
#include "services/common/base/error_fields.h"
#include "services/common/base/status_fields.h"
#include "services/common/encoding/wire_builder.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"

namespace fulmar::broker::wire {

using namespace fulmar::wire;  // fields, from which messages are made here
namespace {

void WriteStatus(auto& write, uint32_t field, int code, std::string_view text, std::string_view error_fields = {}) {
  write.Message(field, [&] {
    write.Number(1, code);
    write.BytesIfSet(2, text);
    write.BytesIfSet(kReasonFieldOfV2Status, error_fields);
  });
}
void WriteStatus(auto& write, uint32_t field, const absl::Status& status) {
  if (status.ok()) WriteStatus(write, field, kV2Ok, "OK");
  else WriteStatus(write, field, V2CodeOf(status), std::string_view(status.message()), EncodeErrorFields(FieldsOf(status)));
}
void WriteCommon(auto& write, const std::vector<absl::Status>& statuses) {
  const int code = CommonCode(statuses);
  if (code == kV2MultipleResults) WriteStatus(write, 1, code, "the entries have different results");
  else WriteStatus(write, 1, statuses.empty() ? absl::OkStatus() : statuses.front());
}

}  // namespace

int CommonCode(const std::vector<absl::Status>& statuses) {
  if (statuses.empty()) return kV2Ok;
  const int first = V2CodeOf(statuses.front());
  for (const absl::Status& status : statuses)
    if (V2CodeOf(status) != first) return kV2MultipleResults;
  return first;
}

std::string EncodeStatus(const absl::Status& status, uint32_t field) {
  std::string out;
  Writer write(out);
  WriteStatus(write, field, status);
  return out;
}

int CodeIn(std::string_view response) {
  Reader outer(response);
  if (!outer.Next() || !outer.Is(WireType::kBytes)) return 0;
  Reader inner(outer.bytes());
  return inner.Next() ? static_cast<int>(inner.varint()) : 0;
}

namespace {

std::string_view FieldOfStatusIn(std::string_view response, uint32_t field) {
  Reader outer(response);
  if (!outer.Next() || !outer.Is(WireType::kBytes)) return {};
  for (Reader inner(outer.bytes()); inner.Next();) {
    if (inner.field() == field && inner.Is(WireType::kBytes)) return inner.bytes();
  }
  return {};
}

}  // namespace

std::string_view TextIn(std::string_view response) { return FieldOfStatusIn(response, 2); }

Reason ReasonIn(std::string_view response) { return DecodeErrorFields(FieldOfStatusIn(response, kReasonFieldOfV2Status)).reason; }

std::string EncodeSendResponse(const absl::StatusOr<std::vector<SendOutcome>>& outcome) {
  if (!outcome.ok()) return EncodeStatus(outcome.status());
  constexpr size_t kUsualEntryBytes = 64;  // an id of 34 bytes, the status OK, an offset
  Builder write((outcome->size() + 1) * kUsualEntryBytes);
  std::vector<absl::Status> statuses;  // none: all are OK
  for (const SendOutcome& sent : *outcome) {
    if (!sent.status.ok()) statuses.push_back(sent.status);
  }
  if (!statuses.empty() && statuses.size() < outcome->size()) statuses.push_back(absl::OkStatus());
  WriteCommon(write, statuses);
  for (const SendOutcome& sent : *outcome) {
    write.Message(2, [&] {
      WriteStatus(write, 1, sent.status);
      write.BytesIfSet(2, sent.message_id);
      write.BytesIfSet(3, sent.transaction_id);
      if (sent.status.ok()) write.NumberIfSet(4, sent.offset);
      write.BytesIfSet(5, sent.recall_handle);
    });
  }
  return std::move(write).Take();
}

std::string EncodeAckResponse(const AckEntries& entries, const absl::StatusOr<std::vector<absl::Status>>& outcome) {
  constexpr size_t kAroundTexts = 24;  // tags, lengths and the status OK
  Builder write(entries.text_bytes() + (entries.size() + 1) * kAroundTexts);
  std::string common;
  Writer write_common(common);
  if (outcome.ok()) WriteCommon(write_common, *outcome);
  else WriteStatus(write_common, 1, outcome.status());
  write.Raw(common);
  // Some clients look at the first entry whatever the status, so there is one for each, always.
  const std::string usual = EncodeStatus(outcome.status(), 3);
  for (size_t i = 0; i < entries.size() && (!outcome.ok() || i < outcome->size()); ++i) {
    const AckEntry entry = entries.at(i);
    write.Message(2, [&] {
      write.BytesIfSet(1, entry.message_id);
      write.BytesIfSet(2, entry.receipt_handle);
      if (!outcome.ok() || (*outcome)[i].ok()) write.Raw(usual);
      else write.Raw(EncodeStatus((*outcome)[i], 3));
    });
  }
  return std::move(write).Take();
}

std::string EncodeDeliveryTime(absl::Time time) {
  std::string out;
  Writer(out).TimeMs(3, absl::ToUnixMillis(time));
  return out;
}

}  // namespace fulmar::broker::wire
