#include "services/registry/registry_convert.h"

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"

namespace fulmar::registry {

v1::Announcement ToProto(const Announcement& announcement) {
  v1::Announcement proto;
  proto.set_shard(announcement.shard);
  proto.set_replica(announcement.replica);
  proto.set_term(announcement.term);
  proto.set_leader(announcement.leader);
  proto.set_serving(announcement.serving);
  proto.set_claiming(announcement.claiming);
  proto.set_endpoint(ToString(announcement.endpoint));
  proto.set_version(announcement.version);
  proto.mutable_lease()->set_seconds(absl::ToInt64Seconds(announcement.lease));
  proto.set_log(announcement.log);
  proto.set_full(announcement.full);
  for (const index::TopicDefinition& topic : announcement.topics) proto.add_topics()->set_definition(index::Encode(topic));
  for (const DeletedTopic& topic : announcement.deleted_topics) {
    proto.add_deletions()->set_name(topic.name);
    proto.mutable_deletions()->rbegin()->set_version(topic.version);
  }
  return proto;
}

absl::StatusOr<Announcement> FromProto(const v1::Announcement& proto) {
  Announcement announcement;
  FULMAR_RETURN_IF_ERROR(Annotate(index::CheckShardName(proto.shard()), "announcement"));
  announcement.shard = proto.shard();
  announcement.replica = proto.replica();
  announcement.term = proto.term();
  announcement.leader = proto.leader();
  announcement.serving = proto.serving();
  announcement.claiming = proto.claiming();
  FULMAR_ASSIGN_OR_RETURN(announcement.endpoint, ParseEndpoint(proto.endpoint()));
  announcement.version = proto.version();
  announcement.lease = absl::Seconds(proto.lease().seconds());
  if (announcement.lease < absl::Seconds(1) || announcement.lease > absl::Minutes(10)) {
    return absl::InvalidArgumentError(
        absl::StrCat("announcement of shard '", proto.shard(), "': lease of ", proto.lease().seconds(), " s, expected 1 to 600"));
  }
  announcement.log = proto.log();
  announcement.full = proto.full();
  for (const v1::AnnouncedTopic& topic : proto.topics()) {
    FULMAR_ASSIGN_OR_RETURN(index::TopicDefinition definition, index::DecodeTopic(topic.definition()));
    FULMAR_RETURN_IF_ERROR(index::CheckTopic(definition));  // a route has a row for each queue that it names
    announcement.topics.push_back(std::move(definition));
  }
  for (const v1::DeletedTopic& topic : proto.deletions()) announcement.deleted_topics.emplace_back(topic.name(), topic.version());
  return announcement;
}

}  // namespace fulmar::registry
