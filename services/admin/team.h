#ifndef FULMAR_ADMIN_TEAM_H_
#define FULMAR_ADMIN_TEAM_H_

#include <algorithm>
#include <optional>
#include <string_view>

#include "absl/status/status.h"
#include "google/protobuf/repeated_ptr_field.h"
#include "services/common/grpc/call_context.h"
#include "services/index/group_topics.h"

namespace fulmar::admin {

// Whether the topic holds the retries or dead letters of a group.
inline bool HasCopies(std::string_view topic) { return !index::GroupOfTopic(topic).empty(); }

// What the right `manage` makes a caller's own: topics, and groups with the topics of their retries and dead letters.
// A refusal names only what was asked for, and does not depend on whether that exists.
// Borrows: the caller, whom a server with users has let in.
class Team {
 public:
  explicit Team(const security::Caller& caller) : caller_(caller) {}
  // The team to which an answer must be narrowed. Nothing: the caller may look at the whole cluster.
  static std::optional<Team> OfViewer(const security::Caller& caller);
  // The team to which a change must keep. Nothing: the caller may change everything.
  static std::optional<Team> OfChanger(const security::Caller& caller);

  const security::Caller& caller() const { return caller_; }
  bool HasGroup(std::string_view group) const;
  bool HasTopic(std::string_view topic) const;

  absl::Status CheckGroup(std::string_view group) const;
  absl::Status CheckTopic(std::string_view topic) const;
  // The topic is its own, or one that it may read.
  absl::Status CheckSeesTopic(std::string_view topic) const;
  // It may decide which messages of the topic a group gets.
  absl::Status CheckReadsTopic(std::string_view topic) const;

 private:
  const security::Caller& caller_;
};

template <class Row, class IsKept>
void KeepOnly(google::protobuf::RepeatedPtrField<Row>* rows, IsKept is_kept) {
  rows->erase(std::remove_if(rows->begin(), rows->end(), [&is_kept](const Row& row) { return !is_kept(row); }),
              rows->end());
}

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_TEAM_H_
