"""Goal: arguments work as people type them, or the message names the mistake.

Method: kvstore-client against a real server.
"""
import subprocess

from cli import server
from harness import BUILD, TIMEOUT, equal


def check_config(cli, *flags):
    return subprocess.run([BUILD.resolve() / "bin/kvstore-server", "--check-config", "--node-id=n", *flags],
                          cwd=cli.dir, capture_output=True, text=True, timeout=TIMEOUT)


def test_help():
    with server() as cli:
        for line in ("help", "help put", "help del", "help lock", "help member", "member help",
                     "help member add", "member help add", "help backup run", "help cert rotate-ca begin"):
            equal(cli(line), cli(line.replace("help", "") + " --help"))
        cli("help member lsit", 2)
        assert "did you mean 'list'" in cli.err
        cli("--request-id help put k v", 2)
        cli("put help help")
        equal(cli("get help"), "help\n")


def test_spaces_in_lists():
    with server() as cli:
        cli(f"keyspace create a --nodes ' {cli.node.name} ,'")
        equal(cli("role add r --capability 'backup, members' --access 'read, write' --all"),
              cli("role add s --capability backup,members --access read,write --all").replace("role s", "role r"))
        cli("role capabilities r 'backup, maintain'")
        cli("cert init 'n=a.example, b.example'")
        assert "a.example,b.example" in cli("cert show certs/n")
        cli("bench --mix 'put=50, get = 50' --count 2 --warmup 0 --connections 1")
        cli("backup prune --from . --keep 'last=2, daily = 7' --dry-run", 5)
        assert "has no backups" in cli.err
        equal(check_config(cli, "--log-level", "info, raft = debug").returncode, 0)


def test_zero():
    for protocol in "grpc", "http":
        with server(protocol) as cli:
            cli("put k first --if-revision 0")
            for line in "put k second", "delete k", "delete k --dry-run", "delete missing":
                cli(line + " --if-revision 0", 1)
            equal(cli("get k"), "first\n")
            cli("put k v --ttl 0", 2)  # it could mean "never" or "now"
            cli.each("put l v --lease 0", "lease grant 1h --id 0")
            equal([item[3:] for item in cli.state()], [[None, None]] * 2)
            equal(cli("lock door --wait 0 -- echo free"), "free\n")
            with cli.start("elect door me") as leader:
                leader.receive()
                equal(cli("lock door --wait 0 -- echo free", 124), "")
                cli("elect door other --wait 0s", 124)


def test_numbers_without_a_unit():
    with server() as cli:
        cli("keyspace create a --history-keep-time 3600000")
        assert "--history-keep-time 3600000 is in seconds: 1000h 0m, or 41.7 days" in cli.err
        cli("put k v --ttl 5000")
        assert "--ttl 5000 is in seconds: 1h 23m" in cli.err
        for line in "put k v --ttl 60", "put k v --ttl 2h", "namespace put a --bytes-max 2048":
            cli(line)
            equal(cli.err, "")
        assert "is in seconds: 30.0s" in cli.on_terminal("put k v --ttl 30", term="xterm")
        assert "is in bytes: 2.0 KiB" in cli.on_terminal("keyspace update a --bytes-max 2048", term="xterm")
        cli("bench --duration 5000", 2)
        assert "in seconds" in cli.err
        for command in "keyspace update", "lease grant", "key create", "lock", "backup run", "cert init":
            assert "without a unit is in seconds" in " ".join(cli(command + " --help").split()), command


def test_a_port_without_a_host():
    with server() as cli:
        port = cli.node.http_port
        for flag in ("--bind-address=", "--advertise-address=", "--http-address=", "--metrics-address=",
                     "--peers=", "--initial-members=n="):
            message = check_config(cli, f"{flag}{port}").stderr
            assert f"the host is missing: write HOST:{port}" in message, (flag, message)
        for line, code in ((f"mirror status --to {port}", 2), (f"backup run --to b --metrics {port}", 5)):
            cli(line, code)
            assert "the host is missing" in cli.err, (line, cli.err)


def test_the_result_of_a_check_follows_its_warnings():
    for _ in range(20):
        output = subprocess.check_output([BUILD.resolve() / "bin/kvstore-etcd", "--check-config", "--snapshot-count=5"],
                                         stderr=subprocess.STDOUT, text=True)
        assert "has no effect" in output and output.endswith("the configuration is valid\n"), output


def test_contradictions_and_missing_values():
    with server() as cli:
        cli.each("keyspace create a", "keyspace create b", "put k v", "snapshot save file")
        for line, message in {
                "backup prune --from . --keep daily=30,daily=1": "two rules for daily",
                "keyspace update a": "--replicas",
                "keyspace delete a --keyspace b": "contradicts",
                "put k v --if-absent --if-revision 2": "contradicts",
                "put k --request-id --if-absent v": "--request-id has no value",
                "put k v --ttl 1m --ttl 2m": "--ttl is given more than once",
                "delete k --dry-run --dry-run=false": "both on and off",
                "delete --prefix= k": "--prefix",
                "get k --output=": "the path is empty",
                "snapshot save other --key-file ''": "the path is empty",
                "lock '' -- true": "the key is empty",
                "lock l sleep 0 --timeout 1m": "put -- before the command",
                "history --from-revision 3 --revision 2": "--from-revision is above",
                "audit file --since 1h --until 2h": "--since is after",
                "role add r --read a/ --access write --prefix a/": "repeats the prefix",
                "bench --mix get=0,get=100": "at most once",
                "bench --theta 2 --distribution uniform": "needs --distribution zipfian",
                "watch k --revision 2": "did you mean '--from-revision'"}.items():
            cli(line, 2)
            assert message in cli.err, (line, cli.err)
        cli("snapshot status file --cluster 00000000-0000-4000-8000-000000000000", 5)
        assert "not of --cluster" in cli.err
        cli("bench --keyspace missing --count 1 --warmup 0", 5)
        assert "'keyspace list'" in cli.err
        equal(cli("get k --output -"), "v")
        equal(cli("list k --prefix --keys-only"), "k\n")
        for flags, message in {
                "--data-dir --bootstrap": "--data-dir has no value",
                "--bootstrap --bootstrap=false": "both on and off",
                "--set limits.memory_bytes=512": "is the unit missing",
                "--salvage file": "cannot be combined",
                "--initial-members n=127.0.0.1:1,m=127.0.0.1:1": "the address of another member"}.items():
            done = check_config(cli, *flags.split())
            assert done.returncode == 2 and message in done.stderr, done


def test_settings_are_shown_exactly():
    with server() as cli:
        cli("keyspace create a --history-keep-time 500ms")
        assert "500 ms" in cli("keyspace get a")
