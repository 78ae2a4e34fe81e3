#include "services/fulmar/process/library_log.h"

#include <google/protobuf/stubs/common.h>
#include <grpc/support/log.h>
#include <grpcpp/version_info.h>

#include <string>

#include "services/common/monitoring/log.h"

// Newer versions log through Abseil, and have no handlers of their own.
#define FULMAR_GRPC_LOGS_BY_ABSL (GRPC_CPP_VERSION_MAJOR > 1 || GRPC_CPP_VERSION_MINOR >= 65)
#define FULMAR_PROTOBUF_LOGS_BY_ABSL (GOOGLE_PROTOBUF_VERSION >= 4022000)

#if FULMAR_GRPC_LOGS_BY_ABSL || FULMAR_PROTOBUF_LOGS_BY_ABSL
#include "absl/log/globals.h"
#include "absl/log/initialize.h"
#include "absl/log/log_sink.h"
#include "absl/log/log_sink_registry.h"
#include "absl/strings/match.h"
#endif

namespace fulmar {
namespace {

constexpr absl::Duration kLogPeriod = absl::Seconds(10);

// What is an error to a library is often only a connection that broke: our own events say what it means.
void Write(const char* library, bool serious, const char* text) {
  if (serious)
    FULMAR_LOG_EVERY(kLogPeriod, kWarn, "library_message", {{"library", library}, {"text", text}});
  else
    FULMAR_LOG(kDebug, "library_message", {{"library", library}, {"text", text}});
}

#if FULMAR_GRPC_LOGS_BY_ABSL || FULMAR_PROTOBUF_LOGS_BY_ABSL
class AbslSink final : public absl::LogSink {
  void Send(const absl::LogEntry& line) override {
    Write(absl::StrContains(line.source_filename(), "google/protobuf") ? "protobuf" : "grpc",
          line.log_severity() >= absl::LogSeverity::kError, std::string(line.text_message()).c_str());
  }
};
#endif

}  // namespace

void TakeLibraryLogs() {
#if FULMAR_GRPC_LOGS_BY_ABSL || FULMAR_PROTOBUF_LOGS_BY_ABSL
  absl::InitializeLog();
  absl::SetStderrThreshold(absl::LogSeverityAtLeast::kFatal);
  absl::AddLogSink(new AbslSink);  // for as long as the process lives
#endif
#if !FULMAR_GRPC_LOGS_BY_ABSL
  gpr_set_log_function(
      [](gpr_log_func_args* line) { Write("grpc", line->severity == GPR_LOG_SEVERITY_ERROR, line->message); });
#endif
#if !FULMAR_PROTOBUF_LOGS_BY_ABSL
  google::protobuf::SetLogHandler([](google::protobuf::LogLevel level, const char*, int, const std::string& text) {
    Write("protobuf", level >= google::protobuf::LOGLEVEL_ERROR, text.c_str());
  });
#endif
}

}  // namespace fulmar
