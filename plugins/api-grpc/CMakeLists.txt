find_package(PkgConfig REQUIRED)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2)
find_package(ZLIB REQUIRED)

# Everything but the ABI table, so that fuzz targets can link it.
add_library(api_grpc STATIC
  options.cpp service.cpp services.cpp
  rpc/call.cpp rpc/change.cpp rpc/engine.cpp rpc/etcd_metrics.cpp rpc/request_metrics.cpp rpc/subscription.cpp
  h2/gzip.cpp h2/headers.cpp h2/message.cpp h2/range_format.cpp h2/session.cpp h2/stream.cpp
  gateway/exchange.cpp gateway/json.cpp gateway/probes.cpp gateway/range_format.cpp gateway/routes.cpp
  gateway/session.cpp
  etcd/auth.cpp etcd/cluster.cpp etcd/cluster_view.cpp etcd/election.cpp etcd/held_read.cpp etcd/kv.cpp
  etcd/late_reads.cpp etcd/late_values.cpp etcd/leader_guard.cpp
  etcd/lease.cpp etcd/lock.cpp etcd/lock_queue.cpp etcd/maintenance.cpp etcd/protocol.cpp etcd/range.cpp
  etcd/range_encoder.cpp etcd/range_sender.cpp etcd/range_stream.cpp etcd/retry.cpp etcd/txn.cpp etcd/validate.cpp etcd/watch.cpp etcd/write.cpp
  native/control.cpp native/errors.cpp native/operations.cpp native/reads.cpp native/service.cpp
  native/writes.cpp
  standard/health.cpp standard/reflection.cpp)
target_include_directories(api_grpc PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(api_grpc PUBLIC kvstore_api kvstore_etcd_proto kvstore_proto_documents PkgConfig::NGHTTP2
  PkgConfig::ISAL ZLIB::ZLIB nlohmann_json::nlohmann_json)
set_target_properties(api_grpc PROPERTIES
  CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON)
target_compile_options(api_grpc PRIVATE $<$<CXX_COMPILER_ID:GNU>:-fno-gnu-unique> -fno-semantic-interposition)
kvs_warnings(api_grpc)

# nghttp2 1.57 added a limit on resets.  Debian has backported it, so the version does not tell.
file(STRINGS ${NGHTTP2_INCLUDEDIR}/nghttp2/nghttp2.h limits_resets REGEX stream_reset_rate_limit)
if(limits_resets)
  target_compile_definitions(api_grpc PRIVATE KVS_NGHTTP2_LIMITS_RESETS)
endif()

kvs_add_plugin(NAME api-grpc SOURCES plugin.cpp LINK api_grpc)
kvs_warnings(api-grpc)
