"""Reflection must describe every listed service completely, in both of its versions."""
from google.protobuf import descriptor_database, descriptor_pb2, descriptor_pool

from harness import TIMEOUT, Cluster, equal, messages

reflection = messages("grpc.reflection.v1")


def check_version(node, version):
    method = node.channel.stream_stream(
        f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo",
        reflection.ServerReflectionRequest.SerializeToString,
        reflection.ServerReflectionResponse.FromString)

    def ask(**fields):
        request = reflection.ServerReflectionRequest(**fields)
        [response] = method(iter([request]), TIMEOUT)
        equal(response.original_request, request)
        return response

    names = {one.name for one in ask(list_services="").list_services_response.service}
    assert names > {"etcdserverpb.KV", "kvstore.v1.KvStore", "grpc.health.v1.Health"}, names
    for name in names:
        files = ask(file_containing_symbol=name).file_descriptor_response
        database = descriptor_database.DescriptorDatabase()
        for file in files.file_descriptor_proto:
            database.Add(descriptor_pb2.FileDescriptorProto.FromString(file))
        service = descriptor_pool.DescriptorPool(database).FindServiceByName(name)
        equal(ask(file_by_filename=service.file.name).file_descriptor_response, files)
        equal(ask(file_containing_symbol=service.methods[0].full_name).file_descriptor_response,
              files)
    assert not ask(all_extension_numbers_of_type="mvccpb.Event").HasField("error_response")
    for unknown in "nothing", "a." * 500_000:
        for field in "file_by_filename", "file_containing_symbol", "all_extension_numbers_of_type":
            equal(ask(**{field: unknown}).error_response.error_code, 5)
    equal(ask().error_response.error_code, 3)


def test_describes_all_services():
    with Cluster() as cluster:
        for version in "v1", "v1alpha":
            check_version(cluster[0], version)
