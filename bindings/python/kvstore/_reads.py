"""Reads that take several requests: lists, histories and downloads."""
from collections.abc import AsyncGenerator
from contextlib import aclosing
from time import monotonic
from typing import Any
from urllib.parse import quote

from ._call import Call, query_of
from ._caller import Caller, revision_call
from ._errors import KvstoreError, UnavailableError
from ._http import Connection
from ._scope import Scope, unavailable
from ._types import Change, Document, Item, Snapshot, change_of, item_of, key_bytes, key_of

LINEARIZABLE: Document = {"consistency": "linearizable"}
STALLS_MAX = 5
_ESCAPED = [quote(bytes([byte]), safe="").replace(".", "%2E") for byte in range(256)]


def key_path(key: str) -> str:
    return "/kv/" + key_bytes(key).decode("latin1").translate(_ESCAPED)


def at_revision(revision: int) -> Document:
    """Any node that has reached a revision can serve it."""
    return {"revision": revision, "min_revision": revision, "consistency": "stale",
            "max_staleness": None}


class Reads:
    def __init__(self, caller: Caller, scope: Scope) -> None:
        self._caller, self._scope = caller, scope

    async def run(self, path: str, query: Document) -> Any:
        return await self._caller.run(Call("GET", path, query_of(query)), self._scope)

    async def revision(self) -> int:
        return int((await self._caller.run(revision_call(), self._scope))["revision"])

    async def get(self, key: str, query: Document) -> tuple[Item | None, int]:
        call = Call("GET", key_path(key), query_of(query) if query else "")
        try:
            return item_of(await self._caller.run(call, self._scope), None, call.store_revision), call.store_revision
        except KvstoreError as error:
            if error.code != "not_found":
                raise
            return None, call.store_revision

    async def pages(self, path: str, query: Document) -> AsyncGenerator[Document]:
        while True:
            yield (page := await self.run(path, query))
            if not page["more"]:
                return
            query = query | at_revision(page["revision"]) | {"cursor": page["cursor"]}

    async def item(self, document: Document, revision: int) -> Item:
        """Fetches a value that was too large for its page or stream."""
        if document.get("value", "") is not None:
            return item_of(document, None, revision)
        pieces = [piece async for piece in self.download(key_of(document), at_revision(revision))]
        return item_of(document, b"".join(pieces), revision)

    async def change(self, event: Document, revision: int) -> Change:
        return change_of(event, await self.item(event, revision) if event["type"] == "put" else None)

    async def snapshot(self, prefix: str, query: Document = LINEARIZABLE) -> Snapshot:
        items = []
        async for page in self.pages("/kv", query | {"prefix": prefix}):
            items += [await self.item(item, page["revision"]) for item in page["items"]]
        return Snapshot(items, page["revision"])

    async def download(self, key: str, query: Document) -> AsyncGenerator[bytes]:
        slots, scope, turn = self._caller.downloads, self._scope, object()
        try:
            if not (scope.lane or await slots.enter(turn, scope, monotonic() + scope.timeout)):
                raise unavailable(scope, "it waited for earlier downloads of this client")
            async with aclosing(self._pieces(key, query)) as pieces:
                async for piece in pieces:
                    yield piece
        finally:
            slots.leave(turn)

    async def _pieces(self, key: str, query: Document) -> AsyncGenerator[bytes]:
        delivered = stalls = 0
        while stalls < STALLS_MAX:
            call = Call("GET", key_path(key), query_of(query | {"raw": "true"}), streams=True)
            response = await self._caller.run(call, self._scope)
            query, offset = at_revision(call.store_revision), 0
            try:
                while piece := await self.piece(response):
                    offset += len(piece)
                    if offset > delivered:
                        yield piece[delivered - offset:]
                        delivered, stalls = offset, 0
                if response.is_complete:
                    return
            finally:
                self._caller.cluster.recycle(response)
            self._caller.cluster.demote(response, response.heard_at)
            stalls += 1
        raise UnavailableError(f"the download keeps breaking after {delivered} bytes", "unavailable")

    async def piece(self, response: Connection) -> bytes:
        """Returns nothing at the end of the body, after a failure, and after a long silence."""
        until = monotonic() + self._scope.timeout
        while not (response.unread or response.is_complete or response.error) and monotonic() < until:
            await self._caller.runtime.poll(self._scope, until, [response])
        return response.take()
