fulmar_library(fulmar_common HOT EXCEPTIONS
  SRCS
    files/aio_writes.cc
    files/block_buffer.cc
    encoding/crc32c.cc
    base/errors.cc
    base/history.cc
    threads/event_loop.cc
    files/files.cc
    encoding/gunzip.cc
    net/acceptor.cc
    net/connection_limit.cc
    net/host_port.cc
    net/listening_socket.cc
    monitoring/log.cc
    system/cgroups.cc
    system/cpu_limit.cc
    system/descriptors.cc
    system/memory_limit.cc
    monitoring/metrics.cc
    options/option_values.cc
    options/options.cc
    threads/pool_executor.cc
    files/posix_file.cc
    files/posix_files.cc
    monitoring/process_metrics.cc
    base/status.cc
    system/system_clock.cc
    system/system_random.cc
    threads/steps.cc
    monitoring/step_metrics.cc
    threads/thread_executor.cc
    encoding/wire_reader.cc
    options/yaml_text.cc
    options/command_line.cc
  DEPS fulmar::isal fulmar::spdlog fulmar::prometheus fulmar::yaml ZLIB::ZLIB)
target_link_libraries(fulmar_common PRIVATE fulmar::simdjson)
add_subdirectory(sim)

fulmar_test(common_test EXCEPTIONS
  SRCS
    files/aio_writes_test.cc
    base/bytes_test.cc
    encoding/crc32c_test.cc
    base/errors_test.cc
    base/history_test.cc
    encoding/history_bytes_test.cc
    threads/event_loop_test.cc
    net/host_port_test.cc
    monitoring/log_test.cc
    system/memory_limit_test.cc
    monitoring/metrics_test.cc
    options/option_values_test.cc
    options/options_test.cc
    threads/pool_executor_test.cc
    files/posix_files_test.cc
    threads/spare_time_test.cc
    base/status_test.cc
    base/error_fields_test.cc
    system/progress_lines_test.cc
    system/system_clock_test.cc
    system/system_random_test.cc
    threads/thread_executor_test.cc
    threads/thread_role_test.cc
    options/yaml_text_test.cc
    options/command_line_test.cc
  DEPS fulmar_common fulmar_sim
  LABELS unit core)

# A program of its own, because the figures belong to the process.
fulmar_test(step_metrics_test SRCS monitoring/step_metrics_test.cc DEPS fulmar_common LABELS unit core)

fulmar_bench(common_bench SRCS common_bench.cc DEPS fulmar_common)
