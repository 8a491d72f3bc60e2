kvs_test(audit_test LABEL unit SOURCES log_test.cpp record_test.cpp
  LINK kvstore_audit nlohmann_json::nlohmann_json)
