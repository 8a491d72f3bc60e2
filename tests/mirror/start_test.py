"""Goal: a mirror survives if auth is turned on during one of its first requests, as in a new chain.

Method: a relay refuses one request as the source then does.
"""
import itertools

from harness import Cluster
from harness.relay import Relay
from mirrors import Mirror, await_copy, mirror, put

BODY = b'{"error":{"code":"unauthenticated","message":"the request has no user","retryable":false,"committed":"no"}}'
REFUSAL = (b"HTTP/1.1 401 Unauthorized\r\nContent-Type: application/json\r\nConnection: close\r\n"
           b"Content-Length: %d\r\n\r\n%s" % (len(BODY), BODY))


def refusing(node, refused):
    numbers = itertools.count()

    def serve(link):
        request = link.read_request()
        for piece in [REFUSAL] if next(numbers) in refused else link.exchange(*request):
            link.client.sendall(piece)
    return Relay(node.http_port, serve)


def test_only_a_repeated_refusal_ends_the_mirror():
    with Cluster() as source, Cluster() as standby:
        for number in range(3):
            put(source, f"key{number}")
            with refusing(source[0], [number]) as relay, Mirror(relay.address, standby):
                await_copy(source, standby)
        with refusing(source[0], range(1000)) as relay:
            assert "has no user" in mirror("run", relay.address, standby, code=6)
