kvs_library(kvstore_migration SOURCES format1.cpp LINK kvstore_base kvstore_kv)

kvs_library(kvstore_etcd_export
  SOURCES etcd/auth_buckets.cpp etcd/bolt_writer.cpp etcd/export.cpp etcd/history_cursor.cpp etcd/key_bucket.cpp
          etcd/lease_bucket.cpp
  LINK kvstore_base kvstore_kv)
