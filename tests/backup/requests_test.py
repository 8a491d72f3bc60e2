"""Goal: no command takes a failed request to the storage for a missing file or for a success.

Method: the real rclone talks to a local S3 server that fails the n-th request, for every n.  Each
command must fail, or have the same result as without the fault.  KVS_FAULTS selects the faults.
Without it, the commands with many requests get a fault only for some n.
"""
import contextlib
import os
import shutil
import subprocess

from agent import CALM, CLIENT, Agent, client, new_key, put
from checks import check_complete, recorded
from harness import TIMEOUT, Cluster, equal
from restoring import LIGHT
from s3 import CUT, Store

FAULTS = [fault if fault == CUT else int(fault) for fault in os.environ.get("KVS_FAULTS", "404").split(",")]
STEP = 1 if "KVS_FAULTS" in os.environ else 11


@contextlib.contextmanager
def stored_backup(is_encrypted=False):
    """Yields a cluster, and a store with two bases and two change files."""
    with Cluster(settings=CALM | LIGHT) as cluster, Store(cluster.dir / "bucket") as store:
        flags = ["--key-file", new_key(cluster.dir / "key")] if is_encrypted else []
        for number in (1, 2):
            with Agent(cluster, store.folder, *flags, changes="1h") as agent:
                agent.wait_log("stored a base")
                put(cluster[0], f"k{number}", "v")
                cluster[0].http("DELETE", "/api/v1/kv/k1")
        shutil.copytree(store.folder, cluster.dir / "original")
        yield cluster, store


def reset(cluster, store):
    shutil.rmtree(store.folder)
    shutil.copytree(cluster.dir / "original", store.folder)


def each_request(cluster, store, step=1):
    """Like Store.each_request(), with the original files each time."""
    for fault in FAULTS:
        for description in store.each_request(fault, step):
            reset(cluster, store)
            try:
                yield
            except GeneratorExit:
                print(description, *store.requests, sep="\n")
                raise


def test_offline_commands():
    with stored_backup() as (cluster, store):
        data = cluster.dir / "restored"

        def run(source, *command):
            shutil.rmtree(data, ignore_errors=True)
            done = subprocess.run([CLIENT, "backup", *command, "--from", source, "--format=json"], text=True,
                                  capture_output=True, timeout=TIMEOUT, env=os.environ | store.env)
            files = {path.name for path in store.folder.glob("*/*") if path.suffix != ".part"}
            return done, (done.stdout, files, {path.name: path.read_bytes() for path in data.glob("*")})

        for command in (["list"], ["restore", "--data-dir", data, "--revision-gap=1"], ["export"], ["deletions"],
                        ["verify"], ["prune", "--keep", "last=1"]):
            reset(cluster, store)
            done, expected = run(store.folder, *command)
            assert done.returncode == 0, done
            for _ in each_request(cluster, store, 1 if command[0] in ("list", "restore", "prune") else STEP):
                done, result = run(store.remote, *command)
                if done.returncode != 0:
                    assert done.returncode == 5 and "move them" not in done.stdout + done.stderr, done
                    assert not (data / "restore.snapshot").exists()
                elif "Cannot mark the backup" in done.stderr:
                    equal(result[0], expected[0])
                else:
                    equal(result, expected)
            equal((done.returncode, result), (0, expected))


def test_running_agent():
    with Cluster(settings=CALM | LIGHT) as cluster, Store(cluster.dir / "bucket") as store:
        values = []
        with Agent(cluster, store.remote, env=store.env, changes="300ms") as agent:
            agent.destination = store.folder
            # It follows the first listing, which must not get a fault in both of its attempts.
            agent.wait_until("the owner's marker", lambda: list(store.folder.glob("*/*.owner")))
            for fault in FAULTS:
                for number in range(1, 14):  # an upload has 13 requests
                    store.fail(lambda n, *_, chosen=number, fault=fault: n == chosen and fault)
                    values.append(os.urandom(8))
                    agent.wait_saved(put(cluster[0], "k", values[-1]))
                    agent.wait_until("the fault", lambda chosen=number: len(store.requests) >= chosen)
        equal([change.value for change in recorded(agent)], values)
        assert "gap" not in agent.log(), agent.log()
        check_complete(agent)


def test_uploads_resume_after_a_listing_has_missed_the_bucket():
    with Cluster(settings=CALM | LIGHT) as cluster, Store(cluster.dir / "bucket") as store:
        # One listing follows the first base.  The next one is due in 30 ticks.
        with Agent(cluster, store.remote, env=store.env, changes="2s") as agent:
            agent.destination = store.folder
            store.fail(lambda _, method, __: method == "GET" and "stored a base" in agent.log() and 404)
            agent.wait_log("have disappeared")
            store.fail(lambda *_: None)
            agent.wait_saved(put(cluster[0], "k", "v"))


def test_agent_from_start_to_stop():
    with stored_backup() as (cluster, store):
        for _ in each_request(cluster, store, STEP):
            with Agent(cluster, store.remote, env=store.env, changes="1s") as agent:
                agent.destination = store.folder
                value = os.urandom(8)
                put(cluster[0], "k", value)
                if agent.exits_before("stored a base"):
                    assert "rclone" in agent.log(), agent.log()
                    continue
            equal(recorded(agent)[-1].value, value)
            assert len(agent.catalog()["bases"]) >= 3
            check_complete(agent)
        assert "stored a base" in agent.log()


def test_agent_without_the_key():
    with stored_backup(is_encrypted=True) as (cluster, store):
        for _ in each_request(cluster, store):
            with Agent(cluster, store.remote, env=store.env) as agent:
                assert agent.exits_before("writing backups")
        assert "pass --key-file" in agent.log()


def test_agent_without_the_key_on_storage_that_finds_nothing():
    with stored_backup(is_encrypted=True) as (cluster, store):
        store.may_create_bucket = True
        files = set(store.folder.glob("*/*"))
        for fault, message in (
                (lambda *_: not any(request.startswith("PUT") for request in store.requests) and 404,
                 "pass --key-file"),
                (lambda _, method, __: method == "GET" and 404, "was not listed"),
                (lambda *_: 404, "rclone copyto")):
            store.fail(fault)
            with Agent(cluster, store.remote, env=store.env) as agent:
                assert agent.exits_before("writing backups") and message in agent.log()
            equal(set(store.folder.glob("*/*")), files)


def test_bucket_is_created_only_if_it_is_missing():
    with Cluster(settings=CALM | LIGHT) as cluster, Store(cluster.dir / "bucket") as store:
        store.root.rmdir()
        for store.may_create_bucket in (True, False):
            with Agent(cluster, store.remote, env=store.env, changes="1h") as agent:
                agent.wait_log("stored a base")
            assert "cannot" not in agent.log(), agent.log()
        client("backup", "verify", "--from", store.remote, env=store.env)
        assert list(store.folder.glob("*/*.verified"))


def test_errors_have_no_secrets():
    """Each of these remotes fails before it sends a request."""
    for remote in ("rclone::webdav,url='http://127.0.0.1:1',user=u,pass=SECRET:kv",
                   'rclone:unknown,pass="a""SECRET:b":kv',
                   "rclone:unknown,pass='SECRET:kv",
                   f"rclone:unknown,token={'SECRET' * 2000}:kv",
                   "rclone::alias,remote='unknown,pass=SECRET:a':kv",
                   "rclone::webdav,url='http://u:SECRET@127.0.0.1:x':kv",
                   "rclone::webdav,url=http://127.0.0.1:1,user=u,pass=SECRET:kv",
                   "rclone::crypt,remote=unknown:x,password=SECRET:kv",
                   "rclone::alias,remote='unknown, pass=SECRET:a':kv",
                   "rclone:unknown://u:SECRET@127.0.0.1/kv",
                   "rclone:unknown, pass=SECRET:kv",
                   "rclone:unknown;pass=SECRET:kv",
                   "rclone:unknown,pass=a:SECRET:kv",
                   "rclone:unknown:kv,pass=SECRET",
                   "unknown,pass=SECRET:kv"):
        done = subprocess.run([CLIENT, "backup", "list", "--from", remote], capture_output=True, text=True,
                              timeout=TIMEOUT, env=os.environ | {"RCLONE_CONFIG": "/dev/null"})
        assert done.returncode in (2, 5) and "SECRET" not in done.stdout + done.stderr, done
