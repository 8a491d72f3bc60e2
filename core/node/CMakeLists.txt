kvs_library(kvstore_node
  SOURCES bootstrap.cpp compaction.cpp forward_table.cpp freshness.cpp history_retention.cpp identity.cpp leadership_clock.cpp lease_clock.cpp log_clock.cpp membership.cpp membership_manager.cpp membership_policy.cpp node.cpp
          node_admission.cpp node_bootstrap.cpp node_control.cpp node_hash.cpp node_history.cpp node_joining.cpp node_leases.cpp node_level.cpp node_membership.cpp node_reads.cpp node_requests.cpp node_snapshot.cpp node_space.cpp node_status.cpp outgoing_snapshot.cpp
          peer_directory.cpp proposal_table.cpp read_table.cpp state_hashes.cpp
  LINK kvstore_base kvstore_raft kvstore_wire kvstore_kv PCH json)
target_link_libraries(kvstore_node PRIVATE nlohmann_json::nlohmann_json)
target_link_libraries(kvstore_node PUBLIC kvstore_sdk)  # kvstore/sdk/text only
