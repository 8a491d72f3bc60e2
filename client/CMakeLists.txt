find_package(Poco REQUIRED COMPONENTS Foundation Net)
find_package(OpenSSL 3.0 REQUIRED)
find_package(CLI11 REQUIRED)
find_path(KVS_DATE_HEADERS date/date.h REQUIRED)
find_package(fmt REQUIRED)
find_package(PkgConfig REQUIRED)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2)

add_library(kvstore_client STATIC
  lib/response.cpp lib/async.cpp lib/caller.cpp lib/cancel.cpp lib/change_lines.cpp lib/client.cpp lib/client_snapshot.cpp
  lib/client_txn.cpp lib/codec.cpp lib/endpoint.cpp lib/http.cpp lib/item_lines.cpp lib/request_id.cpp lib/percent.cpp
  lib/txn_codec.cpp lib/watcher.cpp lib/client_auth.cpp lib/connection.cpp lib/credentials.cpp lib/tls.cpp
  lib/tls_socket.cpp lib/client_keyspaces.cpp lib/nearest.cpp lib/client_lock.cpp lib/client_update.cpp
  lib/caller_responses.cpp lib/client_leases.cpp lib/held_lease.cpp lib/pending_attempts.cpp lib/view.cpp
  lib/caller_sites.cpp lib/cluster_pin.cpp)
target_include_directories(kvstore_client
  PUBLIC $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/include>
  PRIVATE ${CMAKE_CURRENT_SOURCE_DIR}/lib
          $<BUILD_INTERFACE:${CMAKE_SOURCE_DIR}/core/sdk/include>  # host_addresses.hpp and text/ only
          $<BUILD_INTERFACE:${CMAKE_SOURCE_DIR}/core>)  # base/x509_rules.hpp only
# Users of the installed library need Poco and OpenSSL to link, but no JSON headers.
target_link_libraries(kvstore_client
  PRIVATE Poco::Net Poco::Foundation OpenSSL::SSL $<BUILD_INTERFACE:nlohmann_json::nlohmann_json>
  PUBLIC Threads::Threads)
kvs_warnings(kvstore_client)
# Poco stores the HTTP status in an enum, even if the server sends an out-of-range value.
kvs_unchecked_enums(kvstore_client)
kvs_precompile(kvstore_client json)

# Separate, so that kvstore_client contains no generated code.  See grpc/README.md.
add_library(kvstore_client_grpc STATIC grpc/channel.cpp grpc/reply.cpp grpc/request.cpp grpc/session.cpp grpc/transport.cpp)
target_include_directories(kvstore_client_grpc PUBLIC ${CMAKE_CURRENT_SOURCE_DIR} PRIVATE lib)
target_link_libraries(kvstore_client_grpc
  PUBLIC kvstore_client PRIVATE kvstore_proto_documents PkgConfig::NGHTTP2 Poco::Net)
kvs_warnings(kvstore_client_grpc)
kvs_optimise_lightly(kvstore_client_grpc)

# The program without main(), so that tests can link it.
add_library(kvstore_client_cli STATIC
  cli/commands_audit.cpp cli/commands_backup.cpp cli/commands_level.cpp cli/commands_namespace.cpp cli/commands_top.cpp
  cli/commands_unify.cpp cli/other_keyspaces.cpp
  cli/commands_cert.cpp cli/commands_keyspace.cpp cli/commands_mirror.cpp cli/commands_rejoin.cpp cli/lost_writes.cpp
  cli/keyspace_rejoin.cpp cli/mirror_promote.cpp cli/mirror_status.cpp cli/mirror_verify.cpp
  cli/all_keyspaces.cpp cli/backup_selection.cpp cli/commands_recovery.cpp cli/keyspace_waits.cpp
  cli/auth_request.cpp cli/commands_auth.cpp cli/commands_role.cpp cli/commands_user.cpp cli/credentials.cpp
  cli/bench_report.cpp cli/commands_bench.cpp cli/commands_cluster.cpp cli/commands_kv.cpp cli/commands_txn.cpp
  cli/child_process.cpp cli/commands_import.cpp cli/commands_lease.cpp cli/commands_lock.cpp
  cli/commands_snapshot.cpp cli/commands_watch.cpp cli/event_loop.cpp cli/import_reader.cpp
  cli/commands_restore.cpp cli/etcd_snapshot.cpp cli/restore_directory.cpp cli/trial_restore.cpp
  cli/command.cpp cli/completion.cpp cli/display.cpp cli/json_out.cpp cli/options.cpp
  cli/arguments.cpp cli/commands_export.cpp cli/commands_undo.cpp cli/scratch_value.cpp cli/undo_plan.cpp cli/undo_time.cpp
  cli/help.cpp cli/help_notes.cpp cli/progress.cpp cli/prune_old_data.cpp
  cli/run.cpp cli/snapshot_convert.cpp cli/snapshot_input.cpp cli/snapshot_save.cpp cli/set_aside.cpp cli/time_text.cpp cli/value_io.cpp)
target_include_directories(kvstore_client_cli PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}/cli)
target_include_directories(kvstore_client_cli SYSTEM PRIVATE ${KVS_DATE_HEADERS})
target_compile_definitions(kvstore_client_cli PRIVATE KVS_VERSION="${PROJECT_VERSION}")
target_link_libraries(kvstore_client_cli
  PUBLIC kvstore_client kvstore_client_bench PRIVATE kvstore_commit CLI11::CLI11 fmt::fmt nlohmann_json::nlohmann_json)
# Needed for snapshot files, their keys, and audit files.  No other part of the core is linked.
target_link_libraries(kvstore_client_cli PRIVATE kvstore_client_backup_agent kvstore_client_etcd kvstore_client_restore
  kvstore_client_mirror kvstore_client_cert kvstore_data_dir kvstore_wire kvstore_seal kvstore_secret_file
  kvstore_flag_values OpenSSL::Crypto)
kvs_warnings(kvstore_client_cli)
kvs_optimise_lightly(kvstore_client_cli)
kvs_precompile(kvstore_client_cli json)

add_executable(kvstore-client cli/main.cpp)
target_link_libraries(kvstore-client PRIVATE kvstore_client_cli)
kvs_warnings(kvstore-client)
