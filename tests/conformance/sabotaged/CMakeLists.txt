# Plugins with one deliberate fault each, and the cases of kvstore-plugin-check that catch them.
set(KVS_PLUGIN_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/plugins)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS README.md)
file(READ README.md readme)

# kvs_wrapper(NAME SOURCE...): a plugin that is built with wrapper.hpp.
function(kvs_wrapper name)
  kvs_add_plugin(NAME ${name} SOURCES ${ARGN} LINK Threads::Threads ${CMAKE_DL_LIBS})
  kvs_warnings(${name})
endfunction()

if(POLICY CMP0174) # PROBLEM may be empty
  cmake_policy(SET CMP0174 NEW)
endif()

# kvs_sabotage(NAME KIND kind CASE case PLUGIN wrapper [WRAPS good-plugin] [PROBLEM regex]
#              [ARGS ...] [FAULT_ARGS ...]): the CTest entry sabotaged.NAME.
# PROBLEM must occur in the message of the failure.  FAULT_ARGS apply only to the run with the fault.
function(kvs_sabotage name)
  cmake_parse_arguments(PARSE_ARGV 1 ARG "" "KIND;CASE;PLUGIN;WRAPS;PROBLEM" "ARGS;FAULT_ARGS")
  if(NOT readme MATCHES "\n\\| `${name}` \\|[^\n]*\\| `${ARG_CASE}` \\|\n")
    message(SEND_ERROR "add a row to tests/conformance/sabotaged/README.md: | `${name}` | ... | `${ARG_CASE}` |")
  endif()
  set(words "")
  foreach(argument IN LISTS ARG_ARGS)
    string(APPEND words " [==[${argument}]==]")
  endforeach()
  if(NOT ARG_WRAPS)
    set(ARG_WRAPS ${ARG_PLUGIN})
  endif()
  set(script ${CMAKE_CURRENT_BINARY_DIR}/${name}.cmake)
  file(GENERATE OUTPUT ${script} CONTENT "
    set(name ${name})
    set(case ${ARG_CASE})
    set(problem [==[${ARG_PROBLEM}]==])
    set(with_fault ${ARG_FAULT_ARGS})
    set(ENV{KVS_WRAPPED} [==[$<TARGET_FILE:${ARG_WRAPS}>]==])
    function(run_check extra)
      execute_process(COMMAND [==[$<TARGET_FILE:kvstore-plugin-check>]==] ${ARG_KIND}
        [==[$<TARGET_FILE:${ARG_PLUGIN}>]==] --strict --seed 1 --case ${ARG_CASE} ${words} \${\${extra}}
        RESULT_VARIABLE status OUTPUT_VARIABLE output ERROR_VARIABLE output)
      set(status \"\${status}\" PARENT_SCOPE)
      set(output \"\${output}\" PARENT_SCOPE)
    endfunction()
    include([==[${CMAKE_CURRENT_FUNCTION_LIST_DIR}/expect_caught.cmake]==])\n")
  add_test(NAME sabotaged.${name} COMMAND ${CMAKE_COMMAND} -P ${script})
  set_tests_properties(sabotaged.${name} PROPERTIES LABELS conformance)
endfunction()

# ---- logs and states
kvs_wrapper(sabotaged-log log_wrapper.cpp)
kvs_wrapper(sabotaged-state state_wrapper.cpp)

function(sabotage_log name case problem)
  kvs_sabotage(${name} KIND log CASE ${case} PROBLEM "${problem}" PLUGIN sabotaged-log WRAPS log-file
    ARGS --config [[{"segment_bytes": 65536}]] ${ARGN})
endfunction()
function(sabotage_state name case problem)
  kvs_sabotage(${name} KIND state CASE ${case} PROBLEM "${problem}" PLUGIN sabotaged-state
    WRAPS storage-memory ARGS --memory)
endfunction()

sabotage_log(matches-interface-prefixes unknown-interface-is-null "kvstore.log/10")
sabotage_log(reads-past-its-options reads-within-struct-size "")
sabotage_log(refuses-larger-options accepts-larger-structs "returned INVALID")
sabotage_log(does-not-terminate-messages error-buffer-rules "not NUL-terminated")
sabotage_log(writes-an-error-on-success error-untouched-on-success "wrote to its kvs_error")
sabotage_log(gives-no-messages errors-have-messages "without a message")
sabotage_log(leaves-a-thread no-threads-left-after-close "still running.*: 3")
sabotage_log(leaks-a-descriptor no-fds-left-after-close "/dev/zero")
sabotage_log(load-starts-a-thread-for-ever unload-releases-everything "still running")
sabotage_log(prints-to-stdout log-append-one "opened.* to stdout")
sabotage_log(crashes log-append-one "crashed with signal 6")
sabotage_log(exits log-append-one "exit.0. was called")
sabotage_log(hangs log-append-one "time limit" FAULT_ARGS --timeout 2)
sabotage_log(calls-fatal log-append-one "fatal.*for no reason")
sabotage_log(blames-the-host log-append-one "HOST_BUG: wrongly")

sabotage_log(truncates-one-too-late log-truncate-positions "the log ends at .term 1, index 1.")
sabotage_log(close-loses-the-last-entry log-append-one "a clean close and open: the log ends at")
sabotage_log(close-drops-unsynced-entries log-close-keeps-every-write "a clean close and open: the log ends at")
sabotage_log(reset-forgets-the-vote log-reset-positions "the hard state is")
sabotage_log(ignores-max-bytes log-read-windows "max_bytes 0")
sabotage_log(ignores-high-flags log-unknown-flag-is-refused "flag 0x10000")
sabotage_log(verifies-crc log-crc-is-not-verified "does not match.*CORRUPT")
sabotage_log(is-not-poisoned log-failure-latches "poisoned")
sabotage_log(shares-the-hard-state two-instances-are-independent "instance 1.*the hard state is")
sabotage_log(allows-16-instances many-instances "instance 17")
sabotage_log(scrub-never-ends scrub-cycles-end "did not end")
sabotage_log(writes-past-struct-size log-respects-struct-size "beyond the struct")
sabotage_log(creates-lost-files-again open-empty-without-create-is-not-found "returned OK")
sabotage_log(expects-a-terminated-path open-stays-in-its-directory "not NUL-terminated")
sabotage_log(writes-beside-its-directory open-stays-in-its-directory "outside data_dir")
sabotage_log(removes-the-marker open-leaves-the-marker-alone "removed")

sabotage_state(sorts-signed-bytes state-byte-order "unsigned bytes")
sabotage_state(cuts-keys-at-511-bytes state-long-keys "in table 0, the key")
sabotage_state(applies-deletes-last state-order-within-batch "is missing")
sabotage_state(range-delete-includes-its-end state-delete-range-bounds "the key .b. is missing")
sabotage_state(skips-unknown-operations state-unknown-kind-is-refused "expected UNSUPPORTED")
sabotage_state(ignores-unknown-batch-flags state-unknown-flag-is-refused "expected UNSUPPORTED")
sabotage_state(sync-reports-an-old-mark state-sync-reports-the-mark "the mark that sync reported")
sabotage_state(iterator-sees-later-writes state-views-are-isolated "before later writes")
sabotage_state(ignores-bytes-max iter-batch-sizes "but bytes_max is")
sabotage_state(seek-clamps-to-the-lower-bound iter-seek-outside-bounds "REVERSE.*expected END")
sabotage_state(binds-views-to-threads state-views-move-between-threads "iter_open returned INVALID")
sabotage_state(restore-keeps-the-blob restore-empty-meta-clears-the-blob "the meta blob is .old meta.")
kvs_sabotage(ignores-append-stored KIND state CASE state-append-stored PROBLEM "has the value"
  PLUGIN sabotaged-state WRAPS storage-leveldb)
kvs_sabotage(head-has-its-own-size KIND state CASE state-append-stored PROBLEM "value_bytes is 60"
  PLUGIN sabotaged-state WRAPS storage-leveldb)

# ---- transports
kvs_wrapper(sabotaged-transport transport.cpp)
set(transport KIND transport PLUGIN sabotaged-transport WRAPS transport-loopback)
kvs_sabotage(double-release ${transport} CASE release-on-stop PROBLEM "released twice")
kvs_sabotage(no-release ${transport} CASE release-on-stop PROBLEM "had not been released")
kvs_sabotage(blocking-send ${transport} CASE send-does-not-block PROBLEM "must not block")
kvs_sabotage(reorders-messages ${transport} CASE messages-keep-order PROBLEM "message 0 on lane")
kvs_sabotage(event-after-stop ${transport} CASE no-event-after-stop PROBLEM "after stop")
kvs_sabotage(no-writable ${transport} CASE writable-follows-busy PROBLEM "for a WRITABLE event")
kvs_sabotage(ignores-message-flags ${transport} CASE message-unknown-flags PROBLEM "expected UNSUPPORTED")
kvs_sabotage(finish-ignores-receiver ${transport} CASE stream-finish-fails PROBLEM "expected CORRUPT")

# ---- API plugins
kvs_wrapper(sabotaged-api api.cpp)
set(api KIND api PLUGIN sabotaged-api WRAPS api-http ARGS ${KVS_HTTP_CLIENT_ARGS})
kvs_sabotage(answers-before-commit ${api} CASE response-follows-completion PROBLEM "before the transaction")
kvs_sabotage(success-on-indeterminate ${api} CASE indeterminate-is-not-success PROBLEM "told of success")
kvs_sabotage(success-on-denied ${api} CASE failed-put-is-not-success PROBLEM "DENIED")
kvs_sabotage(resubmits-indeterminate ${api} CASE indeterminate-is-not-resubmitted PROBLEM "submitted again")
kvs_sabotage(stale-reads ${api} CASE get-is-linearizable PROBLEM "KVS_READ_STALE")
kvs_sabotage(keeps-borrowed-item ${api} CASE borrowed-data-is-copied) # or a sanitizer reports it
kvs_sabotage(reads-in-completion ${api} CASE completions-do-not-block PROBLEM "inside a completion")
kvs_sabotage(no-calls-end ${api} CASE call-more-is-ended PROBLEM "calls_end")
kvs_sabotage(ignores-large-values ${api} CASE get-of-a-large-value PROBLEM "value_read")
kvs_sabotage(leaks-reader ${api} CASE readers-are-closed PROBLEM "did not close")
kvs_sabotage(calls-engine-after-stop ${api} CASE no-engine-call-after-stop PROBLEM "after stop")
kvs_sabotage(no-watch-credit ${api} CASE watch-returns-credit PROBLEM "watch_credit")

# ---- power cuts
kvs_wrapper(journal journal.cpp)
kvs_sabotage(ignores-log-sync KIND log CASE log-power-cut-keeps-synced PLUGIN journal)
kvs_sabotage(raw-system-call-sync KIND log CASE log-sync-flag-calls-fsync PLUGIN journal
  PROBLEM "raw system calls")
kvs_sabotage(reset-not-durable KIND log CASE log-crash-in-reset PLUGIN journal)
kvs_sabotage(create-not-durable KIND log CASE log-power-cut-after-create PLUGIN journal)
kvs_sabotage(no-barrier-before-commit-record KIND log CASE log-crash-in-write PLUGIN journal)
kvs_sabotage(msync-async KIND log CASE log-power-cut-keeps-synced PLUGIN journal
  ARGS --config [[{"method": "mmap"}]])
kvs_sabotage(open-does-not-sync KIND log CASE log-sync-covers-what-open-found PLUGIN journal)
kvs_sabotage(open-does-not-rewrite KIND log CASE log-open-rewrites-what-a-failed-sync-left PLUGIN journal)
kvs_sabotage(state-sync-does-nothing KIND state CASE state-power-cut-keeps-synced PLUGIN journal)
kvs_sabotage(ignores-kv-sync KIND state CASE state-crash-in-write PLUGIN journal)
kvs_sabotage(mark-in-second-transaction KIND state CASE state-crash-in-write PLUGIN journal)
kvs_sabotage(rename-without-file-sync KIND state CASE restore-crash-at-each-step PLUGIN journal)
kvs_sabotage(rename-without-directory-sync KIND state CASE restore-crash-at-each-step PLUGIN journal)
kvs_sabotage(file-sync-instead-of-directory-sync KIND state CASE state-syncs-directories PLUGIN journal)
kvs_sabotage(crashes-on-a-torn-tail KIND log CASE log-crash-in-write PLUGIN journal
  PROBLEM "after a simulated")
kvs_sabotage(recovery-rewrites-in-place KIND log CASE log-power-cut-in-recovery PLUGIN journal)
kvs_sabotage(leaves-old-file-unsynced KIND state CASE state-power-cut-after-long-burst PLUGIN journal
  PROBLEM "wrong content")
kvs_sabotage(sync-reports-a-later-mark KIND state CASE state-power-cut-in-concurrent-sync PLUGIN journal)

find_library(LMDB_LIBRARY lmdb REQUIRED)
kvs_wrapper(lmdb-flags lmdb.cpp)
target_include_directories(lmdb-flags PRIVATE ${CMAKE_SOURCE_DIR}/examples)
target_link_libraries(lmdb-flags PRIVATE ${LMDB_LIBRARY} nlohmann_json::nlohmann_json)
kvs_sabotage(lmdb-nosync KIND state CASE state-power-cut-tears-writes PLUGIN lmdb-flags)
kvs_sabotage(lmdb-log-nosync KIND log CASE log-power-cut-tears-writes PLUGIN lmdb-flags)
kvs_sabotage(lmdb-mapasync KIND state CASE state-power-cut-tears-writes PLUGIN lmdb-flags)
set_property(TEST sabotaged.lmdb-mapasync APPEND PROPERTY ENVIRONMENT KVS_LMDB_WRITEMAP=1)

# Without a fault, the journal passes with each kind of system call.
foreach(method dsync writev stdio mmap)
  add_test(NAME sabotaged.correct-with-${method} COMMAND kvstore-plugin-check log $<TARGET_FILE:journal>
    --strict --seed 1 --config "{\"method\": \"${method}\"}" --include "calls-fsync|tears|crash-in-reset|covers|directories")
  set_tests_properties(sabotaged.correct-with-${method} PROPERTIES LABELS conformance)
endforeach()
