kvs_library(kvs_sim_support SOURCES network.cpp sim_cluster.cpp sim_journal.cpp sim_keyspaces.cpp sim_node.cpp
  sim_node_network.cpp sim_node_reads.cpp sim_repair.cpp
  LINK kvstore_controller kvs_raft_test_support)
target_include_directories(kvs_sim_support PUBLIC ${CMAKE_SOURCE_DIR}/tests)
kvs_optimise_lightly(kvs_sim_support)
