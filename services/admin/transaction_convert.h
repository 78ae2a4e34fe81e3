#ifndef FULMAR_ADMIN_TRANSACTION_CONVERT_H_
#define FULMAR_ADMIN_TRANSACTION_CONVERT_H_

#include <vector>

#include "absl/status/statusor.h"
#include "fulmar/admin/v1/admin.pb.h"
#include "services/broker/api/shard.h"

// Between the transactions of fulmar.admin.v1 and those of a shard.
namespace fulmar::admin {

// Errors: InvalidArgument, which names the field and what it takes.
absl::StatusOr<broker::ListTransactionsCommand> ListFrom(const admin::v1::ListTransactionsRequest& request);
absl::StatusOr<broker::Resolution> ResolutionFrom(const admin::v1::ResolveTransactionRequest& request);
admin::v1::ListTransactionsResponse ToProto(const broker::TransactionList& list);

// The answers of several shards to one request, as if one had given them.
admin::v1::ListTransactionsResponse Merge(const admin::v1::ListTransactionsRequest& request, std::vector<admin::v1::ListTransactionsResponse> answers);

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_TRANSACTION_CONVERT_H_
