"""A response that the server must hold in memory: a sorted list that consists of keys."""
from harness import prefix

LONG_KEYS = prefix(b"long/") | {"sort_target": "MOD"}


def fill_long_keys(node, total_bytes):
    """Returns the number of keys."""
    puts = [{"request_put": {"key": b"long/%03995d" % i}} for i in range(total_bytes // 4000)]
    for first in range(0, len(puts), 100):
        node.kv.Txn(success=puts[first:first + 100])
    return len(puts)
