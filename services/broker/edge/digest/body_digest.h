#ifndef FULMAR_BROKER_EDGE_BODY_DIGEST_H_
#define FULMAR_BROKER_EDGE_BODY_DIGEST_H_

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "services/broker/edge/digest/md5_lanes.h"
#include "services/broker/edge/wire_walk.h"
#include "services/broker/state/new_record.h"
#include "services/common/encoding/wire_builder.h"

namespace fulmar::broker {

// Writes the field body_digest of SystemProperties, and returns where its kMd5ToCome begins.
size_t WriteMd5ToCome(wire::Builder& system);

// Digests of message bodies as the protocol spells them. Keeps its OpenSSL contexts between calls: setting one up costs as much as
// digesting half a KiB. Threads: one at a time.
class BodyDigester {
 public:
  BodyDigester();
  ~BodyDigester();
  BodyDigester(BodyDigester&&) noexcept;

  // 32 upper-case hexadecimal digits.
  std::string Md5(std::string_view body);

  // DigestAdded() gives its MD5 to each added record that lacks it, many at once. Until then the records must not change, nor their NewRecords.
  void Add(NewRecord& record);
  void DigestAdded();

  // MessageCorrupted if `digest` is one that we know and it is not that of `body`; `md5` is what Md5() gave. Text counts by its value:
  // letter case does not matter, and a CRC32 may be without leading zeros or decimal, as clients of different languages write it.
  absl::Status Check(const wire::DigestView& digest, std::string_view md5, std::string_view body);

 private:
  struct Contexts;
  std::unique_ptr<Contexts> contexts_;
  std::vector<Md5Job> jobs_;
  std::vector<char*> digits_;  // where the digest of each job goes
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_EDGE_BODY_DIGEST_H_
