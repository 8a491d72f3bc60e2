"""A node with TLS for clients, and connections to it, for the files tls_*_test.py."""
import contextlib
import socket
import ssl

from harness import TIMEOUT, Cluster, equal, tls_context
from harness.pki import Pki

TLS_1_2, TLS_1_3 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
PROBE = b"GET /readyz HTTP/1.1\r\nHost: localhost\r\n\r\n"


@contextlib.contextmanager
def tls_node(settings=None, *, pki=None, tls=None, **options):
    """Yields a node and its Pki.  `options` apply to both API plugins."""
    pki = pki or Pki()
    cluster = Cluster(pki=pki, tls=tls, settings={"tls.reload_ms": 50} | (settings or {}))
    for name, value in options.items():
        cluster[0].settings |= {f"apis.{i}.options.{name}": value for i in (0, 1)}
    if options:
        cluster[0].options = {"event_loops": 1}  # lists both APIs in the configuration
    with cluster:
        yield cluster[0], pki


def ports(node):
    return node.http_port, node.grpc_port


def context_for(folder, version=TLS_1_3):
    context = tls_context(folder)
    context.minimum_version = context.maximum_version = version
    return context


def tcp(port):
    return socket.create_connection(("127.0.0.1", port), TIMEOUT)


def connect(port, context, session=None):
    return context.wrap_socket(tcp(port), server_hostname="127.0.0.1", session=session,
                               suppress_ragged_eofs=False)


def probe(connection):
    """Sends a request, and reads the whole response."""
    connection.sendall(PROBE)
    with connection.makefile("rb") as reader:
        status, length = reader.readline(), 0
        while (line := reader.readline().lower()) not in (b"\r\n", b""):
            length = int(line.split()[1]) if line.startswith(b"content-length:") else length
        reader.read(length)
    equal(status, b"HTTP/1.1 200 OK\r\n")


def alert(port, context, session=None):
    """Returns the name of the alert with which the node refuses a client, or None."""
    try:
        with connect(port, context, session) as connection:
            probe(connection)  # in TLS 1.3, the alert arrives after the client's handshake
    except ssl.SSLError as error:
        return error.reason.partition("_ALERT_")[2] or error.reason
    return None


def read_to_end(connection):
    """Returns all input until the connection ends in any way.  Raises an error on a timeout."""
    received = b""
    with contextlib.suppress(ssl.SSLError, ConnectionError):
        while piece := connection.recv(1 << 16):
            received += piece
    return received
