kvs_test(seal_test LABEL unit SOURCES cipher_test.cpp file_test.cpp proxy_test.cpp keys_test.cpp
  LINK kvstore_host kvstore_runtime)
