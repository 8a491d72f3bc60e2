find_package(OpenSSL 3 REQUIRED)

kvs_library(kvstore_tls
  SOURCES certificates.cpp context.cpp files.cpp identity.cpp peer_host.cpp quorum_guard.cpp registry.cpp self_signed.cpp service.cpp session.cpp table.cpp
  LINK kvstore_base kvstore_seal kvstore_sdk kvstore_secret_file)
target_include_directories(kvstore_tls PUBLIC ${CMAKE_SOURCE_DIR})
target_link_libraries(kvstore_tls PRIVATE OpenSSL::SSL)
target_compile_definitions(kvstore_tls PRIVATE OPENSSL_API_COMPAT=30000 OPENSSL_NO_DEPRECATED)
