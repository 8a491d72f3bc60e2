find_package(OpenSSL 3.0 REQUIRED)
find_library(KVS_CRYPT_LIBRARY crypt REQUIRED)

# The parts that need no node.  The other files belong to kvstore_runtime.
kvs_library(kvstore_credentials
  SOURCES authenticator.cpp login_thread.cpp password_attempts.cpp passwords.cpp session_table.cpp
          tokens.cpp
  LINK kvstore_kv kvstore_seal kvstore_sdk kvstore_abi)
target_link_libraries(kvstore_credentials PRIVATE OpenSSL::Crypto ${KVS_CRYPT_LIBRARY} Threads::Threads)
