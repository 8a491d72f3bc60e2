"""The client for asyncio.  The blocking client runs the same code."""
import builtins
import os
import socket
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from math import inf
from time import monotonic
from typing import IO, Self

from ._blocks import needs_with
from ._caller import Caller
from ._errors import ConditionFailedError, UnavailableError, error_of, unknown_outcome
from ._leases import AsyncLease
from ._locks import AsyncLock, read_queue, wait_for_queue
from ._options import Options
from ._reads import LINEARIZABLE, Reads
from ._runtime import Runtime
from ._scope import Lane, Scope
from ._settings import check_timeout
from ._tasks import Tasks
from ._txn import Condition, Operation, Result, TxnResult, result_of
from ._types import Change, Document, Item, Prefix, Snapshot, Value, item_of, selector, value_bytes
from ._view import AsyncView
from ._watch import Watcher
from ._writes import attach_file, batch_call, conditions_of, delete_call, put_call, txn_call


class AsyncClient(Options):
    """A client for one event loop.  Use it with `async with`, or call `close()`.

    A write that is cancelled may still take effect.
    """

    def _start(self) -> None:
        self._caller = Caller(self._settings, Tasks())

    @classmethod
    def _on(cls, runtime: Runtime, options: Options) -> Self:
        client = cls.__new__(cls)
        client._caller, client._read = Caller(options._settings, runtime), options._read
        return client

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Ends all calls, watches and views.  Leases and locks that are still held will expire."""
        await self._caller.close()

    async def get(self, key: str, *, revision: int | None = None, timeout: float | None = None) -> Item | None:
        """Returns a key's current version or that at `revision`, or None if it does not exist."""
        return (await self._reads(timeout).get(key, self._read if revision is None else self._read | {"revision": revision}))[0]

    async def snapshot(self, keys: str | Prefix, *, timeout: float | None = None) -> Snapshot:
        """Returns the items of a key or a prefix with the store's revision, even if there are none."""
        if isinstance(keys, Prefix):
            return await self._reads(timeout).snapshot(keys.text, self._read)
        item, revision = await self._reads(timeout).get(keys, self._read)
        return Snapshot([item] if item else [], revision)

    async def put(self, key: str, value: Value, *, ttl: float | None = None, lease: int | None = None,
                  if_revision: int | None = None, if_absent: bool = False,
                  idempotency_key: str | None = None, timeout: float | None = None) -> Item:
        """Stores a value, and returns the new version.

        The key is deleted after `ttl`, or when the lease with this id ends.  `if_revision` requires
        this `mod_revision`, and `if_absent` a new key; otherwise `ConditionFailedError` is raised.
        """
        data = value_bytes(value)
        call = put_call(key, data, ttl, lease, conditions_of(if_revision, if_absent), idempotency_key)
        return item_of(await self._caller.run(call, self._caller.scope_of(timeout)), data)

    async def delete(self, keys: str | Prefix, *, if_revision: int | None = None,
                     idempotency_key: str | None = None, timeout: float | None = None) -> int:
        """Deletes a key or a prefix, and returns the number of deleted keys."""
        call = delete_call(keys, conditions_of(if_revision), idempotency_key)
        return int((await self._caller.run(call, self._caller.scope_of(timeout)))["deleted"])

    async def update(self, key: str, change: Callable[[Item | None], Value | Awaitable[Value]], *,
                     timeout: float | None = None) -> Item:
        """Stores what `change` returns for the current item, with the key's lease or full TTL.

        After a conflicting write, it calls `change` again.  An exception from it ends the update.
        """
        conflicts, left = 0, countdown(timeout)
        while True:
            value = change(current := await self._latest(key, left()))
            if isinstance(value, Awaitable):
                value = await value
            if item := await self._replace(key, current, value, conflicts, left()):
                return item
            conflicts += 1

    async def list(self, prefix: str | Prefix = "", *, revision: int | None = None, keys_only: bool = False,
                   reverse: bool = False, timeout: float | None = None) -> AsyncGenerator[Item]:
        """Yields the items with a prefix in the order of their keys, all from one revision."""
        query = {"prefix": _text(prefix), "revision": revision, "keys_only": _flag(keys_only),
                 "reverse": _flag(reverse)}
        reads = self._reads(timeout)
        async for page in reads.pages("/kv", self._read | query):
            for item in page["items"]:
                yield await reads.item(item, page["revision"])

    async def count(self, prefix: str | Prefix = "", *, timeout: float | None = None) -> int:
        """Returns the number of keys with a prefix."""
        query = self._read | {"prefix": _text(prefix), "count_only": "true"}
        return int((await self._reads(timeout).run("/kv", query))["count"])

    async def txn(self, *, when: Iterable[Condition] = (), then: Iterable[Operation] = (),
                  otherwise: Iterable[Operation] = (), idempotency_key: str | None = None,
                  timeout: float | None = None) -> TxnResult:
        """Atomically runs `then` if all conditions hold, and `otherwise` if not."""
        done = await self._caller.run(txn_call(when, [*then], [*otherwise], idempotency_key), self._caller.scope_of(timeout))
        return TxnResult(done["succeeded"], done["revision"], [*map(result_of, done["results"])])

    async def batch(self, operations: Iterable[Operation], *,
                    idempotency_key: str | None = None, timeout: float | None = None) -> builtins.list[Result]:
        """Runs up to 1,000 operations on single keys.  Each may fail alone: check `Result.error`."""
        operations = [*operations]
        call = batch_call(operations, idempotency_key)

        def outcome(result: Document) -> Result:
            if "error" not in result or result["error"]["code"] == "not_found":
                return result_of(result)
            error = error_of(result["error"], result["status"])
            if result["op"] != "get" and (call.may_have_happened or result["error"]["committed"] != "no"):
                error = unknown_outcome(error, call.idempotency_key, call.revision)
            return Result([], error=error)

        return [*map(outcome, (await self._caller.run(call, self._caller.scope_of(timeout)))["results"])] if operations else []

    async def upload(self, key: str, file: IO[bytes], *, ttl: float | None = None,
                     lease: int | None = None, if_revision: int | None = None, if_absent: bool = False,
                     idempotency_key: str | None = None, timeout: float | None = None) -> Item:
        """Like `put()`, for the rest of a seekable binary file.  The result has no value."""
        call = put_call(key, b"", ttl, lease, conditions_of(if_revision, if_absent), idempotency_key)
        attach_file(call, file)
        return item_of(await self._caller.run(call, self._caller.scope_of(timeout)))

    def download(self, key: str, *, revision: int | None = None,
                 timeout: float | None = None) -> AsyncGenerator[bytes]:
        """Yields a value in pieces.  A missing key raises `KvstoreError` with the code "not_found"."""
        return self._reads(timeout).download(key, self._read | {"revision": revision})

    async def history(self, keys: str | Prefix, *, timeout: float | None = None) -> AsyncGenerator[Change]:
        """Yields the retained changes of a key or a prefix, newest first."""
        replaced = None
        reads = self._reads(timeout)
        async for page in reads.pages("/history", self._read | selector(keys)):
            for event in page["events"]:
                # The version that a compaction kept is readable only at a later revision.
                revision = event["revision"]
                if revision < page["oldest_revision"]:
                    revision = replaced - 1 if replaced else page["revision"]
                yield await reads.change(event, revision)
                replaced = event["revision"]

    def watch(self, keys: str | Prefix, *,
              from_revision: int | None = None) -> AsyncGenerator[Change]:
        """Yields each change of a key or a prefix once and in order, also across outages.

        By default it starts when the iteration does.  Raises `CompactedError` if changes are gone.
        """
        return Watcher(self._caller, self._caller.scope, keys).changes(from_revision)

    async def open_watch(self, keys: str | Prefix, *, timeout: float | None = None) -> AsyncGenerator[Change]:
        """Like `watch()`, but it starts now: it has every change after this call."""
        return self.watch(keys, from_revision=await self._reads(timeout).revision() + 1)

    @needs_with
    @asynccontextmanager
    async def view(self, prefix: str | Prefix, *, timeout: float | None = None) -> AsyncIterator[AsyncView]:
        """Reads the keys with a prefix, and keeps the copy current until the block ends."""
        view = AsyncView(self._caller, _text(prefix), *await self._reads(timeout).snapshot(_text(prefix)))
        try:
            yield view
        finally:
            view._close()

    @needs_with
    @asynccontextmanager
    async def lease(self, ttl: float = 15, *, timeout: float | None = None) -> AsyncIterator[AsyncLease]:
        """Creates a lease, renews it in the background, and revokes it when the block ends."""
        async with await AsyncLease._grant(self._caller, self._caller.scope_of(timeout), ttl) as lease:
            yield lease

    @needs_with
    @asynccontextmanager
    async def lock(self, name: str, value: Value | None = None, *, ttl: float = 15,
                   timeout: float | None = None) -> AsyncIterator[AsyncLock]:
        """Waits for a lock, and holds it until the block ends.  Raises `TimeoutError` at `timeout`.

        `value` identifies the holder, by default with its host and process.  The lock outlives a
        crashed holder by `ttl`.  A loss does not interrupt the block: see `held` and `guard`.
        A `timeout` of 0 takes the lock only if it is free.
        """
        async with await self._wait_for_lock(name, value, ttl, timeout) as lock:
            yield lock

    async def acquire(self, name: str, value: Value | None = None, *, ttl: float = 15,
                      timeout: float | None = None) -> AsyncLock:
        """Like `lock()`, but holds the lock until its `release()`."""
        return await self._wait_for_lock(name, value, ttl, timeout)

    async def try_lock(self, name: str, value: Value | None = None, *, ttl: float = 15,
                       timeout: float | None = None) -> AsyncLock | None:
        """Like `acquire()`, but returns None if the lock is taken.  `timeout` limits each request."""
        return await self._contend(name, value, ttl, self._caller.scope_of(timeout), waits=False)

    def campaign(self, name: str, value: Value, *, ttl: float = 15,
                 timeout: float | None = None) -> AbstractAsyncContextManager[AsyncLock]:
        """Waits to win an election.  It is a `lock()`, whose value the others read with `leader()`."""
        return self.lock(name, value, ttl=ttl, timeout=timeout)

    async def leader(self, name: str, *, timeout: float | None = None) -> Item | None:
        """Returns the item of an election's leader or a lock's holder, or None if there is none."""
        queue, _ = await read_queue(self._caller, self._caller.scope_of(timeout), name)
        return queue[0] if queue else None

    async def observe(self, name: str) -> AsyncGenerator[Item | None]:
        """Yields the `leader()` now, and whenever it has changed."""
        reported = None
        while True:
            queue, revision = await wait_for_queue(self._caller, self._caller.scope, name)
            if queue[:1] != reported:
                reported = queue[:1]
                yield queue[0] if queue else None
            await Watcher(self._caller, self._caller.scope, Prefix(f"{name}/")).next_change(revision)

    async def _contend(self, name: str, value: Value | None, ttl: float, scope: Scope, waits: bool) -> AsyncLock | None:
        data = value_bytes(f"{socket.gethostname()} pid {os.getpid()}" if value is None else value)
        return await AsyncLock._acquire(self._caller, scope._replace(lane=Lane.WATCH), name, data, ttl, waits)

    async def _wait_for_lock(self, name: str, value: Value | None, ttl: float, timeout: float | None) -> AsyncLock:
        scope = self._caller.scope._replace(deadline=monotonic() + (timeout or inf))
        try:
            if lock := await self._contend(name, value, ttl, scope, waits=timeout != 0):
                return lock
        except TimeoutError:
            if monotonic() < scope.deadline:  # from the program's signal handler
                raise
        raise TimeoutError(f"the lock {name!r} was not free within {timeout} s")

    def _reads(self, timeout: float | None) -> Reads:
        return Reads(self._caller, self._caller.scope_of(timeout))

    async def _latest(self, key: str, timeout: float | None) -> Item | None:
        return (await self._reads(timeout).get(key, LINEARIZABLE))[0]

    async def _replace(self, key: str, old: Item | None, value: Value, conflicts: int,
                       timeout: float | None) -> Item | None:
        try:
            if old is None:
                return await self.put(key, value, if_absent=True, timeout=timeout)
            return await self.put(key, value, if_revision=old.mod_revision, ttl=old.ttl, lease=old.lease,
                                  timeout=timeout)
        except ConditionFailedError:
            await self._caller.runtime.pause(self._caller.scope, conflicts)
            return None


def countdown(timeout: float | None) -> Callable[[], float | None]:
    """Returns a function that gives the timeout for each request of an update."""
    if timeout is None:
        return lambda: None
    end = monotonic() + check_timeout(timeout)

    def left() -> float:
        # A write with less time would only have an unknown outcome.
        if (seconds := end - monotonic()) < timeout / 10:
            raise UnavailableError(f"no success within {timeout:.3g} s: the update did not finish", "unavailable")
        return seconds
    return left


def _text(prefix: str | Prefix) -> str:
    return (prefix if isinstance(prefix, Prefix) else Prefix(prefix)).text


def _flag(is_set: bool) -> str | None:
    return "true" if is_set else None
