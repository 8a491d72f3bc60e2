"""A request, and the state of its attempts."""
import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from ._errors import KvstoreError
from ._types import Document, key_bytes

LOGIN, SHARED, WATCH = "/auth/login", "/writes", "/watch"
BYTES = "Content-Type: application/octet-stream\r\n"
JSON = "Content-Type: application/json\r\n"


@dataclass(slots=True, eq=False)
class Call:
    method: str
    path: str
    query: str = ""  # from query_of()
    body: bytes = b""
    headers: str = ""  # whole lines
    size: int = 0
    idempotency_key: str = ""
    upload: Callable[[], Iterator[bytes]] | None = None  # replaces the body
    is_write: bool = False  # of keys
    accepts_standby: bool = False  # an old result does no harm
    streams: bool = False  # return the open response instead of its document
    operation: tuple[str, str | None, int | None] | None = None  # key, TTL and lease, if it can share a request

    deadline: float = 0
    revision: int = 0  # the newest that was known before the first attempt
    may_have_happened: bool = False
    may_log_in_again: bool = True
    is_deserted: bool = False  # a caller has left this shared request, so no further attempt may start
    failure: KvstoreError | None = None  # of the request that it shared, or of an earlier try during a switch
    attempts: int = 0
    sent: float = 0  # when the successful attempt began
    store_revision: int = 0  # of the final response
    role: str = ""  # likewise, from X-Kvstore-Site

    def needs_primary(self) -> bool:
        """Returns True for a read that has not asked for old data.  A watch only delivers its changes late."""
        is_read = self.path in ("/txn", "/batch") or (self.method == "GET" and self.path != WATCH)
        return is_read and not (self.is_write or self.accepts_standby or "&consistency=stale" in self.query)


def post(path: str, document: Document, **options: Any) -> Call:
    body = json.dumps(document).encode()
    return Call("POST", path, "", body, JSON, len(body), **options)


def query_of(parameters: Document) -> str:
    return "".join([f"&{name}={quote(key_bytes(str(value)), safe='')}"
                    for name, value in parameters.items() if value is not None])


def header(name: str, value: str) -> str:
    if not value.isprintable():
        raise ValueError(f"{value!r} cannot be sent as {name}")
    return f"{name}: {value}\r\n"
