kvs_test(kv_test LABEL unit
  SOURCES codec_test.cpp compare_test.cpp empty_ranges_test.cpp history_checks.cpp history_test.cpp model_test.cpp reader_test.cpp
          repair_test.cpp requests_test.cpp state_hash_test.cpp
          state_machine_test.cpp txn_test.cpp txn_flags_test.cpp txn_nested_test.cpp upload_test.cpp watch_test.cpp
          lease_test.cpp level_test.cpp versions_test.cpp
  LINK kvstore_kv)

kvs_test(kv_access_test LABEL unit SOURCES access_test.cpp shares_test.cpp LINK kvstore_kv)
kvs_test(kv_replay_test LABEL unit SOURCES replay_test.cpp LINK kvstore_kv kvstore_wire)
kvs_test(kv_migration_test LABEL unit SOURCES history_checks.cpp migration_test.cpp LINK kvstore_migration)
