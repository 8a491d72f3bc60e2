kvs_library(kvstore_client_mirror PCH json
  SOURCES base_copy.cpp catalog_copy.cpp cluster_mirror.cpp cluster_users.cpp etcd_download.cpp etcd_feed.cpp etcd_history.cpp
    etcd_leases.cpp etcd_renewals.cpp etcd_rules.cpp etcd_source.cpp etcd_switch.cpp kept_state.cpp
    kvstore_source.cpp monitor.cpp open_standby.cpp pairing.cpp pump.cpp runner.cpp side.cpp site.cpp switchover.cpp upload.cpp verify.cpp
  LINK kvstore_client_backup kvstore_client_etcd kvstore_client_etcd_grpc kvstore_client_metrics
    kvstore_sdk nlohmann_json::nlohmann_json)
kvs_optimise_lightly(kvstore_client_mirror)
