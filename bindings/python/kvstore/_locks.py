"""The queue of a lock."""
from contextlib import suppress
from math import inf
from time import monotonic
from typing import Self

from ._caller import LINGER, Caller
from ._errors import CompactedError, KvstoreError, LeaseNotFoundError
from ._leases import AsyncLease
from ._reads import Reads, at_revision
from ._scope import Lane, Scope, Signal
from ._txn import Condition, Key, Put
from ._types import Document, Item, Value, item_of
from ._watch import Watcher
from ._writes import put_call, txn_call

ONE_REVISION_KEYS_MAX = 1000  # a larger revocation may take several revisions


class AsyncLock(AsyncLease):
    """A lock that is held, or an election that was won."""

    _was_first = False
    key: str
    """The holder's key."""
    fencing_token: int
    """Each later holder has a higher one."""

    @property
    def guard(self) -> Condition:
        """A condition for transactions that holds only while the lock does."""
        own = Key(self.key)
        return Condition((own.create_revision == self.fencing_token)._compares + (own.lease == self.id)._compares)

    async def proclaim(self, value: Value, *, timeout: float | None = None) -> None:
        """Replaces the value that `leader()` returns.  Raises `LeaseNotFoundError` if the lock is lost."""
        call = txn_call([self.guard], [Put(self.key, value, lease=self.id)], [])
        if not (self.held and (await self._caller.run(call, self._caller.scope_of(timeout)))["succeeded"]):
            raise LeaseNotFoundError(f"the lock {self.key!r} is no longer held", "lease_not_found")

    @classmethod
    async def _acquire(cls, caller: Caller, scope: Scope, name: str, value: bytes, ttl: float,
                       waits: bool) -> Self | None:
        """Returns None if the lock is taken, and `waits` is false."""
        while True:
            try:
                lock = await cls._grant(caller, scope, ttl)
                try:
                    caller.revocations.add(lock._begin_revocation)
                    lock._was_first = await lock._queue(scope, name, value, waits)
                    return lock if lock._was_first else None
                finally:
                    if lock._was_first:
                        caller.revocations.discard(lock._begin_revocation)
                    else:
                        await caller.runtime.finish([lock._begin_revocation()], monotonic() + LINGER)
            except LeaseNotFoundError:
                pass  # the place in the queue was lost
            except KvstoreError as error:
                if not waits:
                    raise
                caller.outlast(error, scope)
            await caller.runtime.pause(scope)

    async def _queue(self, scope: Scope, name: str, value: bytes, waits: bool) -> bool:
        caller, is_first = self._caller, Signal()
        own = item_of(await caller.run(put_call(f"{name}/{self.id}", value, lease=self.id), scope))
        self.key, self.fencing_token = own.key, own.create_revision
        if not waits:
            queue, _ = await read_queue(caller, scope, name)
            if not (queue and self._owns(queue[0])):
                return False
            is_first.set()
        caller.runtime.spawn(self._end_with(lambda: self._follow_queue(name, is_first)))
        await caller.runtime.sleep(scope.until(self._ended), inf, is_first)
        if not self.held:
            raise LeaseNotFoundError("the lease has ended", "lease_not_found")
        return True

    def _owns(self, item: Item | None) -> bool:
        return item is not None and (item.create_revision, item.lease) == (self.fencing_token, self.id)

    async def _was_intact(self, revoked: Document, scope: Scope) -> bool:
        """The watch may not have reported the loss of the key yet."""
        if not (revoked["deleted"] and self._was_first):
            return False
        if revoked["deleted"] > ONE_REVISION_KEYS_MAX:
            return True
        with suppress(KvstoreError):
            return self._owns((await Reads(self._caller, scope).get(self.key, at_revision(revoked["revision"] - 1)))[0])
        return True

    async def _follow_queue(self, name: str, is_first: Signal) -> None:
        while True:
            queue, revision = await wait_for_queue(self._caller, self._scope, name)
            ahead = [item for item in queue if item.create_revision <= self.fencing_token]
            if not ahead or not self._owns(ahead.pop()):
                break
            if not ahead:
                is_first.set()
            watcher = Watcher(self._caller, self._scope, ahead[-1].key if ahead else self.key)
            if (change := await watcher.next_change(revision)) and not ahead and not self._owns(change.item):
                break
        self._lose(LeaseNotFoundError(f"the key {self.key!r} was deleted or put without its lease", "lease_not_found"))
        self._begin_revocation()  # or a put with the lease would bring the key back to the head of the queue


async def read_queue(caller: Caller, scope: Scope, name: str) -> tuple[list[Item], int]:
    """Returns the holder and the waiters in order.  etcd's clients write the lease in hexadecimal."""
    items, revision = await Reads(caller, scope).snapshot(f"{name}/")
    queue = [item for item in items
             if item.lease and item.key in (f"{name}/{item.lease}", f"{name}/{item.lease:x}")]
    return sorted(queue, key=lambda item: item.create_revision), revision


async def wait_for_queue(caller: Caller, scope: Scope, name: str) -> tuple[list[Item], int]:
    while True:
        try:
            with suppress(CompactedError):
                return await read_queue(caller, scope._replace(lane=Lane.WATCH), name)
        except KvstoreError as error:
            caller.outlast(error, scope)
