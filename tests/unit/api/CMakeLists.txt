kvs_test(api_scheduler_test LABEL unit SOURCES scheduler_test.cpp LINK kvstore_api)
