"""Runs the calls of a client: their limits, their idempotency, and the end of the client."""
import re
from collections.abc import Callable
from time import monotonic
from typing import Any

from ._call import WATCH, Call
from ._errors import ConditionFailedError, KvstoreError, unknown_outcome
from ._http import MIB
from ._runtime import Runtime, Slots
from ._scope import Scope, Signal, unavailable
from ._session import Session
from ._settings import Settings, check_timeout
from ._sharing import SharedWrites
from ._sites import Sites
from ._state import WATCH_CALLS_MAX, ClientState

REVISION_AGE_MAX = 10
LINGER = 1  # how long a caller that has given up waits for a revocation


def revision_call() -> Call:
    """Every user may read an empty range."""
    return Call("GET", "/kv", "&start=0&end=0&consistency=linearizable")


class Caller(ClientState):
    def __init__(self, settings: Settings, runtime: Runtime) -> None:
        super().__init__(settings, runtime)
        self.revocations: set[Callable[[], Signal]] = set()
        """close() starts these, and waits for them."""
        self.session = Session(self, settings.user, settings.secret, self._send_login) if settings.secret else None
        self.sites = Sites(self, self.session)
        self._openings = Slots(runtime, WATCH_CALLS_MAX)  # open watches must not wait for new ones
        self.downloads = Slots(runtime, 4 * settings.concurrency)
        self._shared = SharedWrites(self, self.session)

    async def close(self) -> None:
        reason, until = KvstoreError("the client is closed", "closed"), monotonic() + LINGER
        self.closed.set(reason)
        try:
            await self.runtime.finish([revoke() for revoke in self.revocations.copy()], until)
        finally:
            self._ended.set(reason)
            self.cluster.close()
        await self.runtime.join()

    def scope_of(self, timeout: float | None) -> Scope:
        return self.scope if timeout is None else self.scope._replace(timeout=check_timeout(timeout))

    async def run(self, call: Call, scope: Scope) -> Any:
        call.deadline = monotonic() + scope.timeout + call.size / MIB
        if ";" in call.idempotency_key and (repeated := re.fullmatch(r"(.+);revision=(\d+)", call.idempotency_key)):
            call.idempotency_key, call.revision, call.may_have_happened = repeated[1], int(repeated[2]), True
        slots = self.uploads if call.upload else self._openings if call.path == WATCH else self.slots[scope.lane]
        try:
            if not (slots.try_enter(call) or await slots.enter(call, scope, call.deadline)):
                raise unavailable(scope, "it waited for earlier calls of this client")
            return await (self._write(call, scope) if call.idempotency_key else self.sites.run(call, scope))
        except KvstoreError as error:
            # A failed condition is the stored result of all attempts.
            if call.may_have_happened and call.idempotency_key and not isinstance(error, ConditionFailedError):
                raise unknown_outcome(error, call.idempotency_key, call.revision) from None
            raise
        finally:
            try:
                self._shared.writers.discard(call)
                slots.leave(call)
            except BaseException:  # from a signal handler
                slots.leave(call)
                raise

    async def _send_login(self, call: Call, scope: Scope) -> Any:
        return await self.sites.run(call, scope)

    async def _write(self, call: Call, scope: Scope) -> Any:
        cluster, spare_time, call.is_write = self.cluster, scope.timeout / 6, True
        if self.session and not call.revision:
            await self.session.token(call, scope)  # a login also gives the revision
        # With an old revision, the cluster could not tell whether a retry is safe.
        if not call.revision and monotonic() > cluster.heard_at + REVISION_AGE_MAX and cluster.latency < spare_time:
            read = revision_call()
            read.deadline, read.accepts_standby = call.deadline, True  # which then refuses the write itself
            await self.sites.run(read, scope)
        call.revision = call.revision or cluster.revision
        seeks_leader = (cluster.searched_term != cluster.term and len(cluster.servers) > 1
                        and call.size < MIB and cluster.latency * len(cluster.servers) < 2 * spare_time)
        if seeks_leader:
            cluster.searched_term = cluster.term
        elif call.operation and not scope.lane and cluster.latency < spare_time:
            self._shared.writers.add(call)
            if len(self._shared.writers) > 2 and (result := await self._shared.run(call, scope)):
                return result
        while True:
            try:
                return await self.sites.run(call, scope, seeks_leader)
            except KvstoreError as error:
                if error.code != "request_too_old" or call.may_have_happened:
                    raise
            if call.revision == cluster.revision:
                await self.runtime.pause(scope, call.attempts)
            call.revision = cluster.revision
