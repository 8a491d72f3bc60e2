kvs_library(kvstore_migration SOURCES format1.cpp LINK kvstore_base kvstore_kv)
