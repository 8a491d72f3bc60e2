kvs_test(raft_test LABEL unit
  SOURCES figure_2_test.cpp lease_test.cpp thesis_test.cpp raft_log_test.cpp configuration_test.cpp
          holdings_test.cpp robustness_test.cpp
  LINK kvs_raft_test_support)

kvs_test(raft_random_test LABEL unit
  SOURCES random_cluster_test.cpp random_cluster.cpp safety_checker.cpp
  LINK kvs_raft_test_support)
