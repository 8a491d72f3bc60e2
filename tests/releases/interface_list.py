#!/usr/bin/python3 -B
"""Lists the public interface of the programs in $KVS_BUILD.  See interfaces/README.md."""
import argparse
import json
import re
import subprocess
import sys
import urllib.request
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from google.protobuf.descriptor_pb2 import FieldDescriptorProto, FileDescriptorProto

FOLDER = Path(__file__).resolve().parent
sys.path.insert(0, str(FOLDER.parent))
from harness import BUILD, TIMEOUT, Cluster, Node, Program, free_port, messages, wait_for  # noqa: E402
from harness.pki import Pki  # noqa: E402

Entry = tuple[str, str]  # a subject such as "command kvstore-client put", and one of its items
Json = dict[str, Any]

# The values of these labels depend on the run.
VARYING_LABELS = {"peer", "node_id", "code", "error", "From", "To"}

# The OpenAPI document omits many fields.  These requests use or return them.  Each must be valid
# in every release.
SAMPLE_REQUESTS: list[tuple[str, str, Json | None]] = [
    ("POST", "/leases", {"id": 7, "ttl": "1h"}),
    ("POST", "/txn", {
        "compares": [{"key": "a", "target": "exists", "value": False},
                     {"prefix": "a", "target": "value", "op": "!=", "text": "x"},
                     *({"key": "a", "target": target, "op": "<", "value": 9}
                       for target in ("mod_revision", "create_revision", "version", "lease"))],
        "then": [{"op": "put", "key": "a", "text": "1", "lease": 7},
                 {"op": "put", "key_base64": "/w==", "value": "MQ==", "ttl": "1h", "prev": True}],
        "else": []}),
    ("POST", "/txn", {"then": [
        {"op": "get", "key": "a", "keys_only": True},
        {"op": "range", "all": True, "limit": 5, "reverse": True},
        {"op": "range", "start": "a", "end": "z", "count_only": True},
        {"op": "delete", "prefix_base64": "/w==", "limit": 5, "prev": True}]}),
    ("POST", "/batch", {"operations": [
        {"op": "put", "key": "b", "text": "2", "if_absent": True},
        {"op": "delete", "key": "a", "if_mod_revision": 999},
        {"op": "get", "key": "a"}]}),
    ("GET", "/kv", None),
    ("GET", "/watch?from_revision=1&wait=10s", None),
    ("GET", "/leases/7", None),
    ("GET", "/cluster/status", None),
    ("GET", "/health", None),
    ("GET", "/admin/hash", None),
    ("POST", "/admin/snapshot", None),
    ("POST", "/admin/compact", {"revision": 2}),
]
SAMPLE_COMMANDS = ["put c 3", "get c", "list", "delete c", "lease grant 1h", "lease get 7",
                   "lease list", "lease revoke 7", "member list"]


def commands(program: str, *words: str) -> Iterator[Entry]:
    """Lists the flags with their choices, the variables and the subcommands in the help."""
    text = subprocess.check_output([BUILD / "bin" / program, *words, "--help"], text=True)
    subject = " ".join(["command", program, *words])
    for names, rest in re.findall(r"^  (-[\w,-]+)((?: \S+)*)", text, re.M):
        choices = re.search(r"\{([\w,-]+)\}", rest)
        for name in names.split(","):
            yield subject, name
            if choices:
                yield from ((subject, f"{name}={choice}") for choice in choices[1].split(","))
    yield from ((subject, variable) for variable in re.findall(r"KVSTORE_\w+", text))
    subcommands = text.partition("\nSubcommands:")[2].split("\n\n")[0]
    for word in re.findall(r"^  ([a-z][\w-]*)", subcommands, re.M):
        yield from commands(program, *words, word)


def resolve(node: Json, document: Json) -> Json:
    if "$ref" not in node:
        return node
    target = document
    for name in node["$ref"].split("/")[1:]:
        target = target[name]
    return resolve(target, document)


def fields(schema: Json, document: Json, path: str = "") -> Iterator[str]:
    """Lists the fields of a JSON schema as "a.b:type", and their choices as "a.b=choice"."""
    schema = resolve(schema, document)
    if path and schema.get("type") not in (None, "object"):
        types = schema["type"] if isinstance(schema["type"], list) else [schema["type"]]
        yield from (f"{path}:{name}" for name in types)
    yield from (f"{path}={choice}" for choice in schema.get("enum", []))
    for name, child in schema.get("properties", {}).items():
        yield from fields(child, document, f"{path}.{name}".lstrip("."))
    if path and schema.get("type") == "object" and "properties" not in schema:
        yield f"{path}:object"
    for child in (schema.get("items"), *schema.get("allOf", []),
                  *schema.get("anyOf", []), *schema.get("oneOf", [])):
        if child:
            yield from fields(child, document, path)


def configuration() -> Iterator[Entry]:
    """Lists the keys of the schemas that are compiled into the server and its plugins."""
    for file in BUILD / "bin/kvstore-server", *BUILD.glob("lib/kvstore/plugins/*.so"):
        for text in re.findall(rb'\{\s*"(?:\$schema|type)":[^\0]*', file.read_bytes()):
            try:
                schema = json.loads(text)
            except ValueError:
                continue  # a part of another document
            yield from ((f"config {file.stem}", field) for field in fields(schema, schema))


def routes(node: Node) -> Iterator[Entry]:
    """Lists the OpenAPI document, which other tests compare with the handlers."""
    document = json.loads(node.http("GET", "/api/v1/openapi.json")[1])

    def body(subject: str, part: Json) -> Iterator[Entry]:
        part = resolve(part, document)
        yield from ((subject, "header:" + name) for name in part.get("headers", {}))
        for media_type, content in part.get("content", {}).items():
            yield subject, media_type
            yield from ((subject, field) for field in fields(content.get("schema", {}), document))

    for path, operations in document["paths"].items():
        shared = operations.pop("parameters", [])
        for method, operation in operations.items():
            route = f"http {method.upper()} {path}"
            for reference in shared + operation.get("parameters", []):
                parameter = resolve(reference, document)
                name = f"{parameter['in']}.{parameter['name']}"
                yield from ((route, field) for field in fields(parameter["schema"], document, name))
            yield from body(route + " request", operation.get("requestBody", {}))
            for status, response in operation["responses"].items():
                yield route, status
                is_shared = "$ref" in response and not status.startswith("2")
                yield from body("http error" if is_shared else f"{route} {status}", response)


def members(value: Any, path: str = "") -> Iterator[str]:
    """Lists the members of a JSON document as "a.b"."""
    if isinstance(value, dict):
        for name, child in value.items():
            yield from members(child, f"{path}.{name}".lstrip("."))
    elif isinstance(value, list):
        for child in value:
            yield from members(child, path)
    elif value is not None:
        yield path


def samples(node: Node) -> Iterator[Entry]:
    for method, target, request in SAMPLE_REQUESTS:
        status, response = node.http(method, "/api/v1" + target, request)
        assert status < 300, (target, status, response)
        subject = f"sample {method} {target.partition('?')[0]}"
        yield from ((subject, member) for member in members(json.loads(response)))
    client = [BUILD / "bin/kvstore-client", f"--server=127.0.0.1:{node.http_port}",
              f"--timeout={TIMEOUT}s", "--format=json"]
    for command in SAMPLE_COMMANDS:
        output = json.loads(subprocess.check_output([*client, *command.split()]))
        yield from ((f"sample kvstore-client {command}", member) for member in members(output))


def grpc_types(scope: str, types: Iterable[Any], enums: Iterable[Any]) -> Iterator[Entry]:
    for enum in enums:
        yield from ((f"grpc {scope}.{enum.name}", f"{value.name}={value.number}") for value in enum.value)
    for message in types:
        name = f"{scope}.{message.name}"
        for field in message.field:
            kind = field.type_name[1:] or FieldDescriptorProto.Type.Name(field.type)[5:].lower()
            repeated = "[]" if field.label == field.LABEL_REPEATED else ""
            yield f"grpc {name}", f"{field.name}={field.number}:{kind}{repeated}"
        yield from grpc_types(name, message.nested_type, message.enum_type)


def grpc_services(node: Node) -> Iterator[Entry]:
    """Lists what the server's reflection describes."""
    reflection = messages("grpc.reflection.v1")
    method = node.stub("grpc.reflection.v1.ServerReflection").ServerReflectionInfo

    def ask(**request: str) -> Any:
        [response] = method(iter([reflection.ServerReflectionRequest(**request)]), timeout=TIMEOUT)
        return response

    for served in ask(list_services="").list_services_response.service:
        files = ask(file_containing_symbol=served.name).file_descriptor_response
        for data in files.file_descriptor_proto:
            file = FileDescriptorProto.FromString(data)
            yield from grpc_types(file.package, file.message_type, file.enum_type)
            for service in file.service:
                if f"{file.package}.{service.name}" == served.name:
                    for rpc in service.method:
                        takes = "stream:" * rpc.client_streaming + rpc.input_type[1:]
                        gives = "stream:" * rpc.server_streaming + rpc.output_type[1:]
                        yield f"grpc {served.name}", f"{rpc.name}({takes}){gives}"


def metrics(scrape: str) -> Iterator[Entry]:
    """Lists the type and the labels of each metric, with their values and the bucket bounds."""
    family = ""
    for line in scrape.splitlines():
        if line.startswith("# TYPE "):
            family, kind = line.split()[2:]
            yield f"metric {family}", kind
        elif not line.startswith("#"):
            labels = dict(re.findall(r'(\w+)="([^"]*)"', line))
            if "call" in labels:  # several interfaces have calls of the same name
                labels["call"] = f"{labels['interface']}.{labels['call']}"
            for name, value in labels.items():
                yield f"metric {family}", name if name in VARYING_LABELS else f"{name}={value}"


def node_metrics(node: Node) -> Iterator[Entry]:
    """Some metrics appear only after a failed request, or after a tick."""
    node.http("GET", "/api/v1/kv/missing")
    for series in "kvstore_http_errors_total", "kvstore_peer_info", "kvstore_storage_bytes":
        wait_for(series, lambda: node.metric(series))  # noqa: B023
    return metrics(node.http("GET", "/metrics")[1].decode())


class HttpNode(Node):
    """A node that needs only the flags of the first release."""

    def command(self) -> list[Any]:
        return [BUILD / "bin/kvstore-server", "--node-id", self.name, "--data-dir", self.data_dir,
                "--bind-address", self.raft_address, "--http-port", self.http_port, *self.flags]

    def _is_listening(self) -> bool:
        self.check_running()
        return bool(self.http("GET", "/livez"))


def http_cluster() -> Iterator[Entry]:
    with Cluster(0) as cluster:
        flags = ["--set", "log.plugin=storage-leveldb", "--set", "state.plugin=storage-leveldb"]
        first = HttpNode("node1", cluster.dir, [*flags, "--bootstrap"], {}, None)
        second = HttpNode("node2", cluster.dir, [*flags, "--peers", first.raft_address], {}, None)
        for node in first, second:
            cluster.nodes.append(node)
            node.start()
        first.wait_ready()
        first.http("POST", "/api/v1/cluster/nodes",
                   {"node_id": second.name, "address": second.raft_address})
        second.wait_ready()
        wait_for("two voters",
                 lambda: [one["role"] for one in first.status()["members"]] == ["voter"] * 2)
        yield from routes(first)
        yield from samples(first)
        yield from node_metrics(first)


def grpc_cluster() -> Iterator[Entry]:
    """Lists gRPC, and the metrics of gRPC, of TLS, of etcd and of the backup agent."""
    with Cluster(2, pki=Pki(), compatibility="etcd") as cluster:
        node, address = cluster.leader(), f"127.0.0.1:{free_port()}"
        node.kv.Put(key=b"k", value=b"v")
        yield from grpc_services(node)
        wait_for("a round trip", lambda: node.metric("etcd_network_peer_round_trip_time_seconds_count"))
        yield from node_metrics(node)

        def agent_scrape() -> str:
            with urllib.request.urlopen(f"http://{address}/metrics", timeout=TIMEOUT) as response:
                return str(response.read().decode())

        agent = [BUILD / "bin/kvstore-client", "--server", f"https://127.0.0.1:{node.http_port}",
                 "--tls", node.tls, "backup", "run", "--to", cluster.dir / "backups"]
        with Program([*agent, "--metrics", address]):
            wait_for("a base",
                     lambda: re.search(r"^kvstore_backup_base_bytes\S* [1-9]", agent_scrape(), re.M))
            yield from metrics(agent_scrape())


def list_interface() -> set[Entry]:
    entries = {*configuration(), *http_cluster()}
    for program in "kvstore-server", "kvstore-client", "kvstore-etcd", "kvstore-plugin-check":
        if (BUILD / "bin" / program).exists():
            entries.update(commands(program))
    if (BUILD / "lib/kvstore/plugins/api-grpc.so").exists():
        entries.update(grpc_cluster())
    return entries


def to_text(entries: Iterable[Entry]) -> str:
    items = defaultdict(list)
    for subject, item in sorted(entries):
        items[subject].append(item)
    return "".join(f"{subject} | {' '.join(items[subject])}\n" for subject in items)


def from_text(text: str) -> set[Entry]:
    lines = (line.split(" | ") for line in text.splitlines())
    return {(subject, item) for subject, items in lines for item in items.split()}


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--record", metavar="RELEASE",
                        help="write interfaces/RELEASE.txt instead of printing")
    release, listing = parser.parse_args().record, to_text(list_interface())
    if release:
        (FOLDER / "interfaces" / f"{release}.txt").write_text(listing)
    else:
        print(listing, end="")
