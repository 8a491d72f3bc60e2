"""Real kvstore and etcd servers for the Python tests.  README.md shows how to use them."""
from .checks import equal, fails, wait_for
from .clusters import VERIFIES_OFTEN, Cluster, Etcd, _cleanup
from .environment import BUILD, CLIENT, MIB, OVERHEAD, ROOT, SANITIZED, TIMEOUT
from .processes import Program, free_port, spawn
from .protocol import REQUIRE_LEADER, make_channel, make_stub, messages, pb, prefix
from .servers import Endpoints, Node, Server, basic, tls_context
from .streams import Receiver, Stream

__all__ = ["BUILD", "CLIENT", "MIB", "OVERHEAD", "REQUIRE_LEADER", "ROOT", "SANITIZED", "TIMEOUT",
           "VERIFIES_OFTEN", "Cluster",
           "Endpoints", "Etcd", "Node", "Program", "Receiver", "Server", "Stream", "_cleanup",
           "basic", "equal", "fails", "free_port", "make_channel", "make_stub", "messages", "pb",
           "prefix", "spawn", "tls_context", "wait_for"]
