find_package(OpenSSL 3 REQUIRED)

kvs_test(tls_test LABEL unit SOURCES identity_test.cpp service_test.cpp session_test.cpp
  LINK kvstore_tls OpenSSL::SSL)
kvs_test(quorum_guard_test LABEL unit SOURCES quorum_guard_test.cpp LINK kvstore_tls)
