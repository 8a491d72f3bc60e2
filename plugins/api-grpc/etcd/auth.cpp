// etcd's Auth service for a cluster that has no users and no authentication.
#include <etcd/auth.pb.h>

#include "etcd/protocol.hpp"
#include "services.hpp"

namespace kvstore::grpc::etcd {
namespace {

template <typename Request, typename Response>
Task<> respond_with_header(Call& call, const Request&, Response* response) {
  const uint64_t revision = co_await local_revision(call);
  set_header(call, revision, response->mutable_header());
}

Task<> auth_status(Call& call, const pb::AuthStatusRequest& request,
                   pb::AuthStatusResponse* response) {
  response->set_authrevision(1);  // as in a new etcd cluster
  return respond_with_header(call, request, response);
}

}  // namespace

void add_auth_service(Router* router) {
  const std::string service = "/etcdserverpb.Auth/";
  router->add(kProtocol, service + "AuthStatus", auth_status);
  router->add(kProtocol, service + "AuthDisable",
              respond_with_header<pb::AuthDisableRequest, pb::AuthDisableResponse>);
  router->add(kProtocol, service + "UserList",
              respond_with_header<pb::AuthUserListRequest, pb::AuthUserListResponse>);
  router->add(kProtocol, service + "RoleList",
              respond_with_header<pb::AuthRoleListRequest, pb::AuthRoleListResponse>);

  const auto refuse = [&](const char* name, const Status& status) {
    router->add(
        {service + name, false, false, kProtocol, [status](Call&) -> Task<> { throw status; }});
  };
  // After this error, a client that has a user name continues without it.
  refuse("Authenticate", etcd_error(Code::kFailedPrecondition, "authentication is not enabled"));
  refuse("UserGet", etcd_error(Code::kFailedPrecondition, "user name not found"));
  refuse("RoleGet", etcd_error(Code::kFailedPrecondition, "role name not found"));
  for (const char* name :
       {"AuthEnable", "UserAdd", "UserDelete", "UserChangePassword", "UserGrantRole",
        "UserRevokeRole", "RoleAdd", "RoleDelete", "RoleGrantPermission", "RoleRevokePermission"}) {
    refuse(
        name,
        {Code::kUnimplemented,
         "kvstore has no users, roles or authentication yet: keep its ports on a trusted network"});
  }
}

}  // namespace kvstore::grpc::etcd
