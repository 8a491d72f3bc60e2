"""Keys, values and changes, and their forms in the HTTP API."""
import json
from binascii import a2b_base64
from dataclasses import dataclass, field
from datetime import UTC, datetime
from math import ceil
from typing import Any, NamedTuple

from ._errors import KvstoreError

Document = dict[str, Any]


@dataclass(frozen=True)
class Prefix:
    """All keys that begin with this text."""

    text: str

    def __post_init__(self) -> None:
        key_bytes(self.text)  # checks the type


@dataclass(frozen=True)
class Json:
    """A value to store as JSON."""

    data: Any


Value = str | bytes | Json
"""Text is stored as UTF-8."""


class _Read:
    __slots__ = ("_store_revision",)  # not a field, so that two reads of a version are equal in every way


@dataclass(frozen=True, slots=True)
class Item(_Read):
    """A version of a key."""

    key: str
    """Bytes that are not UTF-8 appear as with `errors="surrogateescape"`."""
    create_revision: int
    """The revision that created the key."""
    mod_revision: int
    """The revision that wrote this version."""
    version: int
    """1 at creation, and one more with each put."""
    lease: int | None
    """The id of the lease whose end deletes the key."""
    ttl: float | None
    """The TTL that the key was put with."""
    _value: bytes | None = field(repr=False)

    @property
    def store_revision(self) -> int:
        """A revision at which this version was current; after `get()` and `list()`, that of the store."""
        return getattr(self, "_store_revision", self.mod_revision)

    @property
    def value(self) -> bytes:
        """The value.  Raises `KvstoreError` if the response did not include it."""
        if self._value is None:
            raise KvstoreError(f"the response omits the value of {self.key!r}: read it with get()",
                               "value_omitted")
        return self._value

    @property
    def text(self) -> str:
        """The value, decoded as UTF-8."""
        return self.value.decode()

    def json(self) -> Any:
        """Returns the value, parsed as JSON."""
        return json.loads(self.value)


class Snapshot(NamedTuple):
    """The state of a key or a prefix."""

    items: list[Item]
    """In the order of their keys."""
    revision: int
    """The store's revision.  Watch from the next one."""


@dataclass(frozen=True, slots=True)
class Change:
    """A put or a deletion of one key."""

    key: str
    """The key that changed."""
    revision: int
    """All changes of a transaction have the same revision."""
    item: Item | None
    """The new version, or None after a deletion."""
    time: datetime | None
    """When the leader accepted the write, if that is known."""
    user: str | None
    """The writer, unless there was none or the user has been deleted."""
    expired: bool
    """The key was deleted because its lease or TTL ended."""
    more: bool
    """In a watch: further changes of the same revision follow."""


def key_bytes(key: str) -> bytes:
    if not isinstance(key, str):
        raise TypeError(f"a key must be a str, not {type(key).__name__}")
    return key.encode("utf-8", "surrogateescape")


def value_bytes(value: Value) -> bytes:
    if type(value) is bytes:
        return value
    if isinstance(value, Json):
        value = json.dumps(value.data, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
    if isinstance(value, str):
        return value.encode()
    if not isinstance(value, (bytes, bytearray, memoryview)):
        raise TypeError(f"a value must be str, bytes or kvstore.Json, not {type(value).__name__}")
    return bytes(value)


def duration(seconds: float | None) -> str | None:
    if not isinstance(seconds, int | float | None):
        raise TypeError(f"a TTL or another duration must be a number of seconds, not {seconds!r}")
    return None if seconds is None else f"{ceil(seconds * 1000)}ms"


def selector(keys: str | Prefix) -> Document:
    return {"prefix": keys.text} if isinstance(keys, Prefix) else {"key": Prefix(keys).text}


def key_of(document: Document) -> str:
    return document.get("key") or a2b_base64(document["key_base64"]).decode(errors="surrogateescape")


def item_of(document: Document, value: bytes | None = None, revision: int = 0) -> Item:
    if document.get("value") is not None:
        value = a2b_base64(document["value"])
    item = Item(key_of(document), document["create_revision"], document["mod_revision"],
                document["version"], document.get("lease"),
                document.get("ttl_ms", 0) / 1000 or None, value)
    if revision:
        object.__setattr__(item, "_store_revision", revision)
    return item


def change_of(document: Document, item: Item | None) -> Change:
    time = datetime.fromtimestamp(document["time_ms"] / 1000, UTC) if "time_ms" in document else None
    return Change(key_of(document), document["revision"], item, time, document.get("user"),
                  document.get("expired", False), document.get("more", False))
