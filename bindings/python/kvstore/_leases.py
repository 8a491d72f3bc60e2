"""Leases that renew themselves."""
from collections.abc import Awaitable, Callable
from math import inf
from time import monotonic
from typing import Self

from ._call import Call, post
from ._caller import Caller
from ._errors import KvstoreError, UnavailableError
from ._scope import Lane, Scope, Signal
from ._state import logger
from ._types import Document, duration

TRUSTED_SHARE = 0.9  # of the TTL; the rest allows for clock drift, and for the holder to stop


class AsyncLease:
    """A lease that is renewed in the background.  Its end deletes the keys that were put with it."""

    def __init__(self, caller: Caller, lease: int, ttl: float, sent: float) -> None:
        self.id = lease
        """Pass this to `put()`."""
        self._caller, self._ttl, self._renewed = caller, ttl, sent
        self._ended, self._revoked = Signal(), Signal()
        self._scope = caller.scope.until(self._ended)
        self._first_revocation = iter([True])  # taking it is atomic
        self._was_held = False
        caller.runtime.spawn(self._end_with(self._renew))

    @property
    def held(self) -> bool:
        """False once it was lost or released.  It never becomes true again."""
        return not (self._ended.is_set or self._caller.closed.is_set) and monotonic() < self._trusted_until()

    async def wait_lost(self, timeout: float | None = None) -> bool:
        """Waits until it is lost or released.  Returns False if it is still held at the timeout."""
        await self._caller.runtime.sleep(Scope(0), inf if timeout is None else monotonic() + timeout,
                                         self._ended, self._caller.closed)
        return not self.held

    async def release(self) -> bool:
        """Revokes it, even if the caller is cancelled.  Returns False if it had been lost before.

        A further call only repeats the result, also after a `with` block.  In an outage, the lease expires.
        """
        await self._caller.runtime.finish([self._begin_revocation()], monotonic() + self._scope.timeout)
        return self._was_held

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.release()

    @classmethod
    async def _grant(cls, caller: Caller, scope: Scope, ttl: float) -> Self:
        call = post("/leases", {"ttl": duration(ttl)})
        return cls(caller, (await caller.run(call, scope))["id"], ttl, call.sent)

    def _trusted_until(self) -> float:
        return self._renewed + self._ttl * TRUSTED_SHARE

    def _begin_revocation(self) -> Signal:
        if not self._caller.runtime.is_usable():  # a forked child leaves it to its parent
            self._revoked.set()
        elif not self._revoked.is_set:  # each step can be repeated after an interruption
            if self.held:
                self._was_held = True
            self._ended.set(KvstoreError(f"lease {self.id} was released", "closed"))
            self._caller.revocations.add(self._begin_revocation)
            self._caller.runtime.spawn(self._revoke(), may_block=True)
        return self._revoked

    async def _revoke(self) -> None:
        if not next(self._first_revocation, False):
            return
        scope = self._caller.lingering._replace(timeout=min(self._scope.timeout, self._ttl))
        call = Call("DELETE", f"/leases/{self.id}", is_write=True)
        try:
            revoked = await self._caller.run(call, scope)
            if self._was_held:
                self._was_held = await self._was_intact(revoked, scope)
        except KvstoreError as error:
            if error.code == "lease_not_found":
                self._was_held &= call.may_have_happened
            elif error.code != "closed":
                logger.warning("lease %d was not revoked, and will expire: %s", self.id, error)
        finally:
            self._caller.revocations.discard(self._begin_revocation)
            self._revoked.set()

    async def _was_intact(self, revoked: Document, scope: Scope) -> bool:
        return True

    async def _end_with(self, work: Callable[[], Awaitable[None]]) -> None:
        try:
            await work()
        except KvstoreError as error:
            self._lose(error)
        finally:
            self._ended.set(KvstoreError(f"lease {self.id} is no longer renewed", "closed"))

    def _lose(self, reason: KvstoreError) -> None:
        is_news = not self._ended.is_set and reason.code != "closed"
        self._ended.set(reason)
        if is_news:
            logger.warning("lease %d is lost: %s", self.id, reason)

    async def _renew(self) -> None:
        while True:
            await self._caller.runtime.sleep(self._scope, self._renewed + self._ttl / 3)
            call, deadline = Call("POST", f"/leases/{self.id}/keepalive"), self._trusted_until()
            scope = self._scope._replace(timeout=deadline - monotonic(), lane=Lane.RENEWAL, deadline=deadline)
            try:
                scope.check()
                await self._caller.run(call, scope)
                scope.check()
            except TimeoutError:
                raise UnavailableError("it was not renewed in time", "unavailable") from None
            self._renewed = call.sent
