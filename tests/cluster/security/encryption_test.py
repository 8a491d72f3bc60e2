"""Goal: an encrypted node writes no value to disk, detects changed data, and never loses its keys.

Method: real servers with each storage engine.  The program `tamper` changes stored data, and strace
kills a server between two system calls.  Searches for a planted value also run without encryption,
where they must find it.
"""
import contextlib
import itertools
import json
import os
import shutil
import signal
import struct
import subprocess

import grpc
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from at_rest import PLUGINS, Key, containing, files, refusal, run
from harness import BUILD, CLIENT, MIB, Cluster, equal, spawn, wait_for

ENGINES = [("log-file", "storage-leveldb"), ("storage-leveldb", "storage-sqlite"),
           ("storage-sqlite", "storage-leveldb")]  # log and state
PLANTED = os.urandom(16).hex().encode()
FAST = {"raft.heartbeat_ms": 20, "raft.election_timeout_ms": 50}  # for a single node


def single(key, log="log-file", state="storage-leveldb"):
    return Cluster(settings=FAST | {"encryption.key": key.source if key else "",
                                    "log.plugin": log, "state.plugin": state})


def use_keys(node, key, old_key=None):
    node.settings |= {"encryption.key": key.source if key else "",
                      "encryption.old_key": old_key.source if old_key else ""}


def get(node, key):
    return [pair.value for pair in node.kv.Range(key=key).kvs]


def tamper(node, role, how):
    plugin = PLUGINS / (node.settings[f"{role}.plugin"] + ".so")
    done = run(BUILD / "bin/tamper", role, node.data_dir / role, how,
               env=os.environ | {"KVS_WRAPPED": str(plugin)})
    assert done.returncode == 0, done
    return done.stdout


def plant(node):
    """Writes PLANTED in every way that stores a value, or something that is made from one."""
    lease = node.lease.LeaseGrant(TTL=600).ID
    for key in (b"a", b"a", b"deleted", b"b"):
        node.kv.Put(key=key, value=PLANTED, lease=lease)
    node.kv.DeleteRange(key=b"deleted")
    for path, body in (("large", os.urandom(2 * MIB) + PLANTED), ("ttl?ttl=1h", PLANTED)):
        status, answer = node.http("PUT", f"/api/v1/kv/{path}", body, {
            "Content-Type": "application/octet-stream", "Idempotency-Key": os.urandom(8).hex()})
        assert status < 300, answer
    text = PLANTED.decode()
    status, answer = node.http("POST", "/api/v1/txn", {
        "compares": [{"key": "a", "target": "value", "text": text}],
        "then": [{"op": "get", "key": "a"}, {"op": "put", "key": "txn", "text": text}]},
        {"Idempotency-Key": "stored-result"})
    equal((status, json.loads(answer).get("succeeded")), (200, True))


def check_planted(node):
    equal(get(node, b"a"), [PLANTED])
    raw = {"Accept": "application/octet-stream"}
    assert node.http("GET", "/api/v1/kv/large", headers=raw)[1].endswith(PLANTED)
    keys = node.kv.Range(key=b"\0", range_end=b"\0", keys_only=True).kvs
    equal([pair.key for pair in keys], [b"a", b"b", b"large", b"ttl", b"txn"])


def test_no_file_contains_a_value():
    for log, state in ENGINES:
        for key in (Key(), None):
            with single(key, log, state) as cluster:
                node = cluster[0]
                plant(node)
                node.kill()  # keeps the write-ahead files
                equal(bool(containing(cluster.dir, PLANTED)), not key)
                node.restart()
                check_planted(node)
                node.stop()
                for folder in (cluster.dir, node.data_dir / "log", node.data_dir / "state"):
                    equal((folder, bool(containing(folder, PLANTED))), (folder, not key))


@contextlib.contextmanager
def tampered(node, role, how):
    """Changes the data of a stopped node, and restores the directory afterwards."""
    saved = node.data_dir.with_name("saved")
    shutil.copytree(node.data_dir, saved, ignore=shutil.ignore_patterns("ballast"))
    tamper(node, role, how)
    yield
    shutil.rmtree(node.data_dir)
    saved.rename(node.data_dir)


def test_changed_data_is_never_served():
    for log, state in ENGINES:
        with single(Key(), log, state) as cluster:
            node = cluster[0]
            node.kv.Put(key=b"a", value=b"1")
            node.kv.Put(key=b"b", value=b"2")
            node.stop()
            for how in ("flip", "swap"):
                with tampered(node, "log", how):
                    node.restart()  # the state has these entries
                    assert "encrypted log entry" in node.log()
                    equal(get(node, b"a"), [b"1"])
                    node.stop()
                with tampered(node, "state", how):
                    node.restart()
                    with contextlib.suppress(grpc.RpcError):
                        raise AssertionError(f"read {get(node, b'a')}")
                    wait_for("the report", lambda at=node: "fails authentication" in (at.data_dir / "SUSPECT").read_text())
                    node.stop()
            tamper(node, "log", "none")
            tamper(node, "state", "none")
            node.restart()
            equal(get(node, b"a"), [b"1"])


def test_a_refused_start_changes_nothing():
    def refused(node, text):
        before = files(node.data_dir)
        assert text in (output := refusal(node)), output
        assert files(node.data_dir) == before

    for log, state in ENGINES:
        with single(key := Key(), log, state) as cluster:
            node = cluster[0]
            node.kv.Put(key=b"a", value=b"1")
            node.kill()
            use_keys(node, Key())
            refused(node, "encryption.key is not the master key of")
            use_keys(node, key)
            node.restart()
            equal(get(node, b"a"), [b"1"])
    with single(key) as cluster:
        node, keyring = cluster[0], cluster[0].data_dir / "keyring"
        node.stop()
        use_keys(node, Key(), Key())
        refused(node, "neither encryption.key nor encryption.old_key")
        use_keys(node, None)
        refused(node, "is encrypted: set encryption.key")
        use_keys(node, None, key)
        assert "is set without encryption.key" in refusal(node, status=2)
        use_keys(node, key)
        keyring.with_suffix(".spare").unlink()
        keyring.write_bytes(keyring.read_bytes()[:-1])
        refused(node, "keyring is damaged")
        keyring.unlink()
        refused(node, "keyring is missing")
    with single(None) as cluster:
        cluster[0].stop()
        use_keys(cluster[0], key)
        refused(cluster[0], "is not encrypted: remove encryption.key")


def decrypt(key, message, context):
    """Follows core/seal/README.md."""
    salt, counter = message[:12], message[12:16]
    block = Cipher(algorithms.AES(key), modes.ECB()).encryptor().update
    derived = b"".join(block(struct.pack("<I", i) + salt)[:8] for i in range(2, 6))
    return AESGCM(derived).decrypt(counter + bytes(8), message[16:], context)


def test_copies_of_a_directory_share_no_nonce():
    with single(key := Key()) as cluster:
        node, stored = cluster[0], []
        node.stop()
        keyring = (node.data_dir / "keyring").read_bytes()
        data_key = decrypt(key.bytes, keyring[12:-4], b"kvstore keyring")
        for _ in range(2):
            with tampered(node, "log", "none"):
                node.restart()
                node.kv.Put(key=b"a", value=PLANTED)
                node.kv.Put(key=b"b", value=PLANTED)
                node.stop()
                stored += [tamper(node, "state", "none"), tamper(node, "log", "none")]
                equal((node.data_dir / "keyring").read_bytes(), keyring)
        equal({value[:3] for value in stored}, {b"\1\0\0"})
        equal(len({value[3:15] for value in stored}), 4)
        assert decrypt(data_key, stored[0][3:], b"S\0a").endswith(PLANTED)


def use_key_files(node, key):
    """Lets the test change the keys of a running node.  Returns a function that does so."""
    current, old = Key(), Key()
    shutil.copy(key.path, current.path)
    use_keys(node, current, old)

    def rotate():
        shutil.copy(current.path, old.path)
        shutil.copy((new := Key()).path, current.path)
        return new
    return rotate


def test_the_master_key_changes_at_restart_and_reload():
    with single(first := Key()) as cluster:
        node = cluster[0]
        node.kv.Put(key=b"first", value=b"1")
        rotate = use_key_files(node, first)
        second = rotate()
        node.restart()
        node.kv.Put(key=b"b", value=b"2")
        third = rotate()
        node.reload()
        node.kv.Put(key=b"a", value=b"3")
        equal(node.log().count("changed the master key"), 2)
        rotate()
        rotate()
        node.reload()
        assert "SIGHUP: cannot apply encryption: neither" in node.log()
        equal(get(node, b"first"), [b"1"])
        node.stop()
        equal(tamper(node, "state", "none")[:3], b"\1\2\0")  # the third data key
        for key in (first, second):
            use_keys(node, key)
            assert "is not the master key" in refusal(node)
        use_keys(node, third)
        node.restart()
        equal([get(node, key) for key in (b"first", b"b", b"a")], [[b"1"], [b"2"], [b"3"]])


def kill_in_keyring_change(node, step, reload=None):
    """Starts the node, and kills it before a system call on keyring.tmp or after the rename."""
    keyring, command = node.data_dir / "keyring", node.command()
    content = lambda: keyring.exists() and keyring.read_bytes()
    before = content()
    fault = "/^rename:delay_exit=100ms" if step == "done" else f"{step}:signal=KILL"
    node.command = lambda: ["strace", "-D", "-o/dev/null", f"-P{keyring}.tmp", f"-einject={fault}",
                            *command]
    if reload:
        node.restart()
        reload()
        node.process.send_signal(signal.SIGHUP)
    else:
        node.process = spawn(node.command(), stderr=subprocess.DEVNULL)
    del node.command
    if step == "done":
        wait_for("the new keyring", lambda: content() != before)
        node.process.kill()
    equal(node.wait_exit(), -signal.SIGKILL)
    equal(content() != before, step == "done")


def test_kill_at_each_step_of_a_keyring_change():
    steps = ["openat", "write", "fsync", "/^rename", "done"]
    with single(key := Key()) as cluster:
        node = cluster[0]
        node.stop()
        for step in steps:  # of the first start
            shutil.rmtree(node.data_dir)
            kill_in_keyring_change(node, step)
            node.restart()
            node.stop()
        rotate, written = use_key_files(node, key), []
        for step, at_start in itertools.product(steps, (True, False)):
            if at_start:
                rotate()
            kill_in_keyring_change(node, step, None if at_start else rotate)
            node.restart()
            written.append(b"%d" % len(written))
            node.kv.Put(key=written[-1], value=PLANTED)
            equal([get(node, key) for key in written], [[PLANTED]] * len(written))
            node.stop()


def test_turned_on_and_off_node_by_node():
    def rebuild(node, key):
        node.stop()
        wait_for("the removal", lambda: cluster.leader().http(
            "DELETE", f"/api/v1/cluster/nodes/{node.name}")[0] in (200, 204, 404))
        shutil.rmtree(node.data_dir)
        for other in cluster.running():  # the new node then needs a snapshot
            equal(other.http("POST", "/api/v1/admin/snapshot")[0], 200)
        node.flags = ["--peers", ",".join(other.raft_address for other in cluster.running())]
        use_keys(node, key)
        peers = cluster.running()
        node.start()
        wait_for("the addition", lambda: peers[0].http("POST", "/api/v1/cluster/nodes", {
            "node_id": node.name, "address": node.raft_address})[0] < 300)
        cluster._wait_for_voter(node)
        assert node.status()["first_index"] > 1
        check_planted(node)
        equal(bool(containing(node.data_dir, PLANTED)), not key)
        hashes = json.loads(node.http("GET", "/api/v1/admin/hash")[1])
        assert hashes["agree"] and len([one["hash"] for one in hashes["members"]]) == 3, hashes

    with Cluster(3, settings={"raft.trailing_entries": 0, "raft.trailing_bytes": 0}) as cluster:
        plant(cluster.leader())
        cluster[1].settings["state.plugin"] = "storage-sqlite"
        for node in cluster.nodes:
            rebuild(node, Key())
        plain = cluster.followers()[0]
        plain.settings["encryption.allow_plaintext"] = True
        rebuild(plain, None)


def client(*arguments, error=None):
    done = run(CLIENT, *arguments)
    assert (done.returncode != 0) == bool(error) and (error or "") in done.stderr.decode(), done
    return done.stdout


def test_snapshots():
    backup, other = Key(), Key()
    with single(None) as cluster:
        node, file, bad = cluster[0], cluster.dir / "sealed", cluster.dir / "bad"
        plant(node)
        save = ["--server", f"127.0.0.1:{node.http_port}", "--timeout=30s", "snapshot", "save"]
        plain = client(*save, "-")
        client(*save, file, "--key-file", backup.path)
        sealed = file.read_bytes()
        assert PLANTED in plain and PLANTED not in sealed
        node.stop()
        assert b"revision" in client("snapshot", "status", file, "--key-file", backup.path)
        client("snapshot", "status", file, error="is encrypted: name its key with --key-file")
        client("snapshot", "status", file, "--key-file", other.path, error="with another key")
        first, second, third = (60 + i * (4 + 65536 + 32) for i in range(3))
        swapped = sealed[:first] + sealed[second:third] + sealed[first:second] + sealed[third:]
        damages = [(sealed[:third], "truncated after 2 frames"), (swapped, "frame 0 is damaged"),
                   (plain, "is not encrypted")]
        restore = ["snapshot", "restore", "--data-dir", node.data_dir, "--key-file", backup.path]
        shutil.rmtree(node.data_dir)
        for content, error in damages:
            bad.write_bytes(content)
            client(*restore, bad, error=error)
            assert not node.data_dir.exists()

        node.flags = ["--bootstrap"]
        for key in (Key(), None):
            client(*restore, file, *([] if key else ["--allow-plaintext"]))
            equal(containing(node.data_dir, PLANTED), [])
            use_keys(node, key)
            for source, error in (("", "with encryption.restore_key"),
                                  (other.source, "another key")):
                node.settings["encryption.restore_key"] = source
                assert error in refusal(node)
            node.settings["encryption.restore_key"] = backup.source
            for content, error in damages:
                (node.data_dir / "restore.snapshot").write_bytes(content)
                assert error in refusal(node)
            (node.data_dir / "restore.snapshot").write_bytes(sealed)
            node.restart()
            check_planted(node)
            node.stop()
            equal(bool(containing(node.data_dir, PLANTED)), not key)
            shutil.rmtree(node.data_dir)
