#ifndef FULMAR_ADMIN_DELETED_CONVERT_H_
#define FULMAR_ADMIN_DELETED_CONVERT_H_

#include "fulmar/admin/v1/admin.pb.h"
#include "services/index/ports.h"
#include "services/v2/status_convert.h"

namespace fulmar::admin {

inline v1::Deleted DeletedProto(const index::DeletedRow& row) {
  v1::Deleted proto;
  proto.set_name(row.what.name);
  proto.set_is_group(row.what.kind == index::DeletedRef::kGroup);
  proto.set_id(row.what.id);
  *proto.mutable_time() = v2edge::ToProto(row.time);
  if (row.until != absl::InfiniteFuture()) *proto.mutable_kept_until() = v2edge::ToProto(row.until);
  proto.mutable_awaited_shards()->Assign(row.awaited.begin(), row.awaited.end());
  proto.set_has_channels(row.has_channels);
  return proto;
}

template <class Request>
index::DeletedRef DeletedRefOf(const Request& request) {
  return {request.is_group() ? index::DeletedRef::kGroup : index::DeletedRef::kTopic, request.name(), request.id()};
}

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_DELETED_CONVERT_H_
