# The project's plugins, and the arguments with which kvstore-plugin-check checks each of them.

# kvs_check_own(TARGET KIND [ARGS ...] ...): like kvs_check_plugin(), but every SHOULD is required too.
# The seed is fixed, so that a commit passes or fails every time.  Run the program by hand for others.
function(kvs_check_own target kind)
  set(limit TIMEOUT 600)
  kvs_scale_timeout(limit)
  list(GET limit 1 seconds)
  kvs_check_plugin(${target} KIND ${kind} ${ARGN} ARGS --strict --seed 1 --timeout ${seconds}
    PROPERTIES LABELS conformance)
endfunction()

# Small buffers and write-ahead files, so that switches, flushes and checkpoints happen in every case.
set(leveldb_options [[{"write_buffer_bytes": 65536, "max_file_bytes": 1048576}]])
set(sqlite_options [[{"wal_checkpoint_bytes": 65536, "wal_bytes_max": 1048576}]])

foreach(kind log state)
  kvs_check_own(storage-leveldb ${kind} NO_SKIPS ARGS --config ${leveldb_options})
  kvs_check_own(storage-sqlite ${kind} NO_SKIPS ARGS --config ${sqlite_options})
  kvs_check_own(storage-memory ${kind} NO_SKIPS ARGS --memory)
endforeach()
kvs_check_own(storage-leveldb state NAME storage-leveldb.format-1 NO_SKIPS
  ARGS --config ${leveldb_options} --before-upgrade)
kvs_check_own(log-file log NO_SKIPS ARGS --config [[{"segment_bytes": 65536}]])

# Cases that go beyond the contract, from tests/plugins.
kvs_check_own(storage-leveldb state NAME storage-leveldb.own PROGRAM storage-leveldb-check NO_SKIPS
  ARGS --config ${leveldb_options} --before-upgrade)
kvs_check_own(storage-sqlite state NAME storage-sqlite.own PROGRAM storage-sqlite-check NO_SKIPS
  ARGS --config ${sqlite_options})

kvs_check_own(transport-thrift transport NO_SKIPS)
kvs_check_own(transport-loopback transport NO_SKIPS)

kvs_check_own(api-http api NO_SKIPS ARGS ${KVS_HTTP_CLIENT_ARGS})
set(etcdctl "etcdctl --endpoints $HOST:$PORT")
kvs_check_own(api-grpc api NO_SKIPS ARGS --put-command "${etcdctl} put $KEY $VALUE"
  --get-command "${etcdctl} get $KEY" --watch-command "${etcdctl} watch $KEY")

# The contract allows a sync for every write, but these plugins must not be that slow.
foreach(pair storage-leveldb.log storage-leveldb.state storage-sqlite.log storage-sqlite.state log-file.log)
  cmake_path(GET pair STEM plugin)
  string(REPLACE "${plugin}." "" kind ${pair})
  add_test(NAME ${pair}.syncs-only-on-request
    COMMAND kvstore-plugin-check ${kind} $<TARGET_FILE:${plugin}> --case ${kind}-syncs-per-write)
  set_tests_properties(${pair}.syncs-only-on-request PROPERTIES LABELS conformance
    PASS_REGULAR_EXPRESSION "without SYNC: 0(\\.[0-4][0-9]*)? syncs each")
endforeach()

# The encrypting proxies, without the cases that concern only files.  The other excluded cases need
# the largest sizes or exact byte limits, see core/plugin/sealed.hpp.
set(excluded power-cut|crash|kill|fault|sync|space|disk|small-beside|speed|damage|unreadable|failure|files|long)
foreach(kind log state)
  kvs_check_plugin(sealed KIND ${kind} NO_SKIPS
    ARGS --strict --seed 1 --include "^(log|state|iter|restore)-" --exclude
      "${excluded}|largest-entry|read-windows|read-mixed-sizes|value-sizes|unordered-and-large"
    PROPERTIES LABELS conformance ENVIRONMENT KVS_WRAPPED=$<TARGET_FILE:storage-leveldb>)
endforeach()
