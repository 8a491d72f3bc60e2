"""Goal: arguments work as people type them, or the message names the mistake.

Method: kvstore-client against a real server.
"""
from cli import server
from harness import equal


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
