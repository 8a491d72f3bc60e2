#include "services.hpp"

namespace kvstore::grpc {

Router all_services() {
  Router router;
  etcd::add_kv_service(&router);
  etcd::add_watch_service(&router);
  etcd::add_lease_service(&router);
  etcd::add_lock_service(&router);
  etcd::add_election_service(&router);
  etcd::add_cluster_service(&router);
  etcd::add_maintenance_service(&router);
  etcd::add_auth_service(&router);
  native::add_service(&router);
  add_health_service(&router);
  add_reflection_service(&router);  // last, because it lists the others
  return router;
}

}  // namespace kvstore::grpc
