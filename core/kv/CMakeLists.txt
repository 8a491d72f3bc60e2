find_path(XXHASH_INCLUDE_DIR xxhash.h REQUIRED)

kvs_library(kvstore_kv
  SOURCES range.cpp
    auth/directory.cpp auth/record_set.cpp auth/records.cpp auth/rules.cpp
    commands/command_codec.cpp commands/fingerprint.cpp commands/result_codec.cpp commands/validate.cpp
    records/catalog_record.cpp records/history.cpp records/lease_records.cpp records/record.cpp records/system_records.cpp
    records/alarms.cpp records/namespace_records.cpp records/version_hints.cpp records/version_links.cpp
    apply/access_check.cpp apply/batch.cpp apply/compactor.cpp apply/empty_ranges.cpp apply/lease_revoker.cpp apply/leases.cpp
    apply/namespaces.cpp apply/renewal.cpp apply/replayer.cpp apply/requests.cpp apply/state_machine.cpp apply/txn_compare.cpp apply/txn_executor.cpp apply/uploads.cpp
    mirror/base.cpp mirror/event_log.cpp mirror/feed.cpp mirror/feed_applier.cpp mirror/feed_reader.cpp mirror/queries.cpp
    mirror/lineage.cpp mirror/pairing.cpp mirror/roles.cpp mirror/rules_copy.cpp mirror/sites.cpp mirror/standby.cpp mirror/state.cpp mirror/steps.cpp
    read/reader.cpp read/state_hash.cpp read/versions.cpp
    repair/damaged_reads.cpp repair/intact_copy.cpp repair/lost_keys.cpp repair/merged_copy.cpp
    watch/change_reader.cpp watch/history_reader.cpp watch/watch_hub.cpp watch/watch_index.cpp
  LINK kvstore_base kvstore_sdk)
