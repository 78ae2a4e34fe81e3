#ifndef FULMAR_TIER_PIECES_H_
#define FULMAR_TIER_PIECES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "services/tier/objects.h"

namespace fulmar::tier {

// A run of committed entries as one object, in the form of a segment file. Its name says all of this, the checksum
// too: so an object never changes, even if two replicas believe that they lead.
struct Piece {
  int64_t end = 0, begin = 0;  // positions in the log
  int64_t term = 0;            // of its last entry
  uint32_t crc = 0;            // of the whole object

  std::string Name() const;
  static std::optional<Piece> Parse(std::string_view name);
  auto operator<=>(const Piece&) const = default;
};

// The folder of one log in the storage, and which pieces are known to be there. They may overlap.
// Borrows: `objects`. Threads: one at a time.
class Pieces {
 public:
  Pieces(Objects& objects, std::string folder) : objects_(objects), folder_(std::move(folder)) {}

  absl::Status List();
  // Adds the pieces of another folder that lie in gaps of this one; only to read them.
  absl::Status FillGapsFrom(const std::string& folder);
  const std::set<Piece>& all() const { return all_; }
  // One that has the byte at `position`; null: none.
  const Piece* At(int64_t position) const;
  // The first position from `position` on that no piece has.
  int64_t EndFrom(int64_t position) const;

  std::string PathOf(std::string_view name) const;
  // Errors: DataLoss (it is not what its name says), as Objects.
  absl::StatusOr<std::string> Read(const Piece& piece) const;
  absl::Status Add(const Piece& piece, std::string_view bytes);
  absl::Status RemoveBelow(int64_t position);

  // Each replica notes where its log begins, so that the leader removes nothing that it needs. 0 if it has not.
  absl::Status NoteBegin(uint64_t replica, int64_t position);
  absl::StatusOr<int64_t> BeginOf(uint64_t replica) const;

 private:
  Objects& objects_;
  const std::string folder_;
  std::set<Piece> all_;
  std::map<std::string, std::string, std::less<>> elsewhere_;  // folders, by the name of the piece
};

}  // namespace fulmar::tier

#endif  // FULMAR_TIER_PIECES_H_
