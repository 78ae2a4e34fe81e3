// What ShardImpl does about single deliveries and clients for an operator (remedy_calls.h).
#include <utility>

#include "services/broker/shard_impl.h"
#include "services/common/threads/steps.h"

namespace fulmar::broker {

void ShardImpl::ListDeliveries(ListDeliveriesCommand command, Done<DeliveryList> done) {
  When(Need::kServe, [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    common::NameStep(common::Work::kReports);
    std::move(done)(remedies_.List(command));
  });
}

void ShardImpl::SettleDeliveries(SettleDeliveriesCommand command, Done<int32_t> done) {
  When(Need::kServe, [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    remedies_.Settle(command, std::move(done));
  });
}

void ShardImpl::ListHoldings(std::string group, Done<std::vector<Holding>> done) {
  When(Need::kServe, [this, group = std::move(group), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    remedies_.ListHoldings(group, std::move(done));
  });
}

void ShardImpl::ForgetClient(std::string client_id, Done<bool> done) {
  When(Need::kServe, [this, id = std::move(client_id), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    const std::vector<uint64_t> numbers = clients_.FindAll(id);
    remedies_.TakeBackFrom(numbers);
    ClientsLeft(numbers);
    std::move(done)(!numbers.empty());
  });
}

void ShardImpl::ResumeRetention(DoneStatus done) {
  When(Need::kLead, [this, done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    retention_pause_.Resume(std::move(done));
  });
}

}  // namespace fulmar::broker
