"""A local copy of a prefix."""
import threading
from collections.abc import AsyncGenerator
from contextlib import aclosing
from math import inf
from time import monotonic

from ._caller import Caller
from ._errors import CompactedError, KvstoreError
from ._reads import Reads
from ._scope import Lane, Scope, Signal
from ._state import logger
from ._types import Change, Item, Prefix
from ._watch import Watcher


class AsyncView:
    """A copy of the keys with a prefix that follows their changes, a whole revision at a time.

    During an outage it keeps its last state.  After an error such as a revoked permission, its
    methods raise that error.
    """

    def __init__(self, caller: Caller, prefix: str, items: list[Item], revision: int) -> None:
        self._caller, self._prefix = caller, prefix
        self._items, self._revision = {item.key: item for item in items}, revision
        self._mutex = threading.RLock()  # `View` reads from other threads
        self._changed, self._ended = Signal(), Signal()
        self._scope = caller.scope.until(self._ended)._replace(lane=Lane.WATCH)
        self._watcher = Watcher(caller, self._scope, Prefix(prefix))
        caller.runtime.spawn(self._run())

    @property
    def disconnected_for(self) -> float | None:
        """None while it follows the cluster.  Otherwise the time since it was last known to do so."""
        is_connected = self._watcher.is_connected and not self._ended.is_set
        return None if is_connected else monotonic() - self._watcher.current_at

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

    async def updates(self) -> AsyncGenerator[dict[str, Item]]:
        """Yields a snapshot now, and after changes.  A slow reader skips to the newest state."""
        while not self._caller.closed.is_set and getattr(self._ended.reason, "code", "") != "closed":
            changed = self._changed
            yield self.snapshot()
            await self._caller.runtime.sleep(Scope(0), inf, changed, self._ended)

    def _current(self) -> dict[str, Item]:
        self._scope.check()
        return self._items

    def _close(self) -> None:
        self._ended.set(KvstoreError("the view is closed", "closed"))

    def _notify(self) -> None:
        changed, self._changed = self._changed, Signal()
        changed.set()

    async def _run(self) -> None:
        try:
            await self._follow()
        except Exception as error:
            if isinstance(error, KvstoreError) and error.code != "closed":
                logger.warning("the view of %r has stopped: %s", self._prefix, error)
            self._ended.set(error)
        finally:
            self._close()

    async def _follow(self) -> None:
        is_outdated = False
        while True:
            try:
                if is_outdated:
                    items, revision = await Reads(self._caller, self._scope).snapshot(self._prefix)
                    self._items, self._revision = {item.key: item for item in items}, revision
                    self._notify()
                await self._apply_changes()
            except CompactedError:
                is_outdated, self._watcher.is_connected = True, False
            except KvstoreError as error:
                self._caller.outlast(error, self._scope)
            await self._caller.runtime.pause(self._scope)

    async def _apply_changes(self) -> None:
        pending: list[Change] = []
        async with aclosing(self._watcher.changes(self._revision + 1)) as changes:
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
