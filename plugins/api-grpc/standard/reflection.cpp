// gRPC server reflection, which gives tools such as grpcurl the definitions of the services.
#include <algorithm>
#include <set>
#include <vector>

#include <google/protobuf/descriptor.pb.h>
#include <grpc/reflection.pb.h>

#include "services.hpp"

namespace kvstore::grpc {
namespace {

namespace reflection_pb = ::grpc::reflection::v1;
using google::protobuf::DescriptorPool;
using google::protobuf::FileDescriptor;
using reflection_pb::ListServiceResponse;
using reflection_pb::ServerReflectionRequest;
using reflection_pb::ServerReflectionResponse;

// The time that protobuf takes to look up a name grows with the square of its length.
constexpr size_t kReflectedNameBytesMax = 256;

const std::string& checked_name(const std::string& name) {
  if (name.size() > kReflectedNameBytesMax) throw Status(Code::kNotFound, "the name is too long");
  return name;
}

// Adds the file and everything that it imports.
void describe_file(const FileDescriptor* root, reflection_pb::FileDescriptorResponse* response) {
  if (root == nullptr) throw Status(Code::kNotFound, "no such file or symbol");
  std::vector<const FileDescriptor*> files{root};
  for (size_t next = 0; next < files.size(); ++next) {
    const FileDescriptor& file = *files[next];
    google::protobuf::FileDescriptorProto description;
    file.CopyTo(&description);
    file.CopyJsonNameTo(&description);
    response->add_file_descriptor_proto(description.SerializeAsString());
    for (int i = 0; i < file.dependency_count(); ++i) {
      if (std::ranges::count(files, file.dependency(i)) == 0) files.push_back(file.dependency(i));
    }
  }
}

ListServiceResponse list_services(const Router& router) {
  std::set<std::string> names{"grpc.reflection.v1.ServerReflection"};
  for (const auto& [path, method] : router.methods()) {
    names.insert(path.substr(1, path.rfind('/') - 1));
  }
  ListServiceResponse services;
  for (const std::string& name : names) services.add_service()->set_name(name);
  return services;
}

void reflect(const ListServiceResponse& services, const ServerReflectionRequest& request,
             ServerReflectionResponse* response) {
  const DescriptorPool& pool = *DescriptorPool::generated_pool();
  if (request.has_list_services()) {
    *response->mutable_list_services_response() = services;
  } else if (request.has_file_by_filename()) {
    describe_file(pool.FindFileByName(checked_name(request.file_by_filename())),
                  response->mutable_file_descriptor_response());
  } else if (request.has_file_containing_symbol()) {
    describe_file(pool.FindFileContainingSymbol(checked_name(request.file_containing_symbol())),
                  response->mutable_file_descriptor_response());
  } else if (request.has_all_extension_numbers_of_type()) {
    const std::string& type = checked_name(request.all_extension_numbers_of_type());
    if (pool.FindMessageTypeByName(type) == nullptr) throw Status(Code::kNotFound, "no such type");
    response->mutable_all_extension_numbers_response()->set_base_type_name(type);
  } else if (request.has_file_containing_extension()) {
    throw Status(Code::kNotFound, "no message has extensions");
  } else {
    throw Status(Code::kInvalidArgument, "message_request is not set");
  }
}

Task<> serve_reflection(Call& call, const ListServiceResponse& services) {
  while (true) {
    co_await call.writable();
    ServerReflectionResponse response;
    const bool received = co_await call.receive(response.mutable_original_request());
    if (!received) co_return;
    response.set_valid_host(response.original_request().host());
    try {
      reflect(services, response.original_request(), &response);
    } catch (const Status& error) {
      response.mutable_error_response()->set_error_code(static_cast<int32_t>(error.code));
      response.mutable_error_response()->set_error_message(error.message);
    }
    call.send(response);
  }
}

}  // namespace

void add_reflection_service(Router* router) {
  const Protocol protocol{
      [](const EngineError& error) { return Status(Code::kUnavailable, error.message); }, nullptr};
  const auto handler = [services = list_services(*router)](Call& call) {
    return serve_reflection(call, services);
  };
  router->add(protocol, "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", handler);
  // Not listed, because tools would then ask for its definition.
  router->add(protocol, "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", handler);
}

}  // namespace kvstore::grpc
