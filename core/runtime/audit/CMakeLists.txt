find_package(OpenSSL 3.0 REQUIRED)

kvs_library(kvstore_audit
  SOURCES fields.cpp file.cpp log.cpp record.cpp
  LINK kvstore_kv kvstore_sdk kvstore_abi PCH json)
target_link_libraries(kvstore_audit PRIVATE nlohmann_json::nlohmann_json OpenSSL::Crypto Threads::Threads)
