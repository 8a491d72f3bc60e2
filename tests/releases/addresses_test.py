"""Goal: the early check of the APIs' addresses refuses exactly those that a plugin could not bind.

Method: a real server starts on a fixture, in namespaces with their own host names and IPv6 setting.
"""
import json
from pathlib import Path

from data_fixture import SERVER, file_hashes, run, unpacked
from docs.page import isolation
from harness import equal, spawn, wait_for

HOSTS = "127.0.0.3 both\n127.0.0.2 both\n127.0.0.9 remote\n10.9.9.9 remote\nfd00::5 remote\n"


def server(expected, hosts, setup=":"):
    Path("hosts").write_text(HOSTS)
    apis = [{"name": f"api{i}", "plugin": "api-http", "listen": f"{host}:8081"}
            for i, host in enumerate(hosts)]
    script = f'ip link set lo up; mount --bind hosts /etc/hosts; {setup}; exec "$0" "$@"'
    return [*isolation(), "env", "RESOLV_MULTI=on", "sh", "-ec", script, SERVER,
            *expected["server_args"], "--set=insecure=true", "--set", "apis=" + json.dumps(apis)]


def starts(hosts, setup=":"):
    with unpacked("13035e6c/log-file-state-leveldb") as expected, open("log", "w") as log:
        process = spawn(server(expected, hosts, setup), stderr=log)
        wait_for("the start or the refusal",
                 lambda: process.poll() is not None or "ready api" in Path("log").read_text())
        process.kill()
        process.wait()
        assert "ready api" in Path("log").read_text(), Path("log").read_text()


def test_separate_addresses_start():
    starts(["0.0.0.0", "[::1]"])
    starts(["0.0.0.0", "[::]"], "echo 1 >/proc/sys/net/ipv6/bindv6only")
    starts(["remote"], "ip address add fd00::5/128 dev lo nodad")  # a host without IPv4
    starts(["both", "127.0.0.3"])


def test_a_refused_address_changes_no_file():
    for hosts in (["0.0.0.0", "[::]"], ["0.0.0.0", "[::ffff:127.0.0.1]"], ["both", "127.0.0.2"],
                  ["remote"]):
        with unpacked("13035e6c/log-file-state-leveldb") as expected:
            command, before = server(expected, hosts), file_hashes()
            assert "cannot listen on" in run(*command, code=1), hosts
            equal(file_hashes(), before)
