"""Reads that take several requests: lists, histories, downloads and watches."""
import asyncio
import json
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress
from urllib.parse import quote

from aiohttp import StreamReader

from ._caller import MIB, NETWORK_ERRORS, Call, Caller, pause
from ._errors import CompactedError, KvstoreError, UnavailableError
from ._types import (Change, Document, Item, Prefix, change_of, duration, item_of, key_bytes,
                     key_of, selector)

LINEARIZABLE: Document = {"consistency": "linearizable"}
LINE_BYTES_MAX = 16 * MIB
STALLS_MAX = 5
IDLE_HEARTBEATS_MAX = 3


def key_path(key: str) -> str:
    return "/kv/" + quote(key_bytes(key), safe="").replace(".", "%2E")


def _at(revision: int) -> Document:
    """Any node that has reached a revision can serve it."""
    return {"revision": revision, "min_revision": revision, "consistency": "stale",
            "max_staleness": None}


class Reads:
    def __init__(self, caller: Caller) -> None:
        self._caller = caller

    async def get(self, key: str, query: Document) -> Item | None:
        try:
            return item_of(await self._caller.run(Call("GET", key_path(key), query)))
        except KvstoreError as error:
            if error.code != "not_found":
                raise
            return None

    async def pages(self, path: str, query: Document) -> AsyncGenerator[Document, None]:
        while True:
            yield (page := await self._caller.run(Call("GET", path, query)))
            if not page["more"]:
                return
            query = query | _at(page["revision"]) | {"cursor": page["cursor"]}

    async def item(self, document: Document, revision: int) -> Item:
        """Fetches a value that was too large for its page or stream."""
        if document.get("value", "") is not None:
            return item_of(document)
        pieces = [piece async for piece in self.download(key_of(document), _at(revision))]
        return item_of(document, b"".join(pieces))

    async def change(self, event: Document, revision: int) -> Change:
        return change_of(event, await self.item(event, revision) if event["type"] == "put" else None)

    async def snapshot(self, prefix: str) -> tuple[list[Item], int]:
        items = []
        async for page in self.pages("/kv", LINEARIZABLE | {"prefix": prefix}):
            items += [await self.item(item, page["revision"]) for item in page["items"]]
        return items, page["revision"]

    async def download(self, key: str, query: Document) -> AsyncGenerator[bytes, None]:
        delivered = stalls = 0
        while stalls < STALLS_MAX:
            call = Call("GET", key_path(key), query | {"raw": "true"}, streams=True)
            async with await self._caller.run(call) as response:
                query = _at(int(response.headers["X-Kvstore-Revision"]))
                offset = 0
                with suppress(*NETWORK_ERRORS):
                    while piece := await self._next_piece(response.content):
                        offset += len(piece)
                        if offset > delivered:
                            yield piece[delivered - offset:]
                            delivered, stalls = offset, 0
                    return
            self._caller.demote(call.server)
            stalls += 1
        raise UnavailableError(f"the download keeps breaking after {delivered} bytes", "unavailable")

    async def watch(self, keys: str | Prefix, start: int | None) -> AsyncGenerator[Change, None]:
        delivered = 0  # changes of the revision `start`
        while True:
            try:
                if start is None:
                    start = await self._caller.revision() + 1
                repeated, idle = delivered, 0
                async with aclosing(self._events(keys, start)) as events:
                    async for event in events:
                        revision = event["revision"]
                        if event["type"] == "progress":
                            idle += 1
                            if revision >= start:
                                start, delivered, repeated, idle = revision + 1, 0, 0, 1
                            # A node that is cut off from its cluster still sends heartbeats.
                            if idle % IDLE_HEARTBEATS_MAX == 0 and await self._caller.revision() >= start:
                                break
                        elif repeated:
                            repeated -= 1
                        else:
                            yield (change := await self.change(event, revision))
                            start, delivered = (revision, delivered + 1) if change.more else (revision + 1, 0)
            except KvstoreError as error:
                self._caller.outlast(error)
            await pause(0)

    async def wait_for_change(self, keys: str | Prefix, revision: int) -> None:
        """Returns when the keys may have changed after `revision`."""
        with suppress(CompactedError):
            async with aclosing(self.watch(keys, revision + 1)) as changes:
                await anext(changes)

    async def _events(self, keys: str | Prefix, start: int) -> AsyncGenerator[Document, None]:
        """Yields the lines of one connection.  The next one reports an error that persists."""
        heartbeat = duration(min(max(self._caller.timeout / 3, 0.1), 600))
        query = selector(keys) | {"from_revision": start, "origin": "true", "heartbeat": heartbeat}
        call = Call("GET", "/watch", query, headers={"Accept": "application/x-ndjson"}, streams=True)
        async with await self._caller.run(call) as response:
            rest = b""
            with suppress(ValueError, *NETWORK_ERRORS):
                while len(rest) < LINE_BYTES_MAX and (piece := await self._next_piece(response.content)):
                    *lines, rest = (rest + piece).split(b"\n")
                    for event in map(json.loads, filter(None, lines)):
                        if event["type"] in ("put", "delete", "progress"):
                            yield event
        self._caller.demote(call.server)

    async def _next_piece(self, body: StreamReader) -> bytes:
        async with asyncio.timeout(self._caller.timeout):
            return await body.readany()
