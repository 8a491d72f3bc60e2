kvs_library(kvstore_controller
  SOURCES controller.cpp
          keyspaces/catalog.cpp keyspaces/catalog_check.cpp keyspaces/directory_keeper.cpp keyspaces/group_keeper.cpp
          keyspaces/host_feeder.cpp keyspaces/hosts.cpp keyspaces/survey_documents.cpp
          keyspaces/keyspace_monitor.cpp keyspaces/keyspace_settings.cpp keyspaces/keyspace_survey.cpp keyspaces/keyspace_verbs.cpp
          keyspaces/local_replicas.cpp keyspaces/placement.cpp keyspaces/recovery_plan.cpp keyspaces/topology_publisher.cpp
          members/auto_membership.cpp members/bootstrap.cpp members/cluster_recovery.cpp members/copy_check.cpp
          members/foreign_claim.cpp members/formation.cpp
          members/handshake_check.cpp members/member_changes.cpp members/member_rebuild.cpp members/member_search.cpp
          members/membership_policy.cpp members/role_waits.cpp
          replicas/hosting.cpp replicas/journal.cpp replicas/replica_link.cpp replicas/replica_supervisor.cpp
  LINK kvstore_node PCH json)
