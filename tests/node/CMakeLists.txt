# Tests of the node's logic: its parts in isolation, and whole clusters in virtual time.
kvs_test(node_test LABEL unit
  SOURCES apply_delay_test.cpp bootstrap_test.cpp compaction_test.cpp forward_table_test.cpp freshness_test.cpp handshake_test.cpp history_retention_test.cpp leadership_clock_test.cpp lease_clock_test.cpp log_clock_test.cpp membership_manager_test.cpp
          membership_policy_test.cpp membership_test.cpp outgoing_snapshot_test.cpp peer_directory_test.cpp placement_test.cpp proposal_table_test.cpp read_table_test.cpp
          state_hashes_test.cpp
          leases_test.cpp maintenance_test.cpp members_test.cpp reads_test.cpp requests_test.cpp status_test.cpp
  LINK kvstore_controller)
target_link_libraries(node_test PRIVATE nlohmann_json::nlohmann_json)

kvs_test(node_cluster_test LABEL unit
  SOURCES address_test.cpp bootstrap_cluster_test.cpp cluster_test.cpp contradiction_test.cpp deadline_test.cpp forwarding_test.cpp
    history_cluster_test.cpp lease_cluster_test.cpp level_cluster_test.cpp local_reads_test.cpp
    member_test.cpp message_limits_test.cpp random_test.cpp requests_cluster_test.cpp
    snapshot_verb_test.cpp space_test.cpp stop_test.cpp transfer_test.cpp verification_test.cpp zones_test.cpp
  LINK kvs_sim_support)
target_link_libraries(node_cluster_test PRIVATE nlohmann_json::nlohmann_json)

kvs_test(node_access_test LABEL unit SOURCES access_cluster_test.cpp LINK kvs_sim_support)
target_link_libraries(node_access_test PRIVATE nlohmann_json::nlohmann_json)
