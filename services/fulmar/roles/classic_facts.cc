#include "services/fulmar/roles/classic_facts.h"

#include <atomic>
#include <cstdint>
#include <filesystem>
#include <map>
#include <string>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "fulmar/version.h"
#include "services/fulmar/config/rocketmq_settings.h"

namespace fulmar {
namespace {

class FactSampler : public std::enable_shared_from_this<FactSampler> {
 public:
  FactSampler(Process& process, std::shared_ptr<broker::Traffic> traffic)
      : control_(process.control()),
        clock_(process.machine().clock),
        folder_(DataDirs(process.options().server.data).broker_log),
        traffic_(std::move(traffic)) {}

  void Sample() {
    traffic_->Sample(clock_.Steady() - began_, clock_.Now());
    std::error_code error;
    if (const std::filesystem::space_info space = std::filesystem::space(folder_, error); !error) {
      total_bytes_ = space.capacity;
      free_bytes_ = space.available;
    }
    control_.After(absl::Seconds(1), [self = shared_from_this()] { self->Sample(); });
  }
  classic::DiskSpace disk() const { return {.total_bytes = total_bytes_, .free_bytes = free_bytes_}; }

 private:
  common::Executor& control_;
  common::Clock& clock_;
  const absl::Duration began_ = clock_.Steady();
  const std::string folder_;
  const std::shared_ptr<broker::Traffic> traffic_;
  std::atomic<uint64_t> total_bytes_ = 0, free_bytes_ = 0;
};

std::map<std::string, std::string> ClassicSettingsOf(Process& process, const classic::Core& core) {
  std::map<std::string, std::string> settings = AsRocketMqSettings(process.options());
  settings.insert({{"brokerName", core.shard_name}, {"listenPort", absl::StrCat(process.server().port())}});
  return settings;
}

}  // namespace

classic::BrokerFacts WatchBrokerFacts(Process& process, const classic::Core& core,
                                      std::shared_ptr<broker::Traffic> traffic) {
  const auto sampler = std::make_shared<FactSampler>(process, std::move(traffic));
  process.control().Post([sampler] { sampler->Sample(); });
  return {.version = absl::StrCat("Fulmar ", Version()),
          .settings = ClassicSettingsOf(process, core),
          .disk = [sampler] { return sampler->disk(); }};
}

}  // namespace fulmar
