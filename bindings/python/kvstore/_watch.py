"""A watch, over as many connections as it takes."""
import json
from collections.abc import AsyncGenerator
from contextlib import aclosing, closing, suppress
from time import monotonic

from ._call import WATCH, Call, query_of
from ._caller import Caller
from ._errors import CompactedError, KvstoreError
from ._http import MIB, Connection
from ._reads import Reads
from ._scope import Lane, Scope
from ._state import logger
from ._types import Change, Document, Prefix, duration, selector

LINE_BYTES_MAX = 16 * MIB
IDLE_HEARTBEATS_MAX = 3


class Watcher:
    def __init__(self, caller: Caller, scope: Scope, keys: str | Prefix) -> None:
        self._caller, self._scope, self._keys = caller, scope._replace(lane=Lane.WATCH), keys
        self._reads = Reads(caller, self._scope)
        self.is_connected = True
        self.current_at = monotonic()
        """When it was last known to follow the cluster."""
        self._next = self._delivered = 0  # a revision, and the number of its changes

    async def changes(self, start: int | None) -> AsyncGenerator[Change]:
        self._next, self._delivered = start or 0, 0
        while True:
            try:
                if start is None:
                    start = self._next = await self._reads.revision() + 1
                async with aclosing(self._follow(await self._revision_to_reach())) as changes:
                    async for change in changes:
                        self._scope.check()
                        yield change
            except KvstoreError as error:
                self._caller.outlast(error, self._scope)
            self._disconnect()
            await self._caller.runtime.pause(self._scope)

    async def next_change(self, revision: int) -> Change | None:
        """Returns the first change after `revision`, or None if that is gone."""
        with suppress(CompactedError):
            async with aclosing(self.changes(revision + 1)) as changes:
                return await anext(changes)
        return None

    async def _revision_to_reach(self) -> int | None:
        """After a failure, this read also finds a connection to a node that has a leader."""
        try:
            return 0 if self.is_connected else await self._reads.revision()
        except KvstoreError as error:
            self._caller.outlast(error, self._scope)
            return None

    def _confirm(self) -> None:
        if not self.is_connected:
            logger.info("the watch of %r has resumed after %.1f s", self._keys, monotonic() - self.current_at)
        self.is_connected, self.current_at = True, monotonic()

    def _disconnect(self) -> None:
        if self.is_connected:
            logger.info("the watch of %r is disconnected", self._keys)
        self.is_connected = False

    async def _follow(self, awaited: int | None) -> AsyncGenerator[Change]:
        """Reads one connection.  The next one reports an error that persists."""
        heartbeat = duration(min(max(self._scope.timeout / 3, 0.1), 600))
        query = selector(self._keys) | {"from_revision": self._next, "origin": "true", "heartbeat": heartbeat}
        call = Call("GET", WATCH, query_of(query), headers="Accept: application/x-ndjson\r\n", streams=True)
        repeated, idle = self._delivered, 0
        with closing(await self._caller.run(call, self._scope)) as response:
            if awaited is None:  # only a new revision proves that this node has a leader
                awaited = call.store_revision + 1
            if call.store_revision >= awaited:
                self._confirm()
            async with aclosing(self._events(response)) as events:
                async for event in events:
                    revision, before = event["revision"], self._next
                    if event["type"] != "progress":
                        idle = 0
                        if (repeated := repeated - 1) < 0:
                            yield (change := await self._reads.change(event, revision))
                            self._next, self._delivered = (
                                (revision, self._delivered + 1) if change.more else (revision + 1, 0))
                    elif revision >= self._next:
                        self._next, self._delivered, repeated, idle = revision + 1, 0, 0, 1
                    elif (idle := idle + 1) % IDLE_HEARTBEATS_MAX == IDLE_HEARTBEATS_MAX - 1:
                        # A node that is cut off from its cluster still sends heartbeats.
                        awaited, before = await self._reads.revision(), 0
                    elif idle % IDLE_HEARTBEATS_MAX == 0 and awaited >= self._next:
                        break
                    if self._next > max(before, awaited):
                        self._confirm()
        self._caller.cluster.demote(response, response.heard_at)

    async def _events(self, response: Connection) -> AsyncGenerator[Document]:
        rest = b""
        with suppress(ValueError, KeyError, TypeError):
            while len(rest) < LINE_BYTES_MAX and (piece := await self._reads.piece(response)):
                *lines, rest = (rest + piece).split(b"\n")
                for event in map(json.loads, filter(None, lines)):
                    if event["type"] in ("put", "delete", "progress"):
                        yield event
