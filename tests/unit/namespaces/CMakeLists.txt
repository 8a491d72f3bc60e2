kvs_test(namespaces_test LABEL unit SOURCES namespaces_test.cpp LINK kvstore_kv)
