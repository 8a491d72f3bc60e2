"""The scenario of tests/clients/README.md with python3-etcd3."""
import itertools
import sys
import time

import etcd3

# The library takes one address, but passes it to gRPC, which accepts a list.
host, port = ("ipv4:" + ",".join(sys.argv[1:])).rsplit(":", 1)


def connect():
    return etcd3.client(host, port, timeout=30, grpc_options=[("grpc.enable_http_proxy", 0)])


def retry(action):
    for _ in range(300):
        try:
            return action()
        except etcd3.exceptions.ConnectionFailedError:
            time.sleep(0.1)
    return action()


client = connect()
revision = client.put("counter", "0").header.revision
lease = client.lease(600)
client.put("leased", "yes", lease=lease)
owner, rival = client.lock("lock", ttl=600), client.lock("lock", ttl=600)
assert owner.acquire()

for number, _ in enumerate(itertools.chain(["first"], sys.stdin), 1):
    previous, value = b"%d" % (number - 1), b"%d" % number
    retry(lambda: client.transaction(compare=[client.transactions.value("counter") == previous],
                                     success=[client.transactions.put("counter", value)],
                                     failure=[]))
    stored, metadata = retry(lambda: client.get("counter"))
    assert (stored, metadata.version) == (value, number + 1)
    event = connect().watch_once("counter", 30, start_revision=revision + 1, prev_kv=True)
    assert (event.prev_value, event.value) == (previous, value)
    revision = event.mod_revision
    assert retry(lease.refresh)[0].TTL == 600 and list(lease.keys) == [b"leased"]
    # This is the transaction of rival.acquire(), which cannot wait with the tenacity of Debian 13.
    assert owner.is_acquired() and not client.put_if_not_exists(rival.key, rival.uuid)
    print("ok", flush=True)

assert owner.release() and rival.acquire() and rival.release()
lease.revoke()
