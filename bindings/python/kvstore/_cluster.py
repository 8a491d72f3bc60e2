"""The order and state of the servers, and the connection pool."""
import json
import threading
from contextlib import closing, suppress
from math import inf
from time import monotonic
from weakref import WeakKeyDictionary

from ._errors import KvstoreError
from ._http import Connection, Server
from ._runtime import Runtime
from ._scope import Scope, Signal
from ._settings import Settings, server_url

LEARNED_SERVERS_MAX = 16
IDLE_TIME_MAX, IDLE_EXTRA = 30, 128
PROBE_INTERVAL, PROBE_TIMEOUT = 30, 1
SHED_WATCHES, SHED_TIME = 4, 1
SITE = b"X-Kvstore-Site"


def site_of(response: Connection) -> tuple[str, int, list[str]]:
    """Returns its role, its epoch, and the primaries of that epoch and the ones before."""
    cluster = response.headers.get(b"X-Kvstore-Cluster", b"").decode("latin1")
    try:
        role, epoch, *ids = response.headers.get(SITE, b"").decode("latin1").split()
        return role, int(epoch), ids if ids and role != "primary" else [cluster, *ids]
    except ValueError:
        return "", 0, [cluster]


class Cluster:
    def __init__(self, settings: Settings, runtime: Runtime, lifetime: Scope) -> None:
        self.id = settings.cluster
        self.moves = 0
        """Increases whenever the client finds a new primary."""
        self._origin = settings.cluster  # the primary whose history the client has seen
        self._origin_epoch = self._newest_epoch = 0
        self._site: bytes | None = None  # of the cluster's latest response
        self.servers = [Server(url, settings.tls, settings.connect) for url in settings.servers]
        """In the order of attempts.  A change replaces the list."""
        self.revision, self.heard_at = 1, -inf
        self.term = self.searched_term = 0
        self.latency = 0.0  # of the latest response
        self.watches_paused_until = -inf
        self._settings, self._runtime, self._lifetime = settings, runtime, lifetime
        self._mutex = threading.RLock()
        self._learned: list[Server] = []
        self._distances: dict[Server, float] = {}
        self._probe_at = -inf
        self._is_closed = False
        self._streams: WeakKeyDictionary[Connection, bool] = WeakKeyDictionary()  # true for an open watch

    def connection(self, server: Server, limit: float) -> Connection:
        while True:
            with self._mutex:
                if not server.idle:
                    break
                connection = server.idle.pop()
            if monotonic() < connection.heard_at + IDLE_TIME_MAX and connection.is_alive():
                return connection
            connection.close()
        return self._runtime.connect(server, limit)

    def recycle(self, connection: Connection) -> None:
        with self._mutex:
            idle = connection.server.idle
            if self._is_closed or not (connection.is_complete and connection.is_reusable):
                return connection.close()
            idle.append(connection)
            if connection.heard_at > idle[0].heard_at + IDLE_TIME_MAX or len(idle) > self._settings.concurrency + IDLE_EXTRA:
                idle.pop(0).close()

    def add_stream(self, connection: Connection, is_watch: bool) -> None:
        with self._mutex:
            self._streams[connection] = is_watch

    def shed_watches(self) -> None:
        """Frees descriptors for other requests.  The oldest watches end, and resume later."""
        with self._mutex:
            self.watches_paused_until = monotonic() + SHED_TIME
            oldest = [stream for stream, is_watch in self._streams.items() if is_watch and not stream.error][:SHED_WATCHES]
            self._streams.update(dict.fromkeys(oldest, False))
        for stream in oldest:
            stream.interrupt()

    def close(self) -> None:
        with self._mutex:
            self._is_closed, streams = True, [*self._streams]
        for stream in streams:
            stream.interrupt()
        for server in self.servers:
            self._close_idle(server)

    def demote(self, failed: Connection, since: float) -> None:
        """Keeps only the connections on which another node has responded meanwhile."""
        server = failed.server
        server.failed_at[failed.address] = monotonic()
        with self._mutex:
            self.servers = sorted(self.servers, key=lambda other: other is server)
            self._distances.pop(server, None)
        self._close_idle(server, since, failed.node)

    def promote(self, server: Server) -> None:
        with self._mutex:
            self.servers = sorted(self.servers, key=lambda other: other is not server)

    def learn(self, address: str, use_tls: bool) -> None:
        settings = self._settings
        with self._mutex, suppress(ValueError):
            url = server_url(address, use_tls, bool(settings.secret))
            if all(server.url != url for server in self.servers):
                self._learned.append(Server(url, settings.tls, settings.connect))
                self.servers = [*self.servers, self._learned[-1]]
            if len(self._learned) > LEARNED_SERVERS_MAX:
                self._close_idle(oldest := self._learned.pop(0))
                self.servers = [server for server in self.servers if server is not oldest]

    def observe(self, response: Connection) -> bool:
        """Returns False for the response of another cluster."""
        headers = response.headers
        if not (cluster := headers.get(b"X-Kvstore-Cluster", b"").decode("latin1")):
            return True
        if not self.id and response.status >= 500 and SITE not in headers:  # it may be a new copy, which has no role yet
            return True
        if (cluster != self.id or headers.get(SITE) != self._site or not self._origin) and not self._follow(cluster, response):
            self._learn_hosts(response)
            return False
        try:
            response.revision, term = int(headers[b"X-Kvstore-Revision"]), int(headers.get(b"X-Kvstore-Term", 0))
        except (KeyError, ValueError):
            return True
        self.heard_at = response.heard_at
        if response.revision > self.revision:  # a race can only keep an older one, which is safe
            self.revision = response.revision
        if term > self.term:
            self.term = term
        return True

    def _learn_hosts(self, response: Connection) -> None:
        """Only the hosts of another cluster can tell whether it has become the primary."""
        word, *hosts = response.headers.get(SITE, b"").decode("latin1").split(" ")
        for address in hosts if word == "elsewhere" and not self._settings.cluster else ():
            self.learn(address, bool(response.server.tls))

    def _follow(self, cluster: str, response: Connection) -> bool:
        if self._settings.cluster:
            return cluster == self.id
        role, epoch, primaries = site_of(response)
        with self._mutex:
            self.id = self.id or cluster
            is_own = cluster == self.id
            # A node that does not host the keyspace knows no role.
            if is_own and not self._origin and (role or (response.status != 421 and response.status < 500)):
                self._origin, self._origin_epoch = primaries[0], epoch
            if not self._origin or epoch < self._newest_epoch:
                return is_own
            age = epoch - self._origin_epoch
            if role == "primary" and (age > 0 if is_own else primaries[age:age + 1] == [self._origin]):
                self.id, self._origin, self._origin_epoch = cluster, cluster, epoch
                self.moves, self.term, self.searched_term = self.moves + 1, 0, 0
            elif not is_own:
                return False
            self._newest_epoch, self._site = epoch, response.headers.get(SITE)
            left_behind = [stream for stream, is_watch in self._streams.items() if is_watch and not is_own]
        for stream in left_behind:
            stream.interrupt()
        return True

    async def health(self, server: Server, scope: Scope, timeout: float, headers: str = "") -> Connection:
        """Returns the response, which may have failed.  Uses a connection of its own."""
        scope = scope._replace(deadline=monotonic() + timeout)
        with closing(self._runtime.connect(server, timeout)) as connection:
            connection.send(f"GET {server.path}{self._settings.root}/health HTTP/1.1\r\n"
                            f"Host: {server.authority}\r\nUser-Agent: kvstore-python\r\n{headers}\r\n".encode())
            while not (connection.is_complete or connection.error):
                await self._runtime.poll(scope, inf, [connection])
            return connection

    async def nearest(self, scope: Scope) -> list[Server]:
        if monotonic() > self._probe_at:
            is_first, self._probe_at = self._probe_at == -inf, monotonic() + PROBE_INTERVAL
            probes, until = {server: Signal() for server in self.servers}, monotonic() + scope.timeout / 4
            for server, done in probes.items():
                self._runtime.spawn(self._probe(server, done), may_block=True)
            for done in probes.values() if is_first else ():
                await self._runtime.sleep(scope, until, done)
        return sorted(self.servers, key=lambda server: self._distances.get(server, inf))

    async def _probe(self, server: Server, done: Signal) -> None:
        started, distance, zone = monotonic(), inf, self._settings.zone
        with suppress(KvstoreError, OSError, ValueError, AttributeError):
            connection = await self.health(server, self._lifetime, PROBE_TIMEOUT)
            health = json.loads(connection.take())
            if connection.status == 200 and health.get("role") != "host":
                distance = monotonic() - started + (0 if not zone or health.get("zone") == zone else PROBE_TIMEOUT)
        self._distances[server] = distance
        done.set()

    def _close_idle(self, server: Server, before: float = inf, node: bytes | None = None) -> None:
        with self._mutex:
            idle, server.idle = server.idle, []
            for connection in idle:
                if connection.heard_at <= before or connection.node == node:
                    connection.close()
                else:
                    server.idle.append(connection)
