"""The client for asyncio.  The blocking client runs the same code."""
import asyncio
import builtins
import os
import socket
import threading
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from typing import IO, Self

from ._blocks import needs_with
from ._caller import MIB, Call, pause, post
from ._errors import (ConditionFailedError, KvstoreError, LeaseNotFoundError, error_of,
                      unknown_outcome)
from ._leases import AsyncLease, AsyncLock, read_queue, wait_for_queue
from ._options import Options
from ._reads import LINEARIZABLE, Reads, key_path
from ._txn import Condition, Get, Operation, Result, TxnResult, compare_of, document_of, result_of
from ._types import Change, Document, Item, Prefix, Value, duration, item_of, selector, value_bytes
from ._view import AsyncView


class AsyncClient(Options):
    """A client for one event loop.  Use it with `async with`, or call `close()`.

    A write that is cancelled may still take effect.
    """

    def _start(self) -> None:
        self._caller = self._new_caller()
        self._reads = Reads(self._caller)
        self._waiting: set[AsyncLock] = set()
        self._is_closing = False

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Ends all calls, watches and views.  Leases and locks that are still held will expire."""
        self._is_closing = True
        await asyncio.gather(*(lock._abandon() for lock in self._waiting))
        await self._caller.close()

    async def get(self, key: str, *, revision: int | None = None) -> Item | None:
        """Returns a key's current version or that at `revision`, or None if it does not exist."""
        return await self._reads.get(key, self._read | {"revision": revision})

    async def put(self, key: str, value: Value, *, ttl: float | None = None, lease: int | None = None,
                  if_revision: int | None = None, if_absent: bool = False,
                  idempotency_key: str | None = None) -> Item:
        """Stores a value, and returns the new version.

        The key is deleted after `ttl`, or when the lease with this id ends.  `if_revision` requires
        this `mod_revision`, and `if_absent` a new key; otherwise `ConditionFailedError` is raised.
        """
        data = value_bytes(value)

        async def pieces() -> AsyncIterator[bytes]:
            for offset in range(0, len(data), MIB):
                yield data[offset:offset + MIB]

        call = _put(key, len(data), ttl, lease, _conditions(if_revision, if_absent), idempotency_key)
        call.body = data if len(data) <= MIB else pieces
        return item_of(await self._caller.run(call), data)

    async def delete(self, keys: str | Prefix, *, if_revision: int | None = None,
                     idempotency_key: str | None = None) -> int:
        """Deletes a key or a prefix, and returns the number of deleted keys."""
        path, query = ("/kv", selector(keys)) if isinstance(keys, Prefix) else (key_path(keys), {})
        call = Call("DELETE", path, query, headers=_conditions(if_revision),
                    idempotency_key=_key_or_new(idempotency_key))
        return int((await self._caller.run(call))["deleted"])

    async def update(self, key: str,
                     change: Callable[[Item | None], Value | Awaitable[Value]]) -> Item:
        """Stores what `change` returns for the current item, with the key's lease or full TTL.

        After a conflicting write, it calls `change` again.  An exception from it ends the update.
        """
        conflicts = 0
        while True:
            value = change(current := await self._latest(key))
            if isinstance(value, Awaitable):
                value = await value
            if item := await self._replace(key, current, value, conflicts):
                return item
            conflicts += 1

    async def list(self, prefix: str | Prefix = "", *, revision: int | None = None,
                   keys_only: bool = False, reverse: bool = False) -> AsyncGenerator[Item, None]:
        """Yields the items with a prefix in the order of their keys, all from one revision."""
        query = {"prefix": _text(prefix), "revision": revision, "keys_only": _flag(keys_only),
                 "reverse": _flag(reverse)}
        async for page in self._reads.pages("/kv", self._read | query):
            for item in page["items"]:
                yield await self._reads.item(item, page["revision"])

    async def count(self, prefix: str | Prefix = "") -> int:
        """Returns the number of keys with a prefix."""
        query = self._read | {"prefix": _text(prefix), "count_only": "true"}
        return int((await self._caller.run(Call("GET", "/kv", query)))["count"])

    async def txn(self, *, when: Iterable[Condition] = (), then: Iterable[Operation] = (),
                  otherwise: Iterable[Operation] = (), idempotency_key: str | None = None) -> TxnResult:
        """Atomically runs `then` if all conditions hold, and `otherwise` if not."""
        then, otherwise = [*then], [*otherwise]
        document = {"compares": [*map(compare_of, when)],
                    "then": [*map(document_of, then)], "else": [*map(document_of, otherwise)]}
        done = await self._caller.run(
            post("/txn", document, idempotency_key=_key_for([*then, *otherwise], idempotency_key)))
        return TxnResult(done["succeeded"], done["revision"], [*map(result_of, done["results"])])

    async def batch(self, operations: Iterable[Operation], *,
                    idempotency_key: str | None = None) -> builtins.list[Result]:
        """Runs up to 1,000 operations on single keys.  Each may fail alone: check `Result.error`."""
        operations = [*operations]
        call = post("/batch", {"operations": [*map(document_of, operations)]},
                    idempotency_key=_key_for(operations, idempotency_key))

        def outcome(result: Document) -> Result:
            if "error" not in result or result["error"]["code"] == "not_found":
                return result_of(result)
            error = error_of(result["error"], result["status"])
            if result["op"] != "get" and (call.may_have_happened or result["error"]["committed"] != "no"):
                error = unknown_outcome(error, call.idempotency_key, call.revision)
            return Result([], error=error)

        return [*map(outcome, (await self._caller.run(call))["results"])] if operations else []

    async def upload(self, key: str, file: IO[bytes], *, ttl: float | None = None,
                     lease: int | None = None, if_revision: int | None = None, if_absent: bool = False,
                     idempotency_key: str | None = None) -> Item:
        """Like `put()`, for the rest of a seekable binary file.  The result has no value."""
        if not isinstance(file.read(0), bytes):
            raise TypeError('the file must be binary: open it with "rb"')
        start, end = file.tell(), file.seek(0, os.SEEK_END)
        call = _put(key, end - start, ttl, lease, _conditions(if_revision, if_absent), idempotency_key)
        position = threading.Lock()  # the read of a cancelled attempt may still be running

        def read(offset: int) -> bytes:
            with position:
                file.seek(offset)
                return file.read(min(MIB, end - offset))

        async def pieces() -> AsyncIterator[bytes]:
            offset = start
            try:
                while offset < end:
                    if not (piece := await asyncio.to_thread(read, offset)):
                        raise EOFError("the file has become shorter")
                    offset += len(piece)
                    yield piece
            except Exception as error:
                call.source_error = error
                raise

        call.body = pieces
        return item_of(await self._caller.run(call))

    def download(self, key: str, *, revision: int | None = None) -> AsyncGenerator[bytes, None]:
        """Yields a value in pieces.  A missing key raises `KvstoreError` with the code "not_found"."""
        return self._reads.download(key, self._read | {"revision": revision})

    async def history(self, keys: str | Prefix) -> AsyncGenerator[Change, None]:
        """Yields the retained changes of a key or a prefix, newest first."""
        replaced = None
        async for page in self._reads.pages("/history", self._read | selector(keys)):
            for event in page["events"]:
                # The version that a compaction kept is readable only at a later revision.
                revision = event["revision"]
                if revision < page["oldest_revision"]:
                    revision = replaced - 1 if replaced else page["revision"]
                yield await self._reads.change(event, revision)
                replaced = event["revision"]

    def watch(self, keys: str | Prefix, *,
              from_revision: int | None = None) -> AsyncGenerator[Change, None]:
        """Yields each change of a key or a prefix once and in order, also across outages.

        By default it starts when the iteration does.  Raises `CompactedError` if changes are gone.
        """
        return self._reads.watch(keys, from_revision)

    @needs_with
    @asynccontextmanager
    async def view(self, prefix: str | Prefix) -> AsyncIterator[AsyncView]:
        """Reads the keys with a prefix, and keeps the copy current until the block ends."""
        view = AsyncView(self._caller, _text(prefix), *await self._reads.snapshot(_text(prefix)))
        try:
            yield view
        finally:
            view._task.cancel()

    @needs_with
    @asynccontextmanager
    async def lease(self, ttl: float = 15) -> AsyncIterator[AsyncLease]:
        """Creates a lease, renews it in the background, and revokes it when the block ends."""
        lease = await AsyncLease._grant(self._caller, ttl)
        try:
            yield lease
        finally:
            await lease._revoke()

    @needs_with
    @asynccontextmanager
    async def lock(self, name: str, value: Value | None = None, *, ttl: float = 15,
                   timeout: float | None = None) -> AsyncIterator[AsyncLock]:
        """Waits for a lock, and holds it until the block ends.  Raises `TimeoutError` at `timeout`.

        `value` identifies the holder, by default with its host and process.  The lock outlives a
        crashed holder by `ttl`.  A loss does not interrupt the block: see `held` and `guard`.
        A `timeout` of 0 takes the lock only if it is free.
        """
        data = value_bytes(f"{socket.gethostname()} pid {os.getpid()}" if value is None else value)
        try:
            async with asyncio.timeout(timeout or None):
                while not (lock := await self._queue_for(name, data, ttl, waits=timeout != 0)):
                    await pause(0)
        except TimeoutError:
            raise TimeoutError(f"the lock {name!r} was not free within {timeout} s") from None
        try:
            yield lock
        finally:
            await lock._revoke()

    def campaign(self, name: str, value: Value, *, ttl: float = 15,
                 timeout: float | None = None) -> AbstractAsyncContextManager[AsyncLock]:
        """Waits to win an election.  It is a `lock()`, whose value the others read with `leader()`."""
        return self.lock(name, value, ttl=ttl, timeout=timeout)

    async def leader(self, name: str) -> Item | None:
        """Returns the item of an election's leader or a lock's holder, or None if there is none."""
        queue, _ = await read_queue(self._caller, name)
        return queue[0] if queue else None

    async def observe(self, name: str) -> AsyncGenerator[Item | None, None]:
        """Yields the `leader()` now, and whenever it has changed."""
        reported = None
        while True:
            queue, revision = await wait_for_queue(self._caller, name)
            if queue[:1] != reported:
                reported = queue[:1]
                yield queue[0] if queue else None
            await self._reads.wait_for_change(Prefix(f"{name}/"), revision)

    async def _latest(self, key: str) -> Item | None:
        return await self._reads.get(key, LINEARIZABLE)

    async def _replace(self, key: str, old: Item | None, value: Value, conflicts: int) -> Item | None:
        try:
            if old is None:
                return await self.put(key, value, if_absent=True)
            return await self.put(key, value, if_revision=old.mod_revision, ttl=old.ttl, lease=old.lease)
        except ConditionFailedError:
            await pause(conflicts)
            return None

    async def _queue_for(self, name: str, value: bytes, ttl: float, waits: bool) -> AsyncLock | None:
        """Returns None if the place in the queue was lost."""
        if self._is_closing:
            raise KvstoreError("the client is closed", "closed")
        async with AsyncExitStack() as cleanup:
            try:
                lock = await AsyncLock._grant(self._caller, ttl)
                self._waiting.add(lock)
                cleanup.callback(self._waiting.remove, lock)
                cleanup.push_async_callback(lock._abandon)
                own = await self.put(f"{name}/{lock.id}", value, lease=lock.id)
                if not waits and await self.leader(name) != own:
                    raise TimeoutError
                if await lock._acquire(name, own):
                    cleanup.pop_all()
                    self._waiting.remove(lock)
                    return lock
            except LeaseNotFoundError:
                pass
            except KvstoreError as error:
                if not waits:
                    raise
                self._caller.outlast(error)
        return None


def _text(prefix: str | Prefix) -> str:
    return (prefix if isinstance(prefix, Prefix) else Prefix(prefix)).text


def _flag(is_set: bool) -> str | None:
    return "true" if is_set else None


def _key_or_new(idempotency_key: str | None) -> str:
    return idempotency_key or os.urandom(16).hex()


def _key_for(operations: list[Operation], idempotency_key: str | None) -> str:
    return "" if all(isinstance(op, Get) for op in operations) else _key_or_new(idempotency_key)


def _conditions(if_revision: int | None, if_absent: bool = False) -> dict[str, str]:
    headers = {"If-Match": f'"{if_revision}"'} if if_revision else {}
    return headers | {"If-None-Match": "*"} if if_absent or if_revision == 0 else headers


def _put(key: str, size: int, ttl: float | None, lease: int | None, conditions: dict[str, str],
         idempotency_key: str | None) -> Call:
    return Call("PUT", key_path(key), {"ttl": duration(ttl), "lease": lease}, size=size,
                headers=conditions | {"Content-Length": str(size)},
                idempotency_key=_key_or_new(idempotency_key))
