kvs_library(kvstore_audit
  SOURCES fields.cpp file.cpp log.cpp record.cpp
  LINK kvstore_kv kvstore_seal kvstore_sdk kvstore_abi PCH json)
target_link_libraries(kvstore_audit PRIVATE nlohmann_json::nlohmann_json Threads::Threads)
