kvs_test(sdk_test LABEL unit SOURCES storage_test.cpp LINK kvstore::sdk)
