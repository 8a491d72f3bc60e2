"""Message classes and stubs for everything in proto/, built with protoc on import."""
import subprocess
import types

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from .environment import ROOT

REQUIRE_LEADER = [("hasleader", "true")]

# python3-etcd3 registers the same names in the default pool.
_pool = descriptor_pool.DescriptorPool()
_factory = message_factory.MessageFactory(_pool)


def _compile():
    folder = ROOT / "proto"
    output = subprocess.check_output(["protoc", f"-I{folder}", "--include_imports", "-o/dev/stdout",
                                      *sorted(folder.rglob("*.proto"))])
    for file in descriptor_pb2.FileDescriptorSet.FromString(output).file:
        _pool.Add(file)
        yield _pool.FindFileByName(file.name)


_files = list(_compile())


def messages(*packages):
    """Returns a namespace with the messages and top-level enum values of protobuf packages."""
    names = {}
    for file in (file for file in _files if file.package in packages):
        for name, message in file.message_types_by_name.items():
            names[name] = _factory.GetPrototype(message)
        for enum in file.enum_types_by_name.values():
            names |= {value.name: value.number for value in enum.values}
    return types.SimpleNamespace(**names)


pb = messages("etcdserverpb", "mvccpb", "v3lockpb", "v3electionpb")


def prefix(key):
    """Returns the fields that select all keys with a prefix."""
    return {"key": key, "range_end": key[:-1] + bytes([key[-1] + 1])}


def methods():
    """Returns the MethodDescriptorProto of every RPC, by its name "package.Service/Method"."""
    files = [descriptor_pb2.FileDescriptorProto.FromString(file.serialized_pb) for file in _files]
    return {f"{file.package}.{service.name}/{method.name}": method
            for file in files for service in file.service for method in service.method}


class Method:
    """One RPC.  Call it with a message, with the fields of one, or with an iterator of messages."""

    def __init__(self, channel, descriptor, timeout, metadata):
        shape = descriptor_pb2.MethodDescriptorProto()
        descriptor.CopyToProto(shape)
        kind = "_".join("stream" if streams else "unary"
                        for streams in (shape.client_streaming, shape.server_streaming))
        self.request = _factory.GetPrototype(descriptor.input_type)
        self._metadata = metadata
        self._timeout = None if shape.client_streaming else timeout
        self._call = getattr(channel, kind)(
            f"/{descriptor.containing_service.full_name}/{descriptor.name}",
            self.request.SerializeToString,
            _factory.GetPrototype(descriptor.output_type).FromString)

    def __call__(self, *request, **fields):
        return self._invoke(self._call, *request, **fields)

    def future(self, *request, **fields):
        """Starts a unary call without waiting for its response."""
        return self._invoke(self._call.future, *request, **fields)

    def _invoke(self, function, request=None, *, timeout=None, metadata=None, **fields):
        return function(self.request(**fields) if request is None else request,
                        timeout=timeout or self._timeout,
                        metadata=[*self._metadata, *(metadata or ())])


def make_stub(channel, service, timeout, metadata=()):
    methods = _pool.FindServiceByName(service).methods
    return types.SimpleNamespace(**{one.name: Method(channel, one, timeout, metadata)
                                    for one in methods})


def make_channel(address, options=(), tls=None):
    """Returns a channel that has its own connection and accepts responses of any size.

    `tls` is a directory with ca.crt, and optionally client.key and client.crt.
    """
    options = [
        *options, ("grpc.max_receive_message_length", -1), ("grpc.use_local_subchannel_pool", 1),
        ("grpc.enable_http_proxy", 0), ("grpc.enable_retries", 0)]
    if not tls:
        return grpc.insecure_channel(address, options)
    files = [tls / name for name in ("ca.crt", "client.key", "client.crt")]
    return grpc.secure_channel(address, grpc.ssl_channel_credentials(
        *(file.read_bytes() for file in files if file.exists())), options)
