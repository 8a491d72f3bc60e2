find_package(OpenSSL 3.0 REQUIRED)

kvs_library(kvstore_seal SOURCES cipher.cpp keyring.cpp sealed_file.cpp sha256.cpp LINK kvstore_base)
target_link_libraries(kvstore_seal PRIVATE kvstore_sdk OpenSSL::Crypto)
