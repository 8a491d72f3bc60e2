"""The conditions, operations and results of transactions and batches."""
from base64 import b64encode
from dataclasses import KW_ONLY, dataclass
from typing import NoReturn

from ._errors import KvstoreError
from ._types import Document, Item, Prefix, Value, duration, item_of, key_bytes, value_bytes


@dataclass(frozen=True)
class Condition:
    """A condition of a transaction.  `Key` creates them."""

    _compares: list[Document]

    def __bool__(self) -> NoReturn:
        raise TypeError("only the server can evaluate a condition: list each one in txn(when=[...])")


@dataclass(eq=False)
class _Target[T: int | Value]:
    key: str
    name: str

    def compare(self, operator: str, operand: T) -> Condition:
        value = operand if isinstance(operand, int) else b64encode(value_bytes(operand)).decode()
        return Condition([_keys(self.key) | {"target": self.name, "op": operator, "value": value}])

    def __eq__(self, operand: T) -> Condition:  # type: ignore[override]
        return self.compare("=", operand)

    def __ne__(self, operand: T) -> Condition:  # type: ignore[override]
        return self.compare("!=", operand)

    def __lt__(self, operand: T) -> Condition:
        return self.compare("<", operand)

    def __gt__(self, operand: T) -> Condition:
        return self.compare(">", operand)


class Key:
    """Creates conditions, such as `Key("a").absent` or `Key("a").value == "x"`.

    `value`, `version`, `create_revision`, `mod_revision` and `lease` support ==, !=, < and >.  The
    numbers of a missing key are 0.
    """

    def __init__(self, key: str) -> None:
        self.value: _Target[Value] = _Target(key, "value")
        self.version: _Target[int] = _Target(key, "version")
        self.create_revision: _Target[int] = _Target(key, "create_revision")
        self.mod_revision: _Target[int] = _Target(key, "mod_revision")
        self.lease: _Target[int] = _Target(key, "lease")
        self.exists: Condition = self.version > 0
        self.absent: Condition = self.version == 0


@dataclass(frozen=True)
class Put:
    """Stores a value.  The key is deleted after `ttl`, or when the lease with this id ends."""

    key: str
    value: Value
    _: KW_ONLY
    ttl: float | None = None
    lease: int | None = None


@dataclass(frozen=True)
class Get:
    """Reads a key, or in a transaction also a prefix."""

    keys: str | Prefix


@dataclass(frozen=True)
class Delete:
    """Deletes a key, or in a transaction also a prefix."""

    keys: str | Prefix


Operation = Put | Get | Delete


@dataclass(frozen=True)
class Result:
    """The result of one operation."""

    items: list[Item]
    """The items that a `Get` found."""
    deleted: int = 0
    """The number of keys that a `Delete` removed."""
    incomplete: bool = False
    """The response had no room for all items or values.  Read them with `get()` or `list()`."""
    error: KvstoreError | None = None
    """Why this operation of a batch failed."""


@dataclass(frozen=True)
class TxnResult:
    """The result of a transaction.  It is true if all conditions held."""

    succeeded: bool
    """All conditions held, so `then` ran."""
    revision: int
    """The revision after the transaction."""
    results: list[Result]
    """One for each operation that ran."""

    def __bool__(self) -> bool:
        return self.succeeded


def _keys(keys: str | Prefix) -> Document:
    name, text = ("prefix", keys.text) if isinstance(keys, Prefix) else ("key", keys)
    return {f"{name}_base64": b64encode(key_bytes(text)).decode()}


def compares_of(condition: Condition) -> list[Document]:
    if not isinstance(condition, Condition):
        raise TypeError(f'{condition!r} is not a condition: use one such as Key("a").value == "x"')
    return condition._compares


def document_of(operation: Operation) -> Document:
    if isinstance(operation, Delete):
        return {"op": "delete"} | _keys(operation.keys)
    if isinstance(operation, Get):
        return {"op": "range" if isinstance(operation.keys, Prefix) else "get"} | _keys(operation.keys)
    put = {"op": "put", "value": b64encode(value_bytes(operation.value)).decode(),
           "ttl": duration(operation.ttl), "lease": operation.lease}
    return _keys(operation.key) | {name: value for name, value in put.items() if value is not None}


def result_of(document: Document) -> Result:
    items = [item_of(item) for item in document.get("items", [document.get("item")]) if item]
    is_cut = bool(document.get("omitted") or document.get("more"))
    return Result(items, document.get("deleted", 0), is_cut or any(i._value is None for i in items))
