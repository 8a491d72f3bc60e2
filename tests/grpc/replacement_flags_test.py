"""Goal: etcd's command line starts kvstore, and no flag is dropped silently.

Method: kvstore-etcd prints its configuration or its refusal, and runs real clusters.
"""
import contextlib
import http.client
import itertools
import re
import shlex
import shutil
import socket
import subprocess
import tempfile
from pathlib import Path

from harness import CLIENT, ROOT, Etcd, equal, fails, free_port, wait_for
from harness.protocol import make_channel, make_stub
from replacement import Member, config, get, members, run, start


def test_every_flag_of_etcd_is_known():
    usage = subprocess.run(["etcd", "--help"], capture_output=True, text=True)
    theirs = set(re.findall(r"^  --(?:experimental-)?([\w-]+)", usage.stdout + usage.stderr, re.M))
    assert len(theirs) > 50
    equal(theirs - set(re.findall(r"^  --([\w-]+)", run("--help")[0], re.M)), set())
    assert run("-version")[0].startswith("etcd Version: 3.7.")


def test_defaults_and_translations():
    default = config()
    equal([default[key] for key in ("node_id", "data_dir", "bind_address", "bootstrap")],
          ["default", "default.etcd", "localhost:2380", True])
    equal([api["listen"] for api in default["apis"]], ["localhost:2379"])
    equal((default["limits"]["quota_bytes"], default["history"]["keep"]), (2 << 30, "until_compacted"))
    for arguments, section, key, value in [
            ("-heartbeat-interval 50", "raft", "heartbeat_ms", 50),
            ("--election-timeout=900 --election-timeout=800", "raft", "election_timeout_ms", 800),
            ("--auto-compaction-retention 8", "history", "keep_ms", 8 * 3600_000),
            ("--auto-compaction-retention 1h30m0s", "history", "keep_ms", 5400_000),
            ("--auto-compaction-mode revision --auto-compaction-retention 8", "history",
             "keep_revisions", 8),
            ("--quota-backend-bytes -1", "limits", "quota_bytes", 0),
            ("--max-txn-ops 500", "limits", "txn_operations_max", 500),
            ("--max-txn-ops 500 --set limits.txn_operations_max=7", "limits", "txn_operations_max", 7),
            ("--auth-token-ttl 60", "auth", "session_ms", 60_000),
            ("--auth-token jwt,priv-key=k,ttl=10m", "auth", "session_ms", 600_000)]:
        equal((arguments, config(*arguments.split())[section][key]), (arguments, value))
    equal(config("--name=same", ETCD_NAME="same")["node_id"], "same")
    assert "contradicts" in run("--check-config", "--trusted-ca-file=", code=2, ETCD_TRUSTED_CA_FILE="ca")[1]
    equal(config(ETCD_DATA_DIR="/etcd", KVSTORE_DATA_DIR="/image")["data_dir"], "/etcd")
    equal([api["plugin"] for api in config("--http-address", "127.0.0.1:1")["apis"]],
          ["api-http", "api-grpc"])


def test_warnings_and_refusals_name_the_flag():
    warnings = run("--check-config", "--snapshot-count=5", "--enable-v2=false", "--cert-file=x",
                   ETCD_MAX_WALS="3", ETCD_NAEM="x", ETCD_SERVICE_HOST="10.0.0.1")[1]
    equal(sorted(re.findall(r"(\S+) (?:is unknown and )?has no effect", warnings.replace('"', " "))),
          ["--cert-file", "--snapshot-count", "ETCD_MAX_WALS", "ETCD_NAEM"])
    for argument in ["--enable-v2", "--force-new-cluster", "--discovery-srv=example.com", "--naem=x",
                     "--tls-max-version=TLS1.2", "--auth-token=jwt,pub-key=k", "--name",
                     "--name=" + "n" * 129,
                     "--auto-tls=maybe", "--quota-backend-bytes=8GB", "--initial-cluster-state=old",
                     "--initial-cluster-state=existing", "--initial-cluster=other=http://a:1",
                     "--listen-client-urls=127.0.0.1:1", "--listen-peer-urls=unix://a:1",
                     "--listen-client-urls=http://a:1,https://a:1", "--config-file=/missing",
                     "--initial-advertise-peer-urls=https://localhost:2380"]:
        message = run("--check-config", argument, code=2)[1]
        assert message.startswith("kvstore-etcd: ") and argument.split("=")[0] in message, message
    assert "--cert-file" in run("--listen-client-urls=https://localhost:1", code=2)[1]
    assert "ETCD_PROXY" in run("--check-config", code=2, ETCD_PROXY="on")[1]


def test_a_yaml_file_replaces_the_flags():
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / "etcd.yml"
        file.write_text("name: 007\nwal-dir:\nlisten-client-urls: https://127.0.0.1:1\n"
                        "watch-progress-notify-interval: 2000000000\nlog-outputs: [stderr]\n"
                        "client-transport-security:\n  cert-file: c\n  key-file: k\n"
                        "  trusted-CA-file: ca\n  client-cert-auth: yes\n  allowed-cn: [a, b]\n"
                        "  ca-file: ''\n  skip-client-san-verification: false\n"
                        "discovery-config: {token: ''}\n")
        found = config("--name=ignored", f"--config-file={file}")
        equal((found["node_id"], found["apis"][0]["options"]["progress_notify_ms"]), ("007", 2000))
        equal([found["tls"][key] for key in ("api_cert_file", "certificate_users", "client_names")],
              ["c", True, ["CN=a", "CN=b"]])
        for text, problem in [("name: [", "invalid YAML"), ("ETCD_NAME=a", "must have lines"),
                              ("name: {a: b}", "line 1"), ("discovery-config: {token: a}", "not supported"),
                              ("data-dir: {{ dir }}", "line 1"),
                              ("client-transport-security: {allowed-cn: {a, b}}", "line 1"),
                              ("client-transport-security: {allowed-cn: ['']}", "empty"),
                              ("client-transport-security: {data-dir: a}", "unknown"),
                              ("client-transport-security: {trusted-ca: a}", "unknown")]:
            file.write_text(text)
            assert problem in run("--check-config", f"--config-file={file}", code=2)[1]


def test_a_learner_joins_with_the_printed_variables():
    with members() as nodes:
        first = nodes[0]
        start(first)
        first.kv.Put(key=b"k", value=b"v")
        nodes.append(new := Member("new", first.data_dir.parent, "http"))
        output = first.etcdctl("member", "add", "new", "--learner", "--peer-urls", new.peer_url)
        new.variables = [word for word in shlex.split(output) if word.startswith("ETCD_")]
        del new.flags["name"]
        start(new)
        equal(new.kv.Range(key=b"k").kvs[0].value, b"v")
        status, text = get(new.grpc_port, "/readyz")
        assert status == 503 and "[-]non_learner failed" in text, text
        equal(get(new.grpc_port, "/readyz?exclude=non_learner"), (200, "ok\n"))
        member = new.maintenance.Status().header.member_id
        wait_for("the promotion", lambda: first.cluster.MemberPromote(ID=member))
        wait_for("readiness", lambda: get(new.grpc_port, "/readyz")[0] == 200)
        # Its flags still describe a new cluster of one.
        first.kill()
        start(first)
        equal(sorted(member.name for member in first.cluster.MemberList().members), ["m0", "new"])


def test_a_change_of_members_needs_a_stable_quorum():
    with members(3) as nodes:
        start(*nodes)
        ids = [node.maintenance.Status().header.member_id for node in nodes]
        nodes[2].stop()
        with fails("UNAVAILABLE", "etcdserver: unhealthy cluster"):
            nodes[0].cluster.MemberRemove(ID=ids[1])
        nodes[0].cluster.MemberRemove(ID=ids[2])
        wait_for("an addition", lambda: nodes[0].cluster.MemberAdd(
            peerURLs=[f"http://127.0.0.1:{free_port()}"]))


def test_a_directory_of_etcd_is_refused_and_migrated():
    def files(folder):
        return {path: (path.stat().st_mode, path.is_file() and path.read_bytes())
                for path in [folder, *folder.rglob("*")]}
    with Etcd() as etcd, members(3) as nodes:
        revision = etcd.kv.Put(key=b"k", value=b"v").header.revision
        etcd.stop()
        behind = shutil.copytree(etcd.data_dir, nodes[0].data_dir.with_name("behind"))
        etcd.start()
        wait_for("etcd", lambda: etcd.auth.RoleAdd(name="late"))  # at the same revision
        etcd.stop()
        etcd.data_dir.chmod(0o755)
        before = files(etcd.data_dir)
        message = run(*nodes[0].command()[2:], f"--data-dir={etcd.data_dir}", code=1)[1]
        assert "kvstore-client snapshot restore" in message, message
        equal(files(etcd.data_dir), before)
        for node, source in zip(nodes, [behind, etcd.data_dir, etcd.data_dir], strict=True):
            subprocess.run([CLIENT, "snapshot", "restore", source,
                            "--data-dir", node.data_dir], check=True)
        start(*nodes)
        for node in nodes:
            found = wait_for("the key", lambda node=node: node.kv.Range(key=b"k"))
            equal(found.kvs[0].mod_revision, revision)
            equal(list(node.auth.RoleList().roles), ["late"])
        nodes[0].stop()
        run(*nodes[0].command()[2:], f"--salvage={behind}/salvaged")
        run(*nodes[0].command()[2:], f"--salvage={behind}/one", "--salvage-keyspace", "default", "--salvage-damaged")
        (nodes[0].data_dir / "member").unlink()
        shutil.move(behind / "member", nodes[0].data_dir)
        assert "both etcd and kvstore" in run(*nodes[0].command()[2:], code=1)[1]


def test_a_wildcard_serves_each_family_and_host_name():
    hosts = ["127.0.0.1"]
    with contextlib.suppress(OSError), socket.create_server(("::1", 0), family=socket.AF_INET6):
        hosts.append("::1")
    with members(3) as nodes:
        for node, wildcard in zip(nodes, ["0.0.0.0", "[::]"], strict=False):
            for flag in ("listen-client-urls", "listen-peer-urls"):
                node.flags[flag] = node.flags[flag].replace("127.0.0.1", wildcard)
        start(*nodes)
        for node, host in [*itertools.product(nodes[:2], hosts), (nodes[2], hosts[0])]:
            for origin, status in [({}, 200), ({"Origin": "http://etcd.test"}, 403)]:
                with contextlib.closing(http.client.HTTPConnection(host, node.grpc_port)) as connection:
                    connection.request("GET", "/version", headers={"Host": "etcd.test"} | origin)
                    equal(connection.getresponse().status, status)


def test_a_wildcard_serves_ipv4_despite_bindv6only():
    script = 'ip link set lo up; echo 1 > /proc/sys/net/ipv6/bindv6only; exec "$@"'
    subprocess.run(["unshare", "--map-root-user", "--net", "sh", "-c", script, "sh", ROOT / "tests/run", "grpc",
                    "replacement-flags-a-wildcard-serves-each-family-and-host-name"], check=True)


def test_a_repeated_peer_url_counts_once():
    equal(config("--listen-peer-urls=http://10.0.0.1:1,http://10.0.0.1:1")["bind_address"], "10.0.0.1:1")


def test_the_host_whitelist_spares_the_metrics():
    apis = config("--host-whitelist=a.test", "--listen-metrics-urls=http://localhost:1")["apis"]
    equal([api["options"].get("allowed_hosts", []) for api in apis], [["a.test"], []])


def test_unix_sockets_and_several_addresses():
    with members() as (node,):
        path, port = node.data_dir.parent / "client.sock", free_port()
        node.flags["listen-client-urls"] += f",unix://{path},http://127.0.0.1:{port}"
        with socket.create_server(("127.0.0.1", port)):
            assert "already in use" in run(*node.command()[2:], code=1)[1]
        assert not (node.data_dir / "state").exists()
        path.write_text("not a socket")
        run(*node.command()[2:], code=1)
        equal(path.read_text(), "not a socket")
        path.unlink()
        start(node)
        node.kill()  # leaves the file behind
        start(node)
        other = Member("other", node.data_dir.parent, "http")
        other.flags["listen-client-urls"] = f"unix://{path}"
        assert "already in use" in run(*other.command()[2:], code=1)[1]
        for revision, address in enumerate([f"unix://{path}", f"127.0.0.1:{port}"], 2):
            stub = make_stub(make_channel(address), "etcdserverpb.KV", 30, [])
            equal(stub.Put(key=b"k").header.revision, revision)
        node.stop()
        assert not path.exists()


def test_every_flag_of_a_salvage_is_offered():
    server = subprocess.check_output([CLIENT.with_name("kvstore-server"), "--help"], text=True)
    equal(*(set(re.findall(r"--salvage[-a-z]*", text)) for text in (run("--help")[0], server)))
