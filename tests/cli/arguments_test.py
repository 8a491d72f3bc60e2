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
