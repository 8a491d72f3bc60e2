// Each function adds the methods of one service.
#pragma once

#include "rpc/router.hpp"

namespace kvstore::grpc {

// Returns a router with all of them.
Router all_services();

void add_health_service(Router* router);
void add_reflection_service(Router* router);

namespace native {
void add_service(Router* router);
}  // namespace native

namespace etcd {
void add_kv_service(Router* router);
void add_watch_service(Router* router);
void add_lease_service(Router* router);
void add_lock_service(Router* router);
void add_election_service(Router* router);
void add_cluster_service(Router* router);
void add_maintenance_service(Router* router);
void add_auth_service(Router* router);
}  // namespace etcd

}  // namespace kvstore::grpc
