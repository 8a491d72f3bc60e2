kvs_library(kvstore_node
  SOURCES arguments.cpp context.cpp identity.cpp membership.cpp node.cpp outgoing_snapshot.cpp raft_messages.cpp
          auth/coverage.cpp auth/documents.cpp auth/key_verbs.cpp auth/role_verbs.cpp auth/session_sharing.cpp auth/user_verbs.cpp
          auth/verb_call.cpp auth/verbs.cpp
          leases/lease_checkpoints.cpp leases/lease_clock.cpp leases/leases.cpp
          maintenance/alarm_verbs.cpp maintenance/compaction.cpp maintenance/damage_control.cpp maintenance/hash_comparer.cpp
          maintenance/history_compactor.cpp maintenance/history_retention.cpp maintenance/log_compactor.cpp
          maintenance/periodic_tasks.cpp maintenance/snapshot_transfers.cpp maintenance/state_hashes.cpp
          maintenance/verification.cpp
          members/dialer.cpp members/leadership_transfer.cpp members/level_raiser.cpp
          members/membership_manager.cpp members/obstacle.cpp members/peer_directory.cpp
          members/view_publisher.cpp members/voter_check.cpp
          namespaces/namespace_verbs.cpp
          reads/freshness.cpp reads/leadership_clock.cpp reads/read_table.cpp reads/reads.cpp
          requests/disk_reserve.cpp requests/forward_table.cpp requests/forwarder.cpp requests/held_calls.cpp
          requests/leader_check.cpp requests/level_check.cpp requests/log_clock.cpp
          requests/proposal_table.cpp requests/proposer.cpp requests/quota.cpp requests/router.cpp
          status/health.cpp status/load_survey.cpp status/member_stats.cpp status/recent_events.cpp status/status_report.cpp
  LINK kvstore_base kvstore_raft kvstore_wire kvstore_kv PCH json)
target_link_libraries(kvstore_node PUBLIC nlohmann_json::nlohmann_json kvstore_sdk)  # of the SDK, only text/
