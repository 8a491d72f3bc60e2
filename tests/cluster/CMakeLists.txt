if(NOT TARGET kvstore-server)
  return()
endif()
find_package(Poco REQUIRED COMPONENTS Foundation Net)

add_executable(cluster_test
  cluster.cpp node.cpp backup_test.cpp crash_test.cpp flow_test.cpp history_test.cpp import_test.cpp lock_test.cpp refusal_test.cpp requests_test.cpp txn_test.cpp two_clusters_test.cpp
  values_test.cpp watch_test.cpp
  faults/disk.cpp faults/machine.cpp faults/network.cpp faults/packet_network.cpp
  faults/proxy_network.cpp faults/fault_cluster.cpp faults/nemesis.cpp faults/roster.cpp faults/workload.cpp
  faults/damage.cpp
  faults/damage_test.cpp
  faults/machine_test.cpp
  faults/page_cache_test.cpp
  faults/random_test.cpp
  faults/service_test.cpp
  faults/space_test.cpp
  hostile_test.cpp
  lease_test.cpp
  limits_test.cpp
  name_test.cpp
  operation_test.cpp
  slow_client_test.cpp
  waiting_test.cpp)
target_include_directories(cluster_test PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(cluster_test PRIVATE
  kvs_test_main kvs_history kvs_io_faults kvstore_client Poco::Net Poco::Foundation Threads::Threads)
target_compile_definitions(cluster_test PRIVATE
  KVS_SERVER_DEFAULT="$<TARGET_FILE:kvstore-server>" KVS_CLIENT_DEFAULT="$<TARGET_FILE:kvstore-client>")
kvs_warnings(cluster_test)
kvs_precompile(cluster_test test)
add_dependencies(cluster_test
  kvstore-server kvstore-client log-file storage-leveldb storage-sqlite transport-thrift api-http)

# One entry per case.  Clusters run one at a time: two cores are few for elections of several at once.
foreach(case
    readme-flow command-line-client load-generator restart-with-the-same-flags sigterm-hands-leadership-over
    followers-start-first added-before-they-run five-nodes seven-nodes a-learner-stays-a-learner
    kill-the-leader-under-load-leveldb kill-the-leader-under-load-sqlite
    kill-the-leader-under-load-mixed kill-all-at-once-leveldb kill-all-at-once-sqlite
    pause-the-leader a-minority-neither-writes-nor-reads
    snapshot-leveldb-to-leveldb snapshot-leveldb-to-sqlite snapshot-sqlite-to-leveldb
    move-from-leveldb-to-sqlite-node-by-node
    the-largest-value-through-any-node one-byte-more-is-413 sizes-around-the-boundaries
    a-large-value-does-not-stop-small-writes
    old-revisions-on-every-engine
    a-backup-begins-a-new-cluster a-crash-at-any-step-of-a-restoring-start
    watches-over-reconnects-and-a-failover
    transactions-through-a-follower a-range-of-more-than-one-transaction
    large-messages
    leases-and-ttls-end-in-time leases-survive-failover-restart-and-snapshot
    a-retry-applies-once an-unknown-outcome-is-settled-by-a-retry batches-and-ranges-apply-once a-counter-of-32-clients-is-exact
    wrong-requests a-node-of-another-cluster a-copied-data-directory a-removed-node-comes-back
    a-wiped-node-under-its-old-name an-address-or-name-that-is-taken removal-that-loses-the-quorum
    removal-right-after-a-crash-leveldb removal-right-after-a-crash-sqlite
    a-port-in-use an-unusable-data-directory a-data-directory-of-the-other-engine-or-node
    a-store-that-is-gone wrong-flags
    a-power-cut-loses-what-was-not-synced a-full-disk-is-full-and-a-frozen-one-waits
    ordered-faults-reach-the-aimed-files-only links-of-a-packet-network links-of-a-proxy-network
    disks-that-lie-are-caught faults-of-processes faults-of-the-network faults-of-disks
    faults-of-loop-disks faults-of-clocks changes-of-members faults-at-random rolling-restart-and-change-of-engines
    an-entry-found-at-start-is-synced-before-it-counts-leveldb
    an-entry-found-at-start-is-synced-before-it-counts-sqlite
    a-state-found-at-start-is-synced-before-the-log-goes-leveldb
    a-state-found-at-start-is-synced-before-the-log-goes-sqlite
    leftovers-of-a-snapshot-leveldb leftovers-of-a-snapshot-sqlite
    damaged-files-leveldb damaged-files-sqlite rebuild-a-damaged-node-leveldb
    rebuild-a-damaged-node-sqlite an-old-copy-of-a-data-directory
    a-node-that-the-others-contradict-ends-leveldb a-node-that-the-others-contradict-ends-sqlite
    removed-and-wiped-nodes-disturb-nobody a-leader-with-a-stalled-disk-gives-way
    a-stop-on-a-stalled-disk-ends-and-says-why a-write-on-a-stalled-state-ends-at-its-deadline
    a-leader-with-a-frozen-file-system-gives-way a-full-disk-of-the-leader-is-507
    a-full-disk-of-a-follower-is-507
    a-reader-that-stands-still-stops-no-writes
    what-fills-the-disks-can-be-deleted-leveldb what-fills-the-disks-can-be-deleted-sqlite
    disks-full-to-the-end-stop-nobody-leveldb disks-full-to-the-end-stop-nobody-sqlite
    a-failed-sync-ends-the-node-leveldb
    a-failed-sync-ends-the-node-sqlite a-woken-leader-answers-nothing-old
    waiting-requests-keep-nobody-out
    servers-of-two-clusters an-export-comes-back a-lock-goes-from-holder-to-holder
    a-lock-that-is-lost-ends-its-command a-lease-is-kept-alive-until-interrupted
    a-slow-name-server slow-clients-keep-nobody-out-leveldb slow-clients-keep-nobody-out-sqlite
    a-log-that-is-not-read-blocks-no-node sighup-reads-the-configuration-again no-other-user-can-read-the-data
    idle-connections-leave-descriptors-for-storage-leveldb idle-connections-leave-descriptors-for-storage-sqlite
    two-thousand-hostile-http-connections answers-that-nobody-reads unknown-peers-on-the-raft-port)
  add_test(NAME cluster.${case} COMMAND cluster_test --test-case=${case})
  set_tests_properties(cluster.${case} PROPERTIES
    LABELS cluster TIMEOUT 600 RESOURCE_LOCK cluster SKIP_RETURN_CODE 77
    FAIL_REGULAR_EXPRESSION "test cases: *0 ")
endforeach()

# etcd is a package of scripts/install-deps --dev.
find_program(KVS_ETCD etcd)
if(KVS_ETCD)
  add_test(NAME cluster.an-export-of-etcd COMMAND cluster_test --test-case=an-export-of-etcd)
  set_tests_properties(cluster.an-export-of-etcd PROPERTIES LABELS cluster TIMEOUT 600 RESOURCE_LOCK cluster
    FAIL_REGULAR_EXPRESSION "test cases: *0 ")
endif()

# What a server shows of itself.
add_executable(surface_test
  cluster.cpp node.cpp surface/golden.cpp surface/golden_test.cpp surface/schema.cpp
  surface/metrics_test.cpp surface/openapi_test.cpp surface/reads_test.cpp surface/stream_test.cpp)
target_include_directories(surface_test PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(surface_test PRIVATE
  kvs_test_main kvstore_client nlohmann_json::nlohmann_json Poco::Net Poco::Foundation Threads::Threads)
target_compile_definitions(surface_test PRIVATE KVS_SOURCE_DIR="${CMAKE_SOURCE_DIR}"
  KVS_SERVER_DEFAULT="$<TARGET_FILE:kvstore-server>" KVS_CLIENT_DEFAULT="$<TARGET_FILE:kvstore-client>")
kvs_warnings(surface_test)
kvs_precompile(surface_test test)
add_dependencies(surface_test kvstore-server log-file storage-leveldb storage-sqlite transport-thrift api-http)
foreach(case
    metrics-are-documented idle-scrape-is-small-and-complete openapi golden-answers golden-requests-cover-the-api a-long-list-is-a-stream
    reads-by-name)
  add_test(NAME cluster.${case} COMMAND surface_test --test-case=${case})
  set_tests_properties(cluster.${case} PROPERTIES LABELS cluster TIMEOUT 600 RESOURCE_LOCK cluster
    FAIL_REGULAR_EXPRESSION "test cases: *0 ")
endforeach()

# Debian's nginx is a package of scripts/install-deps --dev.
find_program(KVS_NGINX nginx PATHS /usr/sbin)
if(KVS_NGINX)
  add_test(NAME cluster.through-nginx COMMAND
    ${CMAKE_CURRENT_SOURCE_DIR}/proxy/through-nginx ${KVS_NGINX} $<TARGET_FILE:kvstore-server>)
  set_tests_properties(cluster.through-nginx PROPERTIES LABELS cluster TIMEOUT 300 RESOURCE_LOCK cluster)
endif()
