"""Takes a call from a standby to its primary.  See "Two sites" in bindings/BEHAVIOR.md."""
import threading
from contextlib import suppress
from enum import IntEnum
from math import inf
from time import monotonic
from typing import Any

from ._attempts import Attempts
from ._call import Call, header
from ._cluster import site_of
from ._errors import KvstoreError, UnauthenticatedError
from ._http import Connection, Server
from ._runtime import backoff
from ._scope import Lane, Scope, Signal, unavailable
from ._session import Session
from ._state import ClientState

SEARCH_TIMEOUT, SEARCH_INTERVAL = 2, 5
COPIES = "standby", "separate"
NO_PRIMARY = "no primary responds, and a standby may have old data: to accept that, use the consistency stale, or name only the standby"


class _Found(IntEnum):
    """The result of a search that finds no new primary.  Later values take precedence."""

    ONLY_OWN = 0
    UNKNOWN = 1
    SWITCHING = 2


class _Search:
    def __init__(self, servers: list[Server], moves: int) -> None:
        self.started, self.moves, self.done = monotonic(), moves, Signal()
        self.found, self.pending = dict.fromkeys(servers, _Found.UNKNOWN), set(servers)
        self.is_demoted = False  # the client's cluster was the last primary
        self.switching: set[str] = set()  # ids of clusters
        self.without_role: dict[Server, str] = {}  # the cluster of each server that does not host the keyspace

    def result(self) -> _Found:
        return max(self.found.values())


class Sites:
    def __init__(self, state: ClientState, session: Session | None) -> None:
        self._state, self._session, self._cluster, self._mutex = state, session, state.cluster, threading.RLock()
        self._latest: _Search | None = None

    async def run(self, call: Call, scope: Scope, seeks_leader: bool = False) -> Any:
        while True:
            moves, call.role = self._cluster.moves, ""
            try:
                result = await Attempts(self._state, self._session, call, scope, seeks_leader).run()
            except KvstoreError as error:
                is_about_site = error.code in ("standby", "wrong_cluster") or isinstance(error, UnauthenticatedError)
                refusal = str(error) if error.code == "standby" else ""
                if not ((call.role in COPIES or is_about_site) and await self._repeats(call, scope, moves, refusal, is_answer=not is_about_site)):
                    raise
            else:
                if not (call.role in COPIES and await self._discards(result, call, scope, moves)):
                    return result
            call.may_log_in_again, seeks_leader = True, False  # a session belongs to one cluster

    async def _discards(self, result: Any, call: Call, scope: Scope, moves: int) -> bool:
        if call.is_write:  # a batch reports the refusal for each operation
            errors = [each.get("error", {}) for each in result.get("results", ())]
            refusals = [error["message"] for error in errors if error.get("code") == "standby"]
            call.may_have_happened |= 0 < len(refusals) < len(errors)
            return bool(refusals) and await self._repeats(call, scope, moves, refusals[0])
        discards = True
        try:
            return (discards := await self._repeats(call, scope, moves, "", is_answer=True))
        finally:
            if discards and call.streams:
                result.close()

    async def _repeats(self, call: Call, scope: Scope, moves: int, refusal: str, is_answer: bool = False) -> bool:
        """Returns True if the client has moved, or if the call has waited for a primary."""
        if self._cluster.moves != moves or self._state.settings.cluster:
            return self._cluster.moves != moves
        reason = ""
        if is_answer and call.needs_primary():
            search = await self._search(call, scope, moves, (inf, 0, 0))
            if self._cluster.moves == moves and not await self._may_read_standby(search, call, scope):
                reason = NO_PRIMARY
        elif call.role == "standby":
            search = await self._search(call, scope, moves, (0, 0, 0) if refusal else (inf, SEARCH_INTERVAL, 0))
            if refusal and search.result() >= (_Found.UNKNOWN if scope.lane == Lane.RENEWAL else _Found.SWITCHING):
                reason = f"{refusal}; no other site has taken over yet: see 'mirror status'"
        if reason and self._cluster.moves == moves:
            call.failure = unavailable(scope, reason)
            await self._state.runtime.sleep(scope, min(call.deadline, monotonic() + backoff(call.attempts - 1)))
        return bool(reason) or self._cluster.moves != moves

    async def _may_read_standby(self, search: _Search, call: Call, scope: Scope) -> bool:
        """Returns True if no server of the client can have newer data than its cluster, a standby."""
        if _Found.UNKNOWN in search.found.values():  # they may be its own members
            status = Call("GET", "/cluster/status", deadline=min(call.deadline, monotonic() + SEARCH_TIMEOUT))
            with suppress(KvstoreError):
                members = (await Attempts(self._state, self._session, status, scope).run()).get("members", ())
                own = {address for member in members for address in member.get("api_addresses", {}).values()}
                listed = [server for server in search.found if server.authority in own]
                # Behind a tunnel, its addresses mean other servers to this client.
                if any(search.found[server] != _Found.UNKNOWN for server in listed):
                    search.found.update(dict.fromkeys(listed, _Found.ONLY_OWN))
        return _Found.UNKNOWN not in search.found.values() and (search.result() == _Found.ONLY_OWN or search.is_demoted)

    async def _search(self, call: Call, scope: Scope, moves: int, validities: tuple[float, ...]) -> _Search:
        """Asks all servers for their cluster.  Calls share a search that began after their requests.

        An earlier search is good for the seconds in `validities`, by its result.
        """
        runtime, until = self._state.runtime, (monotonic() + call.deadline) / 2
        while True:
            with self._mutex:
                search, now = self._latest, monotonic()
                if search and search.moves != moves:
                    search = None
                if search and (search.done.is_set or now >= search.started + SEARCH_TIMEOUT):
                    if search.started + validities[search.result()] >= call.sent:
                        return search
                    search = None
                servers = [] if search else self._cluster.servers
                search = self._latest = search or _Search(servers, moves)
            for server in servers:
                runtime.spawn(self._ask(server, search), may_block=True)
            await runtime.sleep(scope, min(until, search.started + SEARCH_TIMEOUT), search.done)
            if self._cluster.moves != moves or monotonic() >= until:
                return search

    async def _ask(self, server: Server, search: _Search) -> None:
        """The hosts that the server names join the search."""
        cluster = self._cluster
        with suppress(KvstoreError, OSError, ValueError):
            response = await cluster.health(server, self._state.lingering, SEARCH_TIMEOUT, header("X-Kvstore-Cluster", cluster.id))
            if its_id := response.headers.get(b"X-Kvstore-Cluster", b"").decode("latin1"):
                self._note(search, server, its_id, response)
        with self._mutex:
            is_over = cluster.moves != search.moves or monotonic() >= search.started + SEARCH_TIMEOUT
            hosts = [] if is_over else [each for each in cluster.servers if each not in search.found]
            search.found = search.found | dict.fromkeys(hosts, _Found.UNKNOWN)  # other threads may be iterating
            search.pending = search.pending - {server} | {*hosts}
            is_done = is_over or not search.pending
        for host in hosts:
            self._state.runtime.spawn(self._ask(host, search), may_block=True)
        if is_done:
            search.done.set()

    def _note(self, search: _Search, server: Server, its_id: str, response: Connection) -> None:
        cluster, (role, _, primaries) = self._cluster, site_of(response)
        is_own = cluster.observe(response)
        with self._mutex:
            if is_own:
                search.is_demoted |= role == "standby" and primaries[0] == cluster.id
                search.found[server] = _Found.ONLY_OWN
            elif role == "standby" and primaries[0] in (cluster.id, its_id):
                search.found[server] = _Found.SWITCHING
                search.switching.add(its_id)
            elif not role:
                search.without_role[server] = its_id
            for other, its_cluster in search.without_role.items():
                if its_cluster in search.switching:
                    search.found[other] = _Found.SWITCHING
