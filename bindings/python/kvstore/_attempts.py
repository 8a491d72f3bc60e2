"""Failover and safe retries of one call.  bindings/BEHAVIOR.md has the rules."""
import errno
import json
from copy import copy
from dataclasses import dataclass
from math import ceil, inf
from time import monotonic
from typing import Any

from ._call import LOGIN, SHARED, WATCH, Call, header
from ._cluster import SITE
from ._errors import ConditionFailedError, KvstoreError, UnavailableError, error_of
from ._http import MIB, Connection, Server, from_network
from ._runtime import backoff
from ._scope import Lane, Scope, unavailable
from ._session import Session
from ._state import ClientState

PARALLEL_MAX = 3
CROWD = 64  # further calls for leases would need too many descriptors to overlap
PATIENCE_MIN = 1
SLOW_LINK = 32 << 10  # bytes per second; a second copy of a request would compete for it
ATTEMPT_TIME_MIN, ATTEMPT_TIME_MAX = 0.25, 86_400
NO_KEYSPACE = "keyspace_not_found"
_decode = json.JSONDecoder().raw_decode


class _Retry(KvstoreError):
    """An attempt failed, and another may succeed.  If none does, a cause is the final error."""


class _Refused(_Retry):
    """Only another server, or a change of the setup, can help."""


@dataclass(slots=True, eq=False)
class _Attempt:
    connection: Connection
    token: str
    sent: float
    ends: float
    is_late: bool = False


class Attempts:
    """A late attempt continues beside the next one, and the first result counts."""

    _rounds = _refusals = 0
    _next_at = 0.0
    _verdict: KvstoreError | None = None  # final, unless an attempt in progress succeeds

    def __init__(self, state: ClientState, session: Session | None, call: Call, scope: Scope,
                 seeks_leader: bool = False) -> None:
        self._state, self._cluster, self._call, self._scope = state, state.cluster, call, scope
        self._session, self._seeks_leader = session, seeks_leader
        self._is_persistent = bool(scope.lane) and state.has_succeeded
        self._is_near = state.settings.zone is not None and call.method == "GET"
        self._patience = self._share = min(scope.timeout, state.settings.timeout) / 3 + call.size / MIB
        if call.size < MIB:
            # A login is expensive to repeat, and a closing client waits only a second for its revocations.
            factor = 2 if call.path == LOGIN else 0.5 if scope.lane == Lane.REVOCATION else 1
            self._patience = min(self._share, factor * max(PATIENCE_MIN, 3 * self._cluster.latency))
        is_crowded = scope.lane and scope.lane >= Lane.RENEWAL and len(state.slots[scope.lane].holders) > CROWD
        self._parallel_max = 1 if is_crowded else PARALLEL_MAX
        self._pending: list[_Attempt] = []
        self._untried: list[Server] = []
        self._failures: dict[Server, _Retry] = {}

    async def run(self) -> Any:
        scope, pending, runtime = self._scope, self._pending, self._state.runtime
        # A shorter attempt would only make the outcome unknown.
        last_start = self._call.deadline - min(scope.timeout / 10, ATTEMPT_TIME_MIN)
        try:
            while True:
                now = monotonic()
                may_start = now < last_start and len(pending) < self._parallel_max and not self._verdict
                if may_start and now >= self._next_at:
                    await self._start()
                elif pending:
                    await self._poll(self._next_at if may_start else inf)
                    for attempt in pending.copy():
                        if (result := self._check(attempt)) is not None:
                            return result
                elif may_start:
                    await runtime.sleep(scope, min(self._next_at, last_start))
                else:
                    raise self._verdict or self._exhausted()
        finally:
            for attempt in pending:
                self._abandon(attempt)

    async def _poll(self, until: float) -> None:
        connections = []
        for attempt in self._pending:
            if self._is_over(attempt.connection):
                return
            until = min(until, attempt.ends)
            connections.append(attempt.connection)
        try:
            await self._state.runtime.poll(self._scope, until, connections)
        except BaseException:
            # The caller's own deadline may be shorter than our patience.  Locks cancel their watches routinely.
            if not self._scope.lane or monotonic() > self._pending[0].sent + 0.1:
                self._demote_pending()
            raise

    def _demote_pending(self) -> None:
        for attempt in self._pending:
            if not attempt.is_late:
                attempt.is_late = True
                self._cluster.demote(attempt.connection, attempt.sent)

    async def _start(self) -> None:
        call, cluster, session = self._call, self._cluster, self._session
        if self._pending and not self._pending[-1].is_late:
            sending = self._state.bytes_in_progress() / SLOW_LINK
            self._next_at = self._pending[-1].sent + min(self._share, self._patience + sending)
            if monotonic() < self._next_at:
                return
        self._demote_pending()
        if call.is_deserted:
            raise KvstoreError("a caller has left", "closed")
        if call.path == WATCH and monotonic() < cluster.watches_paused_until:
            self._next_at = cluster.watches_paused_until
            return
        if not self._untried:
            self._untried = (await cluster.nearest(self._scope) if self._is_near else cluster.servers)[::-1]
            self._rounds += 1
        server = self._untried.pop()
        token = await session.token(call, self._scope) if session and call.path != LOGIN else ""
        self._scope.check()
        now = monotonic()
        limit = min(call.deadline - now, ATTEMPT_TIME_MAX)
        if len(self._pending) == self._parallel_max - 1:  # the last one makes room for further servers
            limit = min(limit, min(self._share, 2 * self._patience) * (1 if self._pending else 1 + call.attempts))
        if limit <= 0:
            return
        head = self._head(server, token, limit)
        try:
            connection = cluster.connection(server, limit)
        except OSError as error:  # out of descriptors
            return self._note(server, self._lost(from_network(error)))
        self._pending.append(_Attempt(connection, token, now, now + limit))
        self._next_at = now + self._patience
        call.attempts += 1
        if call.upload:
            connection.send(head, call.upload())
        else:
            connection.send(head + call.body)

    def _head(self, server: Server, token: str, limit: float) -> bytes:
        call = self._call
        # The server's timeout is shorter, so that it can say what happened.
        timeout_ms = ceil((limit * 0.9 if limit > 1 else max(limit / 2, limit - 0.1)) * 1000)
        head = (f"{call.method} {server.path}{self._state.settings.root}{call.path}?timeout={timeout_ms}ms"
                f"{'&forward=false' if self._seeks_leader and self._rounds == 1 else ''}{call.query}"
                f" HTTP/1.1\r\nHost: {server.authority}\r\nUser-Agent: kvstore-python\r\n{call.headers}")
        if call.method in ("PUT", "POST"):
            head += f"Content-Length: {call.size}\r\n"
        if token:
            head += f"Authorization: Bearer {token}\r\n"
        if self._cluster.id:
            head += header("X-Kvstore-Cluster", self._cluster.id)
        if call.idempotency_key:
            head += f"{header('Idempotency-Key', call.idempotency_key)}Idempotency-Revision: {call.revision}\r\n"
        return f"{head}\r\n".encode()

    def _is_over(self, response: Connection) -> bool:
        if response.is_complete or response.error:
            return True
        return 0 < response.status < 300 and (self._call.streams or b"X-Kvstore-Cluster" not in response.headers)

    def _check(self, attempt: _Attempt) -> Any:
        """Returns the call's result, if this attempt has it."""
        response, call = attempt.connection, self._call
        if not self._is_over(response):
            if response.status and b"X-Kvstore-Cluster" in response.headers:  # its bytes keep arriving
                attempt.ends = max(attempt.ends, response.heard_at + self._share)
                self._next_at = max(self._next_at, response.heard_at + self._patience)
            if monotonic() < attempt.ends:
                return None
        self._pending.remove(attempt)
        try:
            result = self._result(attempt)
        except _Retry as failure:
            if failure.code in ("not_leader", "invalid_token"):
                self._cluster.recycle(response)
            else:
                response.close()
                self._cluster.demote(response, attempt.sent)
            return self._note(response.server, failure)
        except KvstoreError as error:
            self._accept(attempt)
            self._cluster.recycle(response)
            if not call.is_write or isinstance(error, ConditionFailedError):
                raise
            return self._decide(error)
        except BaseException:  # from a signal handler
            self._abandon(attempt)
            raise
        self._accept(attempt)
        self._state.note_success(call)
        if call.streams:
            self._cluster.add_stream(response, is_watch=call.path == WATCH)
        else:
            self._cluster.recycle(response)
        return result

    def _accept(self, attempt: _Attempt) -> None:
        call, response = self._call, attempt.connection
        call.sent, call.store_revision = attempt.sent, response.revision
        call.role = response.headers.get(SITE, b"").decode("latin1").partition(" ")[0]
        if call.size < MIB and call.path != LOGIN:
            self._cluster.latency = response.heard_at - attempt.sent
        if call.attempts > 1 and not self._is_near:
            self._cluster.promote(response.server)

    def _abandon(self, attempt: _Attempt) -> None:
        attempt.connection.close()
        self._call.may_have_happened |= self._call.is_write and attempt.connection.was_sent

    def _decide(self, error: KvstoreError) -> None:
        self._verdict = self._verdict or error
        for attempt in self._pending:
            attempt.ends = min(attempt.ends, monotonic() + self._share)

    def _note(self, server: Server, failure: _Retry) -> None:
        if self._call.path == SHARED and failure.code.startswith("http_"):
            raise failure
        self._failures[server] = failure
        if self._call.path == SHARED and not self._pending:
            raise self._exhausted()
        self._refusals += isinstance(failure, _Refused)
        self._next_at = 0 if self._untried else monotonic() + backoff(self._rounds - 1)
        if absence := self._absence():
            return self._decide(absence)
        # A single address gets a second try, which may reach another node.
        if self._refusals > 1 and not self._is_persistent and all(
                isinstance(self._failures.get(each), _Refused) for each in self._cluster.servers):
            self._decide(self._exhausted())

    def _absence(self) -> KvstoreError | None:
        """Returns an error if all servers lack the keyspace.  A silent one counts unless the client has a cluster."""
        failures = [self._failures.get(each) for each in self._cluster.servers]
        if all(each and (each.code == NO_KEYSPACE or not (each.code or self._cluster.id)) for each in failures):
            return next((KvstoreError(str(each), each.code) for each in failures if each and each.code), None)
        return None

    def _exhausted(self) -> KvstoreError:
        failures = [*self._failures.values()]
        reasons = "; ".join(f"{server.url}: {failure}" for server, failure in self._failures.items())
        for failure in failures:
            if isinstance(failure.__cause__, KvstoreError):
                return failure.__cause__
        if failures and all(isinstance(failure, _Refused) for failure in failures):
            return KvstoreError(reasons, next((each.code for each in failures if each.code != NO_KEYSPACE), NO_KEYSPACE))
        if not reasons and isinstance(self._call.failure, UnavailableError):
            return copy(self._call.failure)
        return unavailable(self._scope, reasons or "no response in time")

    def _result(self, attempt: _Attempt) -> Any:
        call, response = self._call, attempt.connection
        if isinstance(response.error, KvstoreError):
            raise response.error
        is_marked, status = b"X-Kvstore-Cluster" in response.headers, response.status
        if not (response.is_complete or (0 < status < 300 and (call.streams or not is_marked))):
            call.may_have_happened |= call.is_write and response.was_sent
            raise self._lost(response.error)
        if not self._cluster.observe(response):
            call.may_have_happened |= call.is_write and status != 421
            raise _Refused(f"it is not of the cluster {self._cluster.id}", "wrong_cluster")
        if is_marked and status < 300 and call.streams:
            return response
        try:
            document = _decode(response.take().decode())[0]
            error = document.get("error")
        except (ValueError, AttributeError, RecursionError):
            document = error = None
        if not (is_marked and status < 300 and document):
            raise self._refusal(attempt, error)
        for result in document["results"] if status == 207 else ():
            if call.path == "/batch" and result.get("error", {}).get("retryable"):
                call.may_have_happened = call.is_write
                raise _Retry(result["error"]["message"])
        return document

    def _lost(self, error: Exception | None) -> _Retry:
        if isinstance(error, OSError) and error.errno in (errno.EMFILE, errno.ENFILE) and self._call.path != WATCH:
            self._cluster.shed_watches()
        return _Retry(str(error or "no response in time"))

    def _refusal(self, attempt: _Attempt, error: Any) -> KvstoreError:
        call, status, session = self._call, attempt.connection.status, self._session
        if not isinstance(error, dict) or "committed" not in error:
            is_refused = 300 <= status < 500
            call.may_have_happened |= call.is_write and not is_refused
            kind = _Refused if is_refused and status not in (408, 429) and not self._is_persistent else _Retry
            return kind(f"HTTP {status}{' (too large)' * (status == 413)}, not from kvstore's HTTP API", f"http_{status}")
        for host in error.get("hosts", ()):
            self._cluster.learn(host.get("api_address", ""), bool(attempt.connection.server.tls))
        retry, final = _Retry(error["message"], error["code"]), error_of(error, status)
        if error["code"] == "request_too_old":
            return final
        if error["code"] == NO_KEYSPACE and attempt.connection.headers.get(SITE) == b"absent":  # the primary may have it
            return _Refused(error["message"], NO_KEYSPACE)
        if error["code"] == "wrong_cluster" and self._cluster.moves:  # the request named the cluster that the client has left
            self._untried.append(attempt.connection.server)
            return retry
        if error["committed"] != "no":
            call.may_have_happened = call.is_write
            return retry
        if status == 401 and session and attempt.token:
            if session.replace(attempt.token, call):
                return retry
            if self._is_persistent and session.follows_file:  # which may be about to change
                retry.__cause__ = final
                return retry
        self._state.has_succeeded |= error["code"] == "not_found"
        return retry if error["retryable"] else final
