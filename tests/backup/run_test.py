"""Goal: `backup run` stores every change exactly, and takes bases when they are needed.

Method: writes to real servers, stops the agent, and decodes the files independently.  Where it is
possible, the expected changes are those that a watch of the cluster reports.
"""
import json
import random
import re
import socket
import subprocess
import urllib.request

from agent import CALM, CLIENT, Agent, call, catalogs, client, new_key, put
from checks import check_complete, recorded, status
from cluster.security.guarded import guarded, may
from harness import MIB, ROOT, TIMEOUT, Cluster, equal, free_port, spawn, wait_for
from harness.pki import Pki


def test_contents():
    with Cluster(settings=CALM) as cluster, Agent(cluster, cluster.dir / "to") as agent:
        node, large = cluster[0], random.randbytes(MIB + 1)
        agent.wait_saved()
        lease = call(node, "POST", "/leases", {"ttl": "1h"})["id"]
        created = put(node, "a", "1")
        put(node, "a", "", f"?lease={lease}")
        put(node, "%00%FF", b"\xfe\n", "?ttl=10m")
        put(node, "large", large)
        call(node, "POST", "/txn", {"then": [
            {"op": "put", "key": "large", "keep_value": True, "ttl": "1h"},
            {"op": "put", "key": "_kvstore/backup/other", "text": "not recorded"},
            {"op": "delete", "key": "a"}]})
        agent.wait_saved(put(node, "large", "small"))
        put(node, "brief", "x", "?ttl=100ms")
        wait_for("the expiry", lambda: node.http("GET", "/api/v1/kv/brief")[0] == 404)
        agent.stop()

        changes = recorded(agent)
        equal([(c.kind, c.key, c.value, c.version, c.lease, c.ttl_ms) for c in changes], [
            ("put", b"a", b"1", 1, 0, 0), ("put", b"a", b"", 2, lease, 3_600_000),
            ("put", b"\0\xff", b"\xfe\n", 1, 0, 600_000), ("put", b"large", large, 1, 0, 0),
            ("put", b"large", large, 2, 0, 3_600_000), ("delete", b"a", b"", 0, 0, 0),
            ("put", b"large", b"small", 3, 0, 0), ("put", b"brief", b"x", 1, 0, 100),
            ("expiry", b"brief", b"", 0, 0, 0)])
        equal(changes[1].create_revision, created)
        check_complete(agent)
        [base] = agent.catalog()["bases"]
        header = json.loads(client("snapshot", "status", agent.destination / base["path"], "--format", "json"))
        equal((header["revision"], header["created_ms"]), (base["revision"], base["time_ms"]))
        equal({path.stat().st_mode & 0o777 for path in agent.destination.glob("*/*")}, {0o600})
        equal(status(node), None)


def test_a_full_file_ends_before_its_interval():
    with Cluster(settings=CALM) as cluster, Agent(cluster, cluster.dir / "to", changes="1h") as agent:
        agent.wait_saved()
        large = put(cluster[0], "large", random.randbytes(33 * MIB))
        put(cluster[0], "next", "v")
        equal([file["last_revision"] for file in agent.wait_saved(large)["changes"]], [large])
        agent.stop()
        check_complete(agent)


def test_many_leases_and_ended_ones():
    """The agent reads these puts late, and there are too many to ask for each lease."""
    with Cluster(settings=CALM) as cluster:
        node, agent, expected = cluster[0], Agent(cluster, cluster.dir / "to"), []
        with agent:
            agent.wait_saved()
        for number in range(1, 81):
            lease = call(node, "POST", "/leases", {"ttl": f"{1000 + number}s"})["id"]
            put(node, f"k{number}", "v", f"?lease={lease}")
            has_ended = number in (3, 65, 75)
            if has_ended:
                call(node, "DELETE", f"/leases/{lease}")
            expected.append(0 if has_ended else (1000 + number) * 1000)
        with agent:
            agent.wait_saved(put(node, "end", "v"))
        equal([change.ttl_ms for change in recorded(agent) if change.lease], expected)


def test_idle_cluster_and_metrics():
    address = f"127.0.0.1:{free_port()}"
    with Cluster(settings=CALM) as cluster, Agent(
            cluster, cluster.dir / "to", "--metrics", address, "--name", "n1", changes="50ms") as agent:
        node = cluster[0]
        [base] = agent.wait_saved()["bases"]
        # The restorable period grows, but with one file for many status writes.
        agent.wait_until("a change file", lambda: agent.catalog()["changes"])
        equal(recorded(agent), [])

        def progress_without_a_file():
            now, times = status(node, "n1"), [file["time_ms"] for file in agent.catalog()["changes"]]
            return now and times[0] < now["changes_time_ms"] not in times and now
        reported = agent.wait_until("progress without a file", progress_without_a_file)
        equal((reported["destination"], reported["host"], reported["base_revision"], reported["base_time_ms"]),
              (str(agent.destination), socket.gethostname(), base["revision"], base["time_ms"]))

        text = urllib.request.urlopen(f"http://{address}/metrics", timeout=TIMEOUT).read().decode()
        metrics = dict(line.split('{keyspace="default",name="n1"} ') for line in text.splitlines() if "keyspace=" in line)
        guide = (ROOT / "docs/reference/backups.md").read_text()
        equal(set(metrics), {row.split("`")[1] for row in guide.splitlines() if row.startswith("| `kvstore_")})
        alerts = (ROOT / "deploy/alerts.yml").read_text()
        equal(set(re.findall(r"kvstore_backup_\w+", alerts)) - set(metrics), set())
        equal([metrics["kvstore_backup_" + name] for name in ("active", "base_bytes", "base_interval_seconds")],
              ["1", str(base["bytes"]), "21600"])
        assert "give --metrics a free" in client("backup", "run", "--to", "x", "--metrics", address, code=5)


def test_schedule_and_pruning():
    with Cluster(settings=CALM) as cluster, Agent(
            cluster, cluster.dir / "to", "--base", "1s", "--keep", "last=2") as agent:
        first = agent.wait_saved()["bases"][0]
        foreign = agent.destination / (first["path"] + ".copy")
        foreign.touch()

        def write_until_pruned():
            put(cluster[0], "k", "v")
            return first not in agent.catalog()["bases"]
        agent.wait_until("pruning", write_until_pruned)
        agent.stop()
        assert "(schedule)" in agent.log() and foreign.exists()
        check_complete(agent)


def test_backups_in_one_destination_keep_each_others_files():
    with Cluster(settings=CALM) as cluster:
        to, recent = cluster.dir / "to", ["--name", "recent", "--base", "1s", "--keep", "last=1"]

        def bases_after(*flags):
            with Agent(cluster, to, *flags) as agent:
                agent.wait_log("stored a base", count=3)
            return [base["path"] for base in agent.catalog()["bases"]], agent.log()
        archived, _ = bases_after("--name", "archive", "--base", "1s")
        bases, log = bases_after(*recent)
        equal(bases[:len(archived)], archived)
        assert "'archive' has the same destination, and keeps all files" in log, log
        equal(json.loads(client("backup", "list", "--from", to, "--format", "json"))["foreign"], [])

        bases_after("--name", "archive", "--base", "1s", "--keep", "last=5")
        bases, _ = bases_after(*recent)
        assert 5 <= len(bases) <= 6 and archived[0] not in bases, bases
        bases, _ = bases_after(*recent, "--replaces", "archive")
        assert len(bases) <= 2, bases
        equal([path.name for path in to.glob("*/*.owner")], ["recent.owner"])


def test_backups_in_one_destination_need_one_key():
    with Cluster(settings=CALM) as cluster:
        to, key, other = cluster.dir / "to", new_key(cluster.dir / "key"), new_key(cluster.dir / "other")
        for name in ("first", "second"):
            with Agent(cluster, to, "--name", name, "--key-file", key) as agent:
                agent.wait_until("the marker", lambda name=name: list(to.glob(f"*/{name}.owner")))
        with Agent(cluster, to, "--name", "first", "--key-file", key) as holder:
            holder.wait_log("stored a base")
            waiting = Agent(cluster, to, "--name", "first", "--keyspace", "default").start()
            assert waiting.exits_before("standing by") and "are encrypted" in waiting.log(), waiting.log()
        files = sorted(to.glob("*/*"))
        refused = Agent(cluster, to, "--name", "third", "--key-file", other).start()
        equal(refused.wait_exit(), 5)
        assert "whose key differs" in refused.log(), refused.log()
        equal(sorted(to.glob("*/*")), files)
        for flags in (["--name", "second"], ["--name", "third", "--replaces", "first"]):
            marker = to / files[0].parent.name / f"{flags[1]}.owner"
            marker_before = marker.exists() and marker.read_text()
            with Agent(cluster, to, *flags, "--key-file", other) as agent:
                agent.wait_until("the new key", lambda m=marker, old=marker_before: m.exists() and m.read_text() != old)
                agent.wait_until("the status", lambda name=flags[1]: (
                    (status(cluster[0], name) or {}).get("key_conflict") is (name == "second")))


def test_changes_of_users_and_namespaces():
    with Cluster(settings=CALM) as cluster:
        node, reason = cluster[0], "users, roles or namespaces changed"
        with Agent(cluster, cluster.dir / "prompt", "--base-min", "1s") as prompt, \
             Agent(cluster, cluster.dir / "bounded", "--name", "bounded", "--base-min", "1h") as bounded:
            prompt.wait_saved()
            bounded.wait_saved()
            call(node, "PUT", "/auth/roles/app", {})
            prompt.wait_log(reason)
            call(node, "PUT", "/namespaces/app", {"keys_max": 5})
            prompt.wait_log(reason, 2)
            equal(len(bounded.wait_saved(put(node, "app1", "v"))["bases"]), 1)
        equal(len(bounded.catalog()["bases"]), 2)  # the stop ends the delay
        equal(len(prompt.catalog()["bases"]), 3)
        newest = (prompt.destination / prompt.catalog()["bases"][-1]["path"]).read_bytes()
        assert b"auth/role/app" in newest and b"ns/app" in newest


def test_another_cluster_gets_its_own_folder():
    with Cluster(settings=CALM) as cluster, Agent(cluster, cluster.dir / "to") as agent:
        node = cluster[0]
        old = agent.wait_saved(put(node, "old", "v"))["cluster_id"]
        node.stop()
        node.data_dir = cluster.dir / "empty"
        node.restart()
        agent.wait_log("stored a base (start)", 2)
        agent.stop()
        equal({catalog["cluster_id"] for catalog in catalogs(agent.destination) if catalog["periods"]},
              {old, node.status()["cluster_id"]})
        done = subprocess.run([CLIENT, "backup", "verify", "--from", agent.destination],
                              capture_output=True, text=True, timeout=TIMEOUT)
        assert node.status()["cluster_id"] in done.stdout and "--cluster selects another" in done.stderr, done


def test_tls_least_privileges_and_encryption():
    with guarded(CALM, pki=Pki()) as secured:
        cluster = secured.cluster
        key = new_key(cluster.dir / "key")
        read, write = may("read", all=True), may("write", prefix="_kvstore/backup/")

        def agent_with(*permissions, capabilities=("backup",), flags=()):
            token = secured.user(*permissions, capabilities=capabilities).authorization.split()[1]
            return Agent(cluster, cluster.dir / "to", *flags, env={"KVSTORE_TOKEN": token})

        for lacking in (agent_with(read), agent_with(read, write, capabilities=()),
                        agent_with(may("read", "write", prefix="_kvstore/backup/"))):
            equal(lacking.start().wait_exit(), 7)

        app = secured.user(may("write", prefix="app/"))
        lease = call(app, "POST", "/leases", {"ttl": "1h"})["id"]
        with agent_with(read, write) as agent:
            agent.wait_saved(put(app, "app/first", "v"))
            agent.wait_saved(put(app, "app/leased", "v", f"?lease={lease}"))
        last = recorded(agent)[-1]
        equal((last.key, last.user, last.ttl_ms), (b"app/leased", app.user.encode(), 3_600_000))

        plain = set(agent.destination.glob("*/*"))
        with agent_with(read, write, flags=["--key-file", key]) as agent:
            agent.wait_log("stored a base")
            agent.wait_saved(put(app, "app/secret", "v"))
        sealed = set(agent.destination.glob("*/*")) - plain
        equal({(path.suffix, path.read_bytes()[:8]) for path in sealed},
              {(".snapshot", b"KVSSEAL\n"), (".changes", b"KVSSEAL\n")})
        client("snapshot", "status", "--key-file", key, *(p for p in sealed if p.suffix == ".snapshot"))
        client("backup", "list", "--from", agent.destination, "--key-file", key)
        assert ", encrypted," in agent.log()
        keyless = agent_with(read, write)
        assert keyless.start().wait_exit() != 0 and "pass --key-file" in keyless.log(), keyless.log()
        for base in (path for path in sealed if path.suffix == ".snapshot"):
            base.unlink()  # as if the agent with the key had stored only changes so far
        assert keyless.start().wait_exit() != 0 and keyless.log().count("pass --key-file") == 2
        assert "--tls" in client("backup", "run", "--to", agent.destination, "--server",
                                 f"127.0.0.1:{cluster[0].http_port}", code=5)


def test_rclone_with_webdav():
    with Cluster(settings=CALM) as cluster:
        port, served = free_port(), cluster.dir / "served"
        served.mkdir()
        server = spawn(["rclone", "serve", "webdav", served, "--addr", f"127.0.0.1:{port}", "-q",
                        "--user", "u", "--pass", "p"])
        try:
            wait_for("rclone to listen", lambda: socket.create_connection(("127.0.0.1", port))).close()
            secret = subprocess.check_output(["rclone", "obscure", "p"], text=True).strip()
            remote = f"rclone::webdav,url='http://127.0.0.1:{port}',user=u,pass={secret}:kv"
            with Agent(cluster, remote) as agent:
                agent.wait_log("stored a base")
                put(cluster[0], "k", "v")
                equal(wait_for("the status", lambda: status(cluster[0]))["destination"], "rclone::webdav:kv")
            assert secret not in agent.log()
            remote_catalog, agent.destination = agent.catalog(), served / "kv"
            equal(remote_catalog, agent.catalog())
            equal([change.key for change in recorded(agent)], [b"k"])
            check_complete(agent)

            old = served / "kv" / remote_catalog["cluster_id"] / "000000000001-20200101T000000.000Z.snapshot"
            subprocess.run(["rclone", "rcat", "-q", f"{remote[7:]}/{old.parent.name}/{old.name}"],
                           input=b"x", check=True)
            assert old.exists()
            client("backup", "prune", "--from", remote, "--keep", "last=1")
            assert not old.exists()
            assert "401" in client("backup", "list", "--from", remote.replace("user=u", "user=x"), code=5)
        finally:
            server.kill()
            server.wait()
        assert "install the package rclone" in client(
            "backup", "list", "--from", "rclone:a:b", code=5, env={"PATH": "/nonexistent"})
