kvs_test(kv_mirror_test LABEL unit
  SOURCES bounds_test.cpp lineage_test.cpp malformed_test.cpp random_test.cpp roles_test.cpp rules_test.cpp
  LINK kvstore_kv nlohmann_json::nlohmann_json)
