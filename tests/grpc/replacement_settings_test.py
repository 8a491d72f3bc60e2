"""Goal: a setting that etcd 3.7 accepts starts kvstore-etcd, and has the same meaning.

Method: kvstore-etcd prints its configuration and its warnings.  Real clusters check the addresses
and names of members.
"""
import contextlib
import tempfile

from harness import equal
from replacement import config, members, run, start

PROGRESS = "--watch-progress-notify-interval"
RETENTION = "--auto-compaction-retention"
REVISIONS = f"--auto-compaction-mode=revision {RETENTION}"


def messages(*arguments, code=0, **variables):
    return run("--check-config", *arguments, code=code, **variables)[1]


@contextlib.contextmanager
def yaml(text, encoding="utf-8"):
    """Yields the flag that reads `text` as the configuration file."""
    with tempfile.NamedTemporaryFile() as file:
        file.write(text.encode(encoding))
        file.flush()
        yield f"--config-file={file.name}"


def test_values_have_the_syntax_of_go():
    ops, quota = "--max-txn-ops", "--quota-backend-bytes"
    for flags, plain in [
            (f"--log-level=INFO {ops}=1_000 {quota}=+5 {PROGRESS}=+.5s {RETENTION}=+010",
             f"--log-level=info {ops}=1000 {quota}=5 {PROGRESS}=500ms {RETENTION}=10h"),
            (f"--log-level=Warning {ops}=0X_ff {quota}=-0x1 {PROGRESS}=1.s1m {RETENTION}=1d",
             f"--log-level=warn {ops}=255 {quota}=-1 {PROGRESS}=61s {RETENTION}=24"),
            (f"--log-level=dpanic {ops}=0b11 {quota}=0o17 {PROGRESS}=-1s {REVISIONS}=+010",
             f"--log-level=error {ops}=3 {quota}=15 {REVISIONS}=10"),
            (f"{ops}=0100 {quota}=0900 {PROGRESS}=100000us1000µs1000000ns {REVISIONS}=1ms",
             f"{ops}=64 {quota}=900 {PROGRESS}=102ms {REVISIONS}=1000000"),
            ("--log-outputs=file:///a.log --cors=HTTP://a:1 --auth-token=jwt,priv-key=k,ttl=",
             "--log-outputs=/a.log --cors=http://a:1")]:
        equal((flags, config(*flags.split())), (flags, config(*plain.split())))
    for argument in ["--max-txn-ops=1.000", "--max-txn-ops=-1", "--max-txn-ops=0x", f"{PROGRESS}=.s",
                     f"--max-txn-ops={2**64}", f"{RETENTION}=-1h", f"{RETENTION}=1M", "--log-level=loud"]:
        assert argument.split("=")[0] in messages(argument, code=2)


def test_a_value_out_of_range_is_fitted():
    for arguments, section, key, value in [
            ("--heartbeat-interval=1", "raft", "heartbeat_ms", 10),
            ("--heartbeat-interval=1 --election-timeout=5", "raft", "election_timeout_ms", 50),
            (f"--snapshot-catchup-entries={2**64 - 1}", "raft", "trailing_entries", 10**8),
            (f"--quota-backend-bytes={2**63 - 1}", "limits", "quota_bytes", 2**50),
            ("--auth-token=jwt,priv-key=k,ttl=1ms", "auth", "session_ms", 1000),
            (f"{RETENTION}=2000000", "history", "keep", "until_compacted"),
            (f"{REVISIONS}=5m", "history", "keep", "until_compacted")]:
        words = arguments.split()
        equal((arguments, config(*words)[section][key]), (arguments, value))
        assert words[-1].split("=")[0] + " is out of" in messages(*words)
    for seconds, years in (31536000, 1), (2**61, 10):
        equal(config(f"--auth-token-ttl={seconds}")["auth"]["session_ms"], years * 31536000_000)
    equal(config(f"{RETENTION}=87600")["history"]["keep_ms"], 87600 * 3600_000)
    equal(config("--host-whitelist=::1,a.test:1"), config("--host-whitelist=localhost"))


def test_a_file_is_read_as_in_etcd():
    https = "listen-client-urls: https://localhost:1\n"
    tls = "--listen-client-urls=https://localhost:1 --cert-file=c --key-file=k"
    for text, flags in [
            ("quota-backend-bytes: 8.589934592e+09", "--quota-backend-bytes=8589934592"),
            ("quota-backend-bytes: -1.0\nname: 1e3", "--quota-backend-bytes=-1 --name=1e3"),
            ("max-txn-ops: +1_000.", "--max-txn-ops=1000"), ("max-txn-ops: 0100", "--max-txn-ops=64"),
            ("max-txn-ops: '0100'", "--max-txn-ops=100"), (f"{PROGRESS[2:]}: 2e9", f"{PROGRESS}=2s"),
            (f"{PROGRESS[2:]}: 2_000_000_000\nexperimental{PROGRESS[1:]}: 1s", f"{PROGRESS}=2s"),
            ("name: a\nname: b\nName: c", "--name=b"), ("---\nname: a\n...\n---\nname: b", "--name=a"),
            ("x: &x {name: a, data-dir: d}\n<<: *x\nname: b", "--name=b --data-dir=d"),
            ("name: c\n<<: [{name: a}, {name: b}]", "--name=a"),
            ("proxy: false\ndiscovery-config: {dial-timeout: 2000000000}", ""),
            (https + "key-file: x\nclient-transport-security: {cert-file: c, key-file: k}", tls),
            (https + "peer-transport-security: &p {cert-file: c, key-file: k, trusted-ca-file: ca}\n"
             "client-transport-security: {<<: *p, trusted-ca-file: ''}", tls)]:
        with yaml(text) as file:
            equal((text, config(file)), (text, config(*flags.split())))
    for text, problem, code in [("name: a\nname: b", "twice", 0), ("max-txn-ops: 1.5", "whole", 2),
                                ("<<: a", "merge", 2), ("&a {<<: [*a, *a]}", "merge", 2),
                                ("discovery-config: {<<: {Token: a}}", "not supported", 2)]:
        with yaml(text) as file:
            assert problem in messages(file, code=code)


def test_a_file_may_come_from_any_editor():
    for end, encoding in [("\r\n", "utf-8-sig"), ("\r\n", "utf-16"), ("\r", "utf-8")]:
        with yaml(end.join(["# etcd", "name: a", "data-dir: d", ""]), encoding) as file:
            equal(config(file), config("--name=a", "--data-dir=d"))


def test_what_etcd_ignores_does_not_stop_the_start():
    equal(config("-v", "--peer-election-timeout=5", "--"), config())
    assert "ETCD_ENABLE_V2 has no effect" in messages(ETCD_ENABLE_V2="true")
    with yaml("name: a\nenable-v2: true") as file:
        equal(config(file, "--name=b", ETCD_NAME="c", ETCD_AUTO_TLS="no", ETCD_CONFIG_FILE="/missing"),
              config("--name=a"))
    messages("--peer-cert-file=c", "--peer-client-cert-file=c")
    messages("--peer-cert-file=c", "--peer-client-cert-file=other", code=2)


def test_urls_have_the_syntax_of_go():
    for text, address in [("HTTP://u:p@127.0.0.1:1?a#b", "127.0.0.1:1"), ("unix:/a", "unix:///a"),
                          ("http://[fe80::1%25lo]:1", "[fe80::1%lo]:1")]:
        equal(config(f"--listen-client-urls={text}")["apis"][0]["listen"], address)


def test_a_member_listens_at_the_peer_url_that_all_choose():
    def flags(listen, advertise, step=1):
        return ["--peer-auto-tls"] + [
            f"--{flag}-peer-urls=" + ",".join(url if "//" in url else f"http://{url}"
                                              for url in urls.split()[::step])
            for flag, urls in [("listen", listen), ("initial-advertise", advertise)]]
    v4, v6, other = "10.0.0.1:1", "[fd00::1]:1", "10.0.0.2:1"
    for listen, advertise, bound, advertised in [
            (f"{v4} {v6}", f"{v4} {v6}", v4, v4), (f"{v4} {v6}", v6, v6, v6),
            (f"{v4} {other}", other, other, other), (f"{v6} 127.0.0.1:1 unix://a", "", v6, v6),
            (f"{v4} https://{v6}", f"{v4} https://{v6}", v6, v6),
            (f"{v4} {v6}", "[fd00::2]:2", v6, "[fd00::2]:2"),  # behind NAT
            (f"{v4} 127.0.0.1:1", "localhost:1", "127.0.0.1:1", "localhost:1"),
            ("[::1]:1", "[::1]:1 127.0.0.1:1", "127.0.0.1:1", "127.0.0.1:1")]:
        for step in (1, -1):
            found = config(*flags(listen, advertise, step))
            equal((listen, found["bind_address"], found["advertise_address"]), (listen, bound, advertised))
    equal(config("--listen-peer-urls=http://localhost:2,https://127.0.0.1:1")["bind_address"], "localhost:2")
    assert f"has no URL for {v4}" in messages(*flags(v6, f"{v4} {v6}"), code=2)
    assert f"has no URL for {v4}" in messages(*flags(other, f"{v4} {other}"))


def test_members_with_two_peer_urls_form_a_cluster():
    with members(2, {"strict-reconfig-check": "false"}) as nodes:
        urls = {node.name: [node.peer_url, node.peer_url.replace("127.0.0.1", "[::1]")] for node in nodes}
        for node, step in zip(nodes, (1, -1), strict=True):
            node.flags["listen-peer-urls"] = ",".join(urls[node.name][::-step])
            node.flags["initial-cluster"] = ",".join(
                f"{name}={url}" for name in urls for url in urls[name][::step])
        start(*nodes)
        equal({member.peerURLs[0] for member in nodes[0].cluster.MemberList().members},
              {node.peer_url for node in nodes})
        added = nodes[0].cluster.MemberAdd(peerURLs=["http://[::1]:1", "http://127.0.0.1:1"])
        equal(list(added.member.peerURLs), ["http://127.0.0.1:1"])


def test_a_member_keeps_its_stored_name():
    with members(2) as nodes:
        start(*nodes)
        node = nodes[1]
        node.kv.Put(key=b"k", value=b"v")
        node.stop()
        assert "belongs to node 'm1'" in run(*node.command()[2:], "--name=m0", code=1)[1]
        node.flags |= {"name": "new", "listen-peer-urls": "http://0.0.0.0:1"}
        for flags in ([], ["--initial-cluster=gone", f"--initial-advertise-peer-urls={node.peer_url}"]):
            equal(config(*node.command()[2:], *flags)["advertise_address"], node.raft_address)
        node.flags |= {"listen-peer-urls": node.peer_url,
                       "initial-cluster": node.flags["initial-cluster"].replace("m1=", "new=")}
        start(node)
        assert "keeps the name" in node.log()
        equal(node.kv.Range(key=b"k").kvs[0].value, b"v")
        equal(sorted(member.name for member in node.cluster.MemberList().members), ["m0", "m1"])


def test_a_name_may_have_any_characters():
    found = config("--name=a@b", "--initial-cluster=a@b=http://localhost:1,_c= http://localhost:2")
    equal([found[key] for key in ("node_id", "data_dir", "initial_members")],
          ["a_40b", "a@b.etcd", ["a_40b=localhost:1", "x_c=localhost:2"]])
    equal(config("--name=a", "--initial-cluster=default=http://localhost:2380"), config("--name=a"))
