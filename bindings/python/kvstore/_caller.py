"""Failover, safe retries and logins.  docs/client-rules.md has the rules."""
import asyncio
import json
import logging
import random
import re
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from math import inf
from time import monotonic
from typing import Any
from urllib.parse import quote
from weakref import WeakSet

import aiohttp
from yarl import URL

from ._errors import (ConditionFailedError, KvstoreError, UnavailableError, UnknownOutcomeError,
                      error_of, unknown_outcome)
from ._settings import TlsFolder, server_url
from ._types import Document, duration, key_bytes

logger = logging.getLogger("kvstore")

MIB = 1 << 20
LEARNED_SERVERS_MAX = 16
REVISION_AGE_MAX = 10
PROBE_INTERVAL, PROBE_TIMEOUT = 30, 1
NETWORK_ERRORS = (aiohttp.ClientError, aiohttp.http.HttpProcessingError, OSError)


@dataclass(slots=True)
class Call:
    """A request, and the state of its attempts."""

    method: str
    path: str
    query: Document = field(default_factory=dict)
    body: bytes | Callable[[], AsyncIterator[bytes]] | None = None
    headers: dict[str, str] = field(default_factory=dict)
    size: int = 0
    idempotency_key: str = ""  # only writes of keys have one
    timeout: float | None = None
    streams: bool = False  # return the open response instead of its document
    revision: int = 0
    may_have_happened: bool = False
    may_log_in_again: bool = True
    source_error: Exception | None = None  # why `body` could not be read
    server: str = ""  # of the latest attempt
    sent: float = 0  # likewise


def post(path: str, document: Document, **options: Any) -> Call:
    return Call("POST", path, {}, json.dumps(document).encode(),
                {"Content-Type": "application/json"}, **options)


async def pause(attempt: int) -> None:
    await asyncio.sleep(random.uniform(0.5, 1) * min(0.05 * 2 ** min(attempt, 10), 0.5))


class _Retry(KvstoreError):
    """An attempt failed, and another may succeed."""


class _WrongServer(_Retry):
    """Only another server can help."""


class _ConnectionLost(aiohttp.ClientError):
    pass


async def _without_retry(request: aiohttp.ClientRequest,
                         send: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
    # aiohttp would repeat the request, and hide that the first one may have taken effect.
    try:
        return await send(request)
    except aiohttp.ClientConnectorError:
        raise
    except (aiohttp.ClientOSError, aiohttp.ServerDisconnectedError) as error:
        raise _ConnectionLost(str(error)) from error


class Caller:
    def __init__(self, servers: list[str], *, timeout: float, keyspace: str, cluster: str,
                 tls: TlsFolder | None, token: str, login: Document | None, zone: str | None) -> None:
        """`zone` is None unless reads go to the nearest server."""
        self.timeout = timeout
        self._has_secret = bool(token or login)
        self._servers = list(dict.fromkeys(server_url(s, bool(tls), self._has_secret) for s in servers))
        self._learned: list[str] = []
        self._root = "/api/v1" + (f"/keyspaces/{quote(keyspace, safe='')}" if keyspace else "")
        self._cluster, self._tls, self._zone = cluster.lower(), tls, zone
        self._token, self._login, self._renew_at = token, login, inf
        self._login_lock = asyncio.Lock()
        self._revision, self._term, self._searched_term = 1, 0, 0
        self._distances: dict[str, float] = {}
        self._probe_at = self._heard_at = -inf
        self._streams: WeakSet[aiohttp.ClientResponse] = WeakSet()
        self._session: aiohttp.ClientSession | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self._has_succeeded = self._is_closed = False

    def spawn(self, work: Coroutine[Any, Any, None]) -> "asyncio.Task[None]":
        """Starts a task that close() cancels."""
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def close(self) -> None:
        self._is_closed = True
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        for response in self._streams:
            response.close()
        if self._session:
            await self._session.close()

    def outlast(self, error: KvstoreError) -> None:
        """Raises the error, unless it is an outage that a watch or a lock should wait out."""
        if not (self._has_succeeded and isinstance(error, (UnavailableError, UnknownOutcomeError))):
            raise error
        logger.warning("waiting for the cluster: %s", error)

    def demote(self, server: str) -> None:
        self._servers.sort(key=server.__eq__)
        self._distances.pop(server, None)

    async def revision(self) -> int:
        """Returns the cluster's revision.  Every user may read an empty range."""
        page = await self.run(Call("GET", "/kv", {"start": 0, "end": 0, "consistency": "linearizable"}))
        return int(page["revision"])

    async def run(self, call: Call) -> Any:
        started = monotonic()
        if repeated := re.fullmatch(r"(.+);revision=(\d+)", call.idempotency_key):
            call.idempotency_key, call.revision, call.may_have_happened = repeated[1], int(repeated[2]), True
        elif call.idempotency_key:
            # With an old revision, the cluster could not tell whether a retry is safe.
            if monotonic() > self._heard_at + REVISION_AGE_MAX:
                await self.revision()
            call.revision = self._revision
        try:
            return await self._run_rounds(call, started)
        except KvstoreError as error:
            # A failed condition is the stored result of all attempts.
            if call.may_have_happened and not isinstance(error, ConditionFailedError):
                raise unknown_outcome(error, call.idempotency_key, call.revision) from None
            raise

    async def _run_rounds(self, call: Call, started: float) -> Any:
        timeout = self.timeout if call.timeout is None else call.timeout
        transfer = call.size / MIB
        deadline = started + timeout + transfer
        share = min(timeout, self.timeout) / 3 + transfer
        seeks_leader = (bool(call.idempotency_key) and self._searched_term != self._term
                        and call.size < MIB and len(self._servers) > 1)
        if seeks_leader:
            self._searched_term = self._term
        is_near = self._zone is not None and call.method == "GET"
        failures: dict[str, _Retry] = {}
        rounds = 0
        while monotonic() < deadline:
            for call.server in await self._nearest() if is_near else self._servers.copy():
                token = "" if call.path == "/auth/login" else await self._current_token(deadline)
                if (limit := min(share, deadline - monotonic())) <= 0:
                    break
                try:
                    result = await self._attempt(call, token, limit, seeks_leader and rounds == 0)
                except _Retry as failure:
                    failures[call.server] = failure
                    if failure.code != "not_leader":
                        self.demote(call.server)
                    continue
                if seeks_leader:
                    self._servers.sort(key=call.server.__ne__)
                self._has_succeeded = True
                return result
            if all(isinstance(failures.get(server), _WrongServer) for server in self._servers):
                raise KvstoreError(_reasons(failures), failures[self._servers[0]].code)
            await pause(rounds)
            rounds += 1
        raise UnavailableError(f"no success within {timeout:.3g} s: {_reasons(failures)}", "unavailable")

    async def _attempt(self, call: Call, token: str, limit: float, seeks_leader: bool) -> Any:
        call.sent = monotonic()
        headers = call.headers.copy()
        if token:
            headers["Authorization"] = f"Bearer {token}"
        if self._cluster:
            headers["X-Kvstore-Cluster"] = self._cluster
        if is_write := bool(call.idempotency_key):
            headers["Idempotency-Key"] = call.idempotency_key
            headers["Idempotency-Revision"] = str(call.revision)
        # The server's timeout is shorter, so that it can say what happened.
        target = f"{call.path}?timeout={duration(limit * 0.9)}{'&forward=false' if seeks_leader else ''}"
        for name, value in call.query.items():
            if value is not None:
                target += f"&{name}={quote(key_bytes(str(value)), safe='')}"
        try:
            async with asyncio.timeout(limit) as silence:
                response = await self._send(call.method, call.server, target, headers=headers,
                                            data=call.body() if callable(call.body) else call.body)
                is_ours = self._observe(response.headers)
                is_success = response.status < 300 and "X-Kvstore-Cluster" in response.headers
                if call.streams and is_success and is_ours:
                    self._streams.add(response)
                    return response
                document = await _read(response, silence, limit)
        except NETWORK_ERRORS as error:
            if call.source_error:
                raise KvstoreError(f"cannot read the value: {call.source_error}",
                                   "invalid_argument") from call.source_error
            call.may_have_happened |= is_write and not isinstance(error, aiohttp.ClientConnectorError)
            raise _Retry(str(error) or "no response in time") from error
        if not is_ours:
            call.may_have_happened |= is_write and response.status != 421
            raise _WrongServer(f"it is not of the cluster {self._cluster}", "wrong_cluster")
        if not is_success or not document:
            raise self._refusal(call, token, response.status, document.get("error"))
        for result in document["results"] if response.status == 207 else ():
            if result.get("error", {}).get("retryable"):
                call.may_have_happened = is_write
                raise _Retry(result["error"]["message"])
        return document

    async def _send(self, method: str, server: str, target: str, **options: Any) -> aiohttp.ClientResponse:
        if self._is_closed:
            raise KvstoreError("the client is closed", "closed")
        # With a limit on connections, watches could keep a lease from being renewed.
        self._session = self._session or aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(limit=0), timeout=aiohttp.ClientTimeout(),
            cookie_jar=aiohttp.DummyCookieJar(), middlewares=[_without_retry])
        return await self._session.request(
            method, URL(server + self._root + target, encoded=True), allow_redirects=False,
            ssl=self._tls.context() if self._tls else True, **options)

    def _observe(self, headers: Mapping[str, str]) -> bool:
        """Returns False for the response of another cluster."""
        cluster = headers.get("X-Kvstore-Cluster", self._cluster)
        self._cluster = self._cluster or cluster
        if cluster == self._cluster and "X-Kvstore-Revision" in headers:
            self._heard_at = monotonic()
            self._revision = max(self._revision, int(headers["X-Kvstore-Revision"]))
            self._term = max(self._term, int(headers.get("X-Kvstore-Term", 0)))
        return cluster == self._cluster

    def _refusal(self, call: Call, token: str, status: int, error: Any) -> KvstoreError:
        if not isinstance(error, dict) or "committed" not in error:
            is_refused = 300 <= status < 500
            call.may_have_happened |= bool(call.idempotency_key) and not is_refused
            kind = _WrongServer if is_refused and status != 429 else _Retry
            return kind(f"HTTP {status}, not from kvstore's HTTP API", f"http_{status}")
        retries = error["retryable"]
        if error["code"] == "request_too_old":
            if retries := not call.may_have_happened:
                call.revision = self._revision
        elif error["committed"] != "no":
            retries, call.may_have_happened = True, bool(call.idempotency_key)
        elif status == 401 and self._login and token and call.may_log_in_again:
            retries, call.may_log_in_again = True, False
            if self._token == token:
                self._token = ""
        for host in error.get("hosts", ()):
            with suppress(KeyError, ValueError):
                self._learn(server_url(call.server.split("//")[0] + "//" + host["api_address"],
                                       False, self._has_secret))
        return _Retry(error["message"], error["code"]) if retries else error_of(error, status)

    def _learn(self, server: str) -> None:
        if server not in self._servers:
            self._servers.append(server)
            self._learned.append(server)
        if len(self._learned) > LEARNED_SERVERS_MAX:
            self._servers.remove(self._learned.pop(0))

    async def _current_token(self, deadline: float) -> str:
        if self._login and not self._token:
            async with self._login_lock:
                if not self._token:
                    await self._log_in(max(0, deadline - monotonic()))
        elif monotonic() > self._renew_at:
            self._renew_at = monotonic() + self.timeout
            self.spawn(self._renew_session())
        return self._token

    async def _log_in(self, timeout: float) -> None:
        started = monotonic()
        session = await self.run(post("/auth/login", self._login or {}, timeout=timeout))
        self._token, self._renew_at = session["token"], started + session["ttl_ms"] / 1000 * 0.75

    async def _renew_session(self) -> None:
        with suppress(KvstoreError):  # a call reports it when the old session has ended
            await self._log_in(self.timeout)

    async def _nearest(self) -> list[str]:
        if monotonic() > self._probe_at:
            is_first, self._probe_at = self._probe_at == -inf, monotonic() + PROBE_INTERVAL
            probes = [self.spawn(self._probe(server)) for server in self._servers]
            if is_first:
                await asyncio.wait(probes, timeout=self.timeout / 4)
        return sorted(self._servers, key=lambda server: self._distances.get(server, inf))

    async def _probe(self, server: str) -> None:
        started, distance = monotonic(), inf
        with suppress(KvstoreError, *NETWORK_ERRORS):
            async with asyncio.timeout(PROBE_TIMEOUT) as silence:
                response = await self._send("GET", server, "/health")
                health = await _read(response, silence, PROBE_TIMEOUT)
            if response.status == 200 and health.get("role") != "host":
                is_in_zone = not self._zone or health.get("zone") == self._zone
                distance = monotonic() - started + (0 if is_in_zone else PROBE_TIMEOUT)
        self._distances[server] = distance


def _reasons(failures: dict[str, _Retry]) -> str:
    return "; ".join(f"{server}: {failure}" for server, failure in failures.items())


async def _read(response: aiohttp.ClientResponse, silence: asyncio.Timeout, limit: float) -> Document:
    pieces: list[bytes] = []
    async with response:
        while not response.content.at_eof():
            if pieces and response.content_length:  # otherwise it may be endless
                silence.reschedule(asyncio.get_running_loop().time() + limit)
            pieces.append(await response.content.readany())
    try:
        document = json.loads(b"".join(pieces))
    except ValueError:
        return {}
    return document if isinstance(document, dict) else {}
