"""Leases that renew themselves, and the queue of a lock."""
import asyncio
from collections.abc import Coroutine
from contextlib import suppress
from time import monotonic
from typing import Any, Self

from ._caller import Call, Caller, logger, post
from ._errors import CompactedError, KvstoreError, LeaseNotFoundError
from ._reads import Reads
from ._txn import Condition, Key
from ._types import Item, duration

TRUSTED_SHARE = 0.9  # of the TTL; the rest allows for clock drift, and for the holder to stop


class AsyncLease:
    """A lease that is renewed in the background.  Its end deletes the keys that were put with it."""

    def __init__(self, caller: Caller, lease: int, ttl: float, sent: float) -> None:
        self.id = lease
        """Pass this to `put()`."""
        self._caller, self._ttl = caller, ttl
        self._trusted_until = sent + ttl * TRUSTED_SHARE
        self._ended = asyncio.Event()
        self._tasks: list[asyncio.Task[None]] = []
        self._end_with(self._renew(sent))

    @property
    def held(self) -> bool:
        """False once it was lost or released.  It never becomes true again."""
        return not self._ended.is_set() and monotonic() < self._trusted_until

    async def wait_lost(self, timeout: float | None = None) -> bool:
        """Waits until it is lost or released.  Returns False if it is still held at the timeout."""
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                await self._ended.wait()
        return not self.held

    @classmethod
    async def _grant(cls, caller: Caller, ttl: float) -> Self:
        call = post("/leases", {"ttl": duration(ttl)})
        return cls(caller, (await caller.run(call))["id"], ttl, call.sent)

    async def _revoke(self) -> None:
        self._end()
        try:
            timeout = min(self._caller.timeout, self._ttl)
            await self._caller.run(Call("DELETE", f"/leases/{self.id}", timeout=timeout))
        except KvstoreError as error:
            if error.code not in ("lease_not_found", "closed"):
                logger.warning("lease %d was not revoked, and will expire: %s", self.id, error)

    def _end_with(self, work: Coroutine[Any, Any, None]) -> "asyncio.Task[None]":
        self._tasks.append(task := self._caller.spawn(work))
        task.add_done_callback(self._end)
        return task

    def _end(self, task: "asyncio.Task[None] | None" = None) -> None:
        if task and not task.cancelled() and (error := task.exception()):
            logger.warning("lease %d is lost: %s", self.id, str(error) or "it was not renewed in time")
        self._ended.set()
        for other in self._tasks:
            other.cancel()

    async def _renew(self, sent: float) -> None:
        while True:
            await asyncio.sleep(sent + self._ttl / 3 - monotonic())
            left = self._trusted_until - monotonic()
            call = Call("POST", f"/leases/{self.id}/keepalive", timeout=left)
            async with asyncio.timeout(left):
                await self._caller.run(call)
            if not self.held:
                raise TimeoutError
            sent = call.sent
            self._trusted_until = sent + self._ttl * TRUSTED_SHARE


class AsyncLock(AsyncLease):
    """A lock that is held, or an election that was won."""

    key: str
    """The holder's key."""
    fencing_token: int
    """Each later holder has a higher one."""

    @property
    def guard(self) -> Condition:
        """A condition for transactions that holds only while the lock does."""
        return Key(self.key).create_revision == self.fencing_token

    async def _abandon(self) -> None:
        """Leaves the queue.  An outage must not hold up a caller that has given up."""
        await asyncio.wait([self._caller.spawn(self._revoke())], timeout=1)

    async def _acquire(self, name: str, own: Item) -> bool:
        """Returns False if the place in the queue was lost."""
        self.key, self.fencing_token = own.key, own.create_revision
        decided = asyncio.Event()
        task = self._end_with(self._follow_queue(name, decided))
        task.add_done_callback(lambda _: decided.set())
        await decided.wait()
        if task.done() and not task.cancelled():
            task.result()
        return self.held

    async def _follow_queue(self, name: str, is_first: asyncio.Event) -> None:
        while self.held:
            queue, revision = await wait_for_queue(self._caller, name)
            ahead = [item for item in queue if item.create_revision <= self.fencing_token]
            if not ahead or ahead.pop().key != self.key:
                raise LeaseNotFoundError(f"the key {self.key!r} was deleted", "lease_not_found")
            if not ahead:
                is_first.set()
            await Reads(self._caller).wait_for_change(ahead[-1].key if ahead else self.key, revision)


async def read_queue(caller: Caller, name: str) -> tuple[list[Item], int]:
    """Returns the holder and the waiters in order.  etcd's clients write the lease in hexadecimal."""
    items, revision = await Reads(caller).snapshot(f"{name}/")
    queue = [item for item in items
             if item.lease and item.key in (f"{name}/{item.lease}", f"{name}/{item.lease:x}")]
    return sorted(queue, key=lambda item: item.create_revision), revision


async def wait_for_queue(caller: Caller, name: str) -> tuple[list[Item], int]:
    while True:
        try:
            with suppress(CompactedError):
                return await read_queue(caller, name)
        except KvstoreError as error:
            caller.outlast(error)
