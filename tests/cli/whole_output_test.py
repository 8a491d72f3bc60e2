"""Goal: without --limit, a command prints everything.

Method: more keys than fit in one page, and a value that is too large for one, over both protocols.
"""
import base64
import json

from cli import Cli, server
from harness import MIB, equal

KEYS = [f"{number:04}" for number in range(1100)]


def fill_with_lease(cli: Cli) -> None:
    cli("lease grant 1h --id 7")
    for first in range(0, len(KEYS), 100):
        puts = [{"op": "put", "key": key, "text": "x", "lease": 7} for key in KEYS[first:first + 100]]
        equal(cli.node.http("POST", "/api/v1/txn", {"then": puts})[0], 200)


def test_lists_histories_and_leases() -> None:
    for protocol in "http", "grpc":
        with server(protocol) as cli:
            fill_with_lease(cli)
            equal(cli("list --keys-only").split(), KEYS)
            equal(len(cli("list").splitlines()), 1 + len(KEYS))
            listed = json.loads(cli("list --format json"))
            equal((listed["count"], listed["more"]), (len(KEYS), False))
            equal(len(cli.documents("history")), len(KEYS))
            equal(cli("lease get 7").splitlines()[1:], [f"  {key}" for key in KEYS])


def test_json_has_large_values() -> None:
    value = bytes(2 * MIB)
    for protocol in "http", "grpc":
        with server(protocol) as cli:
            cli("put large", input=value)
            items = [*json.loads(cli("list --format json"))["items"], *cli.documents("history large"),
                     *cli.documents("watch large --from-revision 1 --count 1")]
            equal([base64.b64decode(item["value"] or "") == value for item in items], [True] * 3)
            assert f"({len(value)} bytes)" in cli("list")
