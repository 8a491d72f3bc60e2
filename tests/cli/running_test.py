"""Goal: `watch` runs its command once for each change, and `elect` has one leader at a time.

Method: kvstore-client and etcdctl against a real server.
"""
import random

from cli import Cli, server
from harness import MIB, TIMEOUT, Cluster, Program, equal, wait_for


def test_watch_command():
    with server() as cli:
        first, large = cli.revision() + 1, random.randbytes(3 * MIB)
        cli("put 'w/$(id); x'", input=large)
        cli("del 'w/$(id); x'")
        cli.fill({"w/\0": "small"})
        script = 'echo "$KVSTORE_WATCH_TYPE|$KVSTORE_WATCH_KEY|$0"; cat >value$KVSTORE_WATCH_REVISION'
        watch = f"watch --prefix w/ --from-revision {first}"
        equal(cli(f"{watch} --count 3 -- sh -c '{script}' [a,b]"),
              "put|w/$(id); x|[a,b]\ndelete|w/$(id); x|[a,b]\nput||[a,b]\n")
        equal([(cli.dir / f"value{first + i}").read_bytes() for i in range(3)], [large, b"", b"small"])
        equal(cli(f"{watch} --count 3 -- printenv KVSTORE_WATCH_KEY_BASE64").split()[2], "dy8A")
        cli(f"{watch} -- sh -c 'test $KVSTORE_WATCH_TYPE = put || exit 9'", 9)
        assert f"--from-revision {first + 1}" in cli.err
        cli(f"{watch} -- ./missing", 127)


def leader_of(program):
    assert program.receive().startswith("e/")
    return program.receive()


def test_elect():
    with server() as cli, cli.start("elect e --listen") as listener:
        cli("put e/data x")
        cli("elect e", 1)
        with cli.start("elect e one") as one:
            equal([leader_of(one), leader_of(listener)], ["one", "one"])
            cli("del e/data")  # etcd takes every key for a candidate
            with cli.node.start_etcdctl("elect", "-l", "e") as other_listener:
                equal(leader_of(other_listener), "one")
            cli("elect e late --wait 1ms", 124)
            with cli.node.start_etcdctl("elect", "e", "two") as two:
                wait_for("two candidates", lambda: cli("list e/ --count") == "2\n")
                equal(cli("elect e").split()[1], "one")
                one.process.terminate()
                equal(one.process.wait(TIMEOUT), 0)
                equal([leader_of(two), leader_of(listener)], ["two", "two"])
                cli("elect e late --wait 1ms -- true", 124)
                (second,) = cli.documents("elect e")
                two.process.terminate()
                token = cli("elect e three -- sh -c 'echo $KVSTORE_LOCK_REVISION; exit 7'", 7)
                assert int(token) > second["create_revision"]


def test_lost_leadership():
    with server() as cli, cli.start("elect e one --ttl 6s") as one:
        cli("lease revoke " + one.receive().removeprefix("e/"))
        equal(one.process.wait(TIMEOUT), 125)


def test_deleted_leader_key():
    for removal in ("del {}", "put {} without-lease"):
        with server() as cli, cli.start("elect e one --ttl 1h") as one:
            cli(removal.format(one.receive()))
            equal(one.process.wait(TIMEOUT), 125)


def test_release_past_a_silent_server():
    with Cluster(3) as cluster:
        cli = Cli(cluster, "http")
        silent, cli.node = cluster.followers()
        command = cli.command("elect e one --ttl 1h")
        command[2] = f"127.0.0.1:{silent.http_port},{command[2]}"
        with Program(command) as one:
            one.receive()
            silent.pause()
            one.process.terminate()
            equal(one.process.wait(2 * TIMEOUT), 0)
        equal(cli("list e/ --count"), "0\n")
        silent.resume()
