# The Raft engine: `include(RaftEngine)` in services/log/CMakeLists.txt defines
#
#   fulmar_raft_engine   link this to use services/log/raft/raft_core.h's C ABI (only fulmar_log does)
#
# and registers the crate's own tests as `raft_engine_crate_test`. The first build downloads the crates that it depends on.
include_guard(GLOBAL)
include(Rust)

fulmar_rust_library(fulmar_raft_engine CRATE raft_engine)

add_test(NAME raft_engine_crate_test
  COMMAND ${FULMAR_CARGO} test --release --locked --quiet --manifest-path ${CMAKE_CURRENT_SOURCE_DIR}/raft_engine/Cargo.toml
    --target-dir ${FULMAR_CARGO_TARGET_DIR})
set_tests_properties(raft_engine_crate_test PROPERTIES LABELS "unit;seeded" TIMEOUT ${FULMAR_TEST_SECONDS})
