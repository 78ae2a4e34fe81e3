#ifndef FULMAR_BROKER_STREAM_STREAM_EDGE_H_
#define FULMAR_BROKER_STREAM_STREAM_EDGE_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "services/broker/api/shard.h"
#include "services/broker/edge/message_convert.h"
#include "services/broker/filter/filter_cache.h"
#include "services/broker/stream/stream_session.h"
#include "services/common/base/errors.h"
#include "services/common/system/clock.h"
#include "services/v2/call_info.h"
#include "services/v2/rpc_metrics.h"

namespace fulmar::broker {

// Of the streams of all loops.
struct StreamCounts {
  std::atomic<size_t> unanswered_bytes = 0;
  std::atomic<uint64_t> last_stream = 0;
};

// What the streams of one shard on one loop share. Borrows: all references. Threads: the loop's.
struct StreamEdge {
  Shard& shard;
  const std::string shard_name;
  common::Executor& loop;
  common::Clock& clock;
  v2edge::RpcMetrics& metrics;
  FilterCache& filters;
  const MessageLimits limits = {};
  // Of the batches of all streams. Above it, each stream sends one batch at a time.
  const size_t max_unanswered_bytes = 32 << 20;

  const std::shared_ptr<StreamCounts> counts = std::make_shared<StreamCounts>();
  BodyDigester digester = {};
  wire::SendRequest send_request = {};  // keeps its capacity

  // `named` is the shard that a request asks for, if any.
  absl::Status CheckShard(std::string_view named) const {
    if (named.empty() || named == shard_name) return absl::OkStatus();
    return errors::HaNotAvailable(absl::StrCat("this is shard '", shard_name, "', not '", named, "'; call a registry"));
  }
};

// The views in `call` must last as long as the line.
std::shared_ptr<StreamSession> MakePublishSession(StreamEdge& edge, StreamLine& line, const v2edge::CallInfo& call);
std::shared_ptr<StreamSession> MakeConsumeSession(StreamEdge& edge, StreamLine& line, const v2edge::CallInfo& call);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STREAM_STREAM_EDGE_H_
