"""The requests of writes."""
import os
import threading
from collections.abc import Iterable, Iterator
from itertools import count
from time import time_ns
from typing import IO

from ._call import BYTES, Call, header, post, query_of
from ._http import MIB
from ._reads import key_path
from ._sharing import SHARED_BYTES_MAX
from ._txn import Condition, Get, Operation, compares_of, document_of
from ._types import Prefix, duration, selector

_numbers = count(int.from_bytes(os.urandom(10)))


def put_call(key: str, value: bytes, ttl: float | None = None, lease: int | None = None, conditions: str = "",
             idempotency_key: str | None = None) -> Call:
    call = Call("PUT", key_path(key), "", value, conditions + BYTES,
                len(value), idempotency_key or _unique_key())
    ttl_text = None if ttl is None else duration(ttl)
    if ttl_text or lease is not None:
        call.query = query_of({"ttl": ttl_text, "lease": lease})
    if len(value) > MIB:
        call.upload = lambda: (value[offset:offset + MIB] for offset in range(0, len(value), MIB))
    elif not (conditions or idempotency_key) and len(call.path) + len(value) <= SHARED_BYTES_MAX:
        call.operation = (key, ttl_text, lease) if lease is None or type(lease) is int else None
    return call


def attach_file(call: Call, file: IO[bytes]) -> None:
    if not isinstance(file.read(0), bytes):
        raise TypeError('the file must be binary: open it with "rb"')
    start, end = file.tell(), file.seek(0, os.SEEK_END)
    position = threading.Lock()  # attempts may overlap

    def pieces() -> Iterator[bytes]:
        offset = start
        while offset < end:
            with position:
                file.seek(offset)
                piece = file.read(min(MIB, end - offset))
            if not piece:
                raise EOFError("the file has become shorter")
            offset += len(piece)
            yield piece

    call.upload, call.size, call.operation = pieces, end - start, None


def delete_call(keys: str | Prefix, conditions: str, idempotency_key: str | None) -> Call:
    path, query = ("/kv", query_of(selector(keys))) if isinstance(keys, Prefix) else (key_path(keys), "")
    call = Call("DELETE", path, query, headers=conditions, idempotency_key=idempotency_key or _unique_key())
    if isinstance(keys, str) and not (conditions or idempotency_key) and len(path) <= SHARED_BYTES_MAX:
        call.operation = keys, None, None
    return call


def txn_call(when: Iterable[Condition], then: list[Operation], otherwise: list[Operation],
             idempotency_key: str | None = None) -> Call:
    document = {"compares": [compare for condition in when for compare in compares_of(condition)],
                "then": [*map(document_of, then)], "else": [*map(document_of, otherwise)]}
    return post("/txn", document, idempotency_key=_key_for(then + otherwise, idempotency_key))


def batch_call(operations: list[Operation], idempotency_key: str | None) -> Call:
    return post("/batch", {"operations": [*map(document_of, operations)]},
                idempotency_key=_key_for(operations, idempotency_key))


def conditions_of(if_revision: int | None, if_absent: bool = False) -> str:
    headers = header("If-Match", f'"{if_revision}"') if if_revision else ""
    return headers + "If-None-Match: *\r\n" if if_absent or if_revision == 0 else headers


def _unique_key() -> str:
    # os.urandom() would hand the GIL to another thread.  Forks and clones of a machine differ in the rest.
    return f"{next(_numbers):x}.{os.getpid():x}.{time_ns():x}"


def _key_for(operations: list[Operation], idempotency_key: str | None) -> str:
    return "" if all(isinstance(op, Get) for op in operations) else idempotency_key or _unique_key()
