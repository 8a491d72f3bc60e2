"""Goal: backups stay whole on destinations, and with clocks, as they are in the field.

Method: real agents and the real rclone.  The tests damage files, unmount folders and move clocks.
"""
import json
import signal
import subprocess
import time

from agent import Agent, client, new_key, put, servers
from faults_test import ScriptedAgent
from harness import CLIENT, MIB, TIMEOUT, Cluster, equal, spawn, wait_for
from harness.disks import with_small_disks
from harness.io_faults import with_io_faults
from harness.relay import Relay
from s3 import Store

DAY_NS = 86_400 * 10**9


def exported(destination, *flags):
    keys = (json.loads(line).get("key") for line in client("backup", "export", "--from", destination, *flags).splitlines())
    return [key for key in keys if key and not key.startswith("_kvstore/")]


def test_a_power_cut_of_the_server():
    for size in 0, 20:
        with Cluster() as cluster, ScriptedAgent(cluster, "--base-min=100ms") as agent:
            agent.wait_saved()
            for _ in range(2):  # the agent may still be checking the newest file, which it would store again
                agent.wait_saved(put(cluster[0], "a", "v"))
            agent.hook("exit 1")
            for file in agent.destination.glob("*/*.changes"):
                with open(file, "r+b") as opened:
                    opened.truncate(size)
            put(cluster[0], "b", "v")
            agent.wait_log("cannot")
            agent.hook("")
            agent.wait_log("stored a base", 2)
            agent.wait_saved(put(cluster[0], "c", "v"))
            equal(exported(agent.destination), ["a", "b", "c"])


def test_a_clock_that_was_a_day_ahead():
    cluster = Cluster()
    faults = with_io_faults(cluster[0])
    with cluster:
        with Agent(cluster, cluster.dir / "to") as agent:
            agent.wait_saved()
            put(cluster[0], "a", "v")
            faults.wall_offset_ns = DAY_NS
            agent.wait_saved(put(cluster[0], "b", "v"))
            faults.wall_offset_ns = 0
            put(cluster[0], "c", "v")
            moment = int(time.time()) + 1
            wait_for("the moment to pass", lambda: time.time() > moment + 0.1)
            put(cluster[0], "d", "v")
        until = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(moment))
        equal(exported(agent.destination, "--until", until), ["a", "b", "c"])


def test_a_clock_that_fell_behind_is_not_taken_for_one_that_returned():
    cluster, hour_ns = Cluster(), DAY_NS // 24
    faults, node, destination = with_io_faults(cluster[0]), cluster[0], cluster.dir / "to"
    faults.wall_offset_ns = -2 * hour_ns
    with cluster:
        with Agent(cluster, destination) as agent:
            agent.wait_saved()
            agent.wait_saved(put(node, "a", "v"))
        faults.wall_offset_ns = 0
        put(node, "later", "v")
        faults.wall_offset_ns = -3 * hour_ns // 2
        with Agent(cluster, destination) as agent:
            agent.wait_log("stored a base")
            agent.wait_saved(put(node, "slow", "v"))
            faults.wall_offset_ns = 0
            agent.wait_saved(put(node, "d", "v"))
        until = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - 3600))
        assert "a clock was wrong" in client("backup", "export", "--from", destination, "--until", until, code=5)


def test_a_bucket_with_object_lock_and_versions():
    with Cluster() as cluster, Store(cluster.dir / "bucket") as store:
        store.has_object_lock = True
        with Agent(cluster, store.remote, env=store.env) as agent:
            agent.wait_saved(put(cluster[0], "a", "v"))
        bases = [one for one in store.requests if one.startswith("PUT") and ".snapshot" in one]
        equal(len(bases), 1)


def test_a_stop_aborts_a_multipart_upload():
    with Cluster() as cluster, Store(cluster.dir / "bucket") as store:
        store.fail(lambda _, method, path: "partNumber" in path and 503)
        settings = {"RCLONE_S3_UPLOAD_CUTOFF": "1k", "RCLONE_LOW_LEVEL_RETRIES": "1000"}
        put(cluster[0], "a", bytes(range(256)) * 100)
        agent = Agent(cluster, store.remote, env=store.env | settings).start()
        agent.wait_until("a part", lambda: any("partNumber" in one for one in store.requests))
        agent.process.terminate()
        agent.wait_exit()
        assert any(one.startswith("DELETE") and "uploadId" in one for one in store.requests), store.requests


def test_an_unmounted_share():
    with Cluster() as cluster:
        share = cluster.dir / "share"
        with Agent(cluster, share / "kv", wrapper=with_small_disks("100m", share)) as agent:
            agent.wait_log("stored a base")
            inside = ["nsenter", f"--target={agent.process.pid}", "--user", "--mount", "--preserve-credentials"]
            subprocess.run([*inside, "umount", "--lazy", share], check=True)
            put(cluster[0], "a", "v")
            agent.wait_log("nothing is mounted")
            equal(list(share.iterdir()), [])
            subprocess.run([*inside, "mount", "-t", "tmpfs", "x", share], check=True)
            agent.wait_log("stored a base", 2)


def test_a_signal_leaves_no_part_of_a_file():
    def stall(pieces):
        sent = 0
        for piece in pieces:
            sent += len(piece)
            if sent > MIB:
                stalled.append(True)
                time.sleep(TIMEOUT)
            yield piece

    with Cluster() as cluster, Relay(cluster[0].http_port, lambda link: link.forward(responses=stall)) as relay:
        put(cluster[0], "large", bytes(4 * MIB))
        folder = cluster.dir / "out"
        folder.mkdir()
        for command in ["snapshot", "save"], ["get", "large", "--output"]:
            for number in signal.SIGTERM, signal.SIGHUP, signal.SIGINT:
                stalled = []
                process = spawn([CLIENT, "--server", relay.address, *command, folder / "file"])
                wait_for("the transfer", stalled.copy)
                process.send_signal(number)
                process.wait(TIMEOUT)
                equal(list(folder.iterdir()), [])


def test_a_base_does_not_use_up_a_rate_limit():
    with Cluster(settings={"load.limits": [{"bytes_per_second": 1000}]}) as cluster:
        node = cluster[0]
        node.stop()
        limits = node.settings.pop("load.limits")
        node.restart()
        put(node, "large", bytes(4 * MIB))
        node.settings["load.limits"] = limits
        node.restart()
        client("snapshot", "save", cluster.dir / "file", *servers(cluster))
        equal(node.http("PUT", "/api/v1/kv/a", "v")[0], 200)


def test_a_changed_key_is_reported():
    with Cluster() as cluster:
        for name in "old", "new":
            with Agent(cluster, cluster.dir / "to", "--key-file", new_key(cluster.dir / name)) as agent:
                agent.wait_log("stored a base")
                agent.wait_until("the marker", lambda: list(agent.destination.glob("*/*.owner")))
                if name == "new":
                    agent.wait_log("the key has changed")
