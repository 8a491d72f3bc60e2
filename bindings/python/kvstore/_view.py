"""A local copy of a prefix."""
import asyncio
import threading
from collections.abc import AsyncGenerator
from contextlib import aclosing

from ._caller import Caller, pause
from ._errors import CompactedError, KvstoreError
from ._reads import Reads
from ._types import Change, Item, Prefix


class AsyncView:
    """A copy of the keys with a prefix that follows their changes, a whole revision at a time.

    During an outage it keeps its last state.  After an error such as a revoked permission, its
    methods raise that error.
    """

    def __init__(self, caller: Caller, prefix: str, items: list[Item], revision: int) -> None:
        self._caller, self._reads, self._prefix = caller, Reads(caller), prefix
        self._items, self._revision = {item.key: item for item in items}, revision
        self._mutex = threading.Lock()  # `View` reads from other threads
        self._changed = asyncio.Event()
        self._task = caller.spawn(self._follow())
        self._task.add_done_callback(lambda _: self._notify())

    @property
    def revision(self) -> int:
        """The revision of the latest change, or of the latest complete read."""
        return self._revision

    def get(self, key: str) -> Item | None:
        """Returns the item of a whole key, including the prefix, without a request."""
        if not key.startswith(self._prefix):
            raise ValueError(f"{key!r} is outside the view: pass the whole key, with {self._prefix!r}")
        with self._mutex:
            return self._current().get(key)

    def snapshot(self) -> dict[str, Item]:
        """Returns all items by key, at one revision."""
        with self._mutex:
            return self._current().copy()

    async def updates(self) -> AsyncGenerator[dict[str, Item], None]:
        """Yields a snapshot now, and after changes.  A slow reader skips to the newest state."""
        while not self._task.cancelled():
            changed = self._changed
            yield self.snapshot()
            await changed.wait()

    def _current(self) -> dict[str, Item]:
        if self._task.cancelled():
            raise KvstoreError("the view is closed", "closed")
        if self._task.done():
            self._task.result()
        return self._items

    def _notify(self) -> None:
        self._changed.set()
        self._changed = asyncio.Event()

    async def _follow(self) -> None:
        is_outdated = False
        while True:
            try:
                if is_outdated:
                    items, revision = await self._reads.snapshot(self._prefix)
                    self._items, self._revision = {item.key: item for item in items}, revision
                    self._notify()
                await self._apply_changes()
            except CompactedError:
                is_outdated = True
            except KvstoreError as error:
                self._caller.outlast(error)
            await pause(0)

    async def _apply_changes(self) -> None:
        pending: list[Change] = []
        async with aclosing(self._reads.watch(Prefix(self._prefix), self._revision + 1)) as changes:
            async for last in changes:
                pending.append(last)
                if last.more:
                    continue
                with self._mutex:
                    for change in pending:
                        if change.item:
                            self._items[change.key] = change.item
                        else:
                            self._items.pop(change.key, None)
                    self._revision = last.revision
                pending.clear()
                self._notify()
