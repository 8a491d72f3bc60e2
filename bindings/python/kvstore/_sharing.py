"""Sends concurrent puts and deletes in one request.  One without a success there continues alone."""
import threading
from binascii import b2a_base64
from math import inf
from time import monotonic

from ._attempts import Attempts
from ._call import BYTES, SHARED, Call
from ._errors import KvstoreError
from ._scope import Scope, Signal
from ._session import Session
from ._state import ClientState
from ._types import Document, key_bytes

GROUP_SIZE_MAX = 32
SHARED_BYTES_MAX = 16 << 10  # of a key and its value
RELIEF = 0.05  # a signal handler may hold up the first caller of a group
SUSPENSION = 60  # after a refusal, such as that of a proxy


class _Group:
    def __init__(self) -> None:
        self.calls: list[Call] = []
        self.results: dict[Call, Document] = {}
        self.request = Call("POST", SHARED, headers=BYTES, is_write=True)
        self.done = Signal()


class SharedWrites:
    """A group leaves once it has half of the writes in progress, so two groups take turns."""

    def __init__(self, state: ClientState, session: Session | None) -> None:
        self._state, self._session, self._mutex = state, session, threading.RLock()
        self._open: _Group | None = None
        self._suspended_until = -inf
        self.writers: set[Call] = set()

    async def run(self, call: Call, scope: Scope) -> Document | None:
        if monotonic() < self._suspended_until:
            return None
        runtime = self._state.runtime
        with self._mutex:
            group = self._open = self._open or _Group()
            group.calls.append(call)
            size = len(group.calls)
            sends = (2 * size >= len(self.writers) or size == GROUP_SIZE_MAX) and self._close(group)
        try:
            if not sends:
                await runtime.sleep(scope, monotonic() + (runtime.gather_time if size == 1 else RELIEF), group.done)
                sends = not group.done.is_set and self._close(group)
            if sends and len(group.calls) > 1:
                sends = False
                if max([other.deadline for other in group.calls]) < call.deadline + RELIEF:
                    await runtime.shield(self._send(group, scope))
                else:
                    runtime.spawn(self._send(group, scope), may_block=True)
            if not (sends or group.done.is_set):
                await runtime.sleep(scope, call.deadline, group.done)
        finally:
            if not group.done.is_set:
                if sends or self._close(group):
                    group.done.set()
                else:
                    call.may_have_happened = group.request.is_deserted = True
        return group.results.get(call)

    def _close(self, group: _Group) -> bool:
        with self._mutex:
            if is_open := self._open is group:
                self._open = None
        return is_open

    async def _send(self, group: _Group, scope: Scope) -> None:
        calls, shared = group.calls, group.request
        shared.body = b'{"operations":[%b]}\n%b' % (b",".join(map(_operation, calls)), b"".join([call.body for call in calls]))
        deadlines = [call.deadline for call in calls]
        shared.size, shared.deadline = len(shared.body), max(deadlines)
        scope = Scope(max(min(deadlines) - monotonic(), RELIEF), scope.signals)
        try:
            results = (await Attempts(self._state, self._session, shared, scope).run())["results"]
            for call, result in zip(calls, results, strict=True):
                if not (error := result.get("error")):
                    group.results[call] = result
                elif error["committed"] != "no" and error["code"] != "request_too_old":
                    call.may_have_happened = True
        except KvstoreError as error:
            for call in calls:
                call.failure = error
            if error.code == "unknown_route" or error.code.startswith("http_"):
                self._suspended_until = monotonic() + SUSPENSION
        except BaseException:
            shared.may_have_happened = True
            raise
        finally:
            for call in calls if shared.may_have_happened else ():
                call.may_have_happened = True
            group.done.set()


def _operation(call: Call) -> bytes:
    assert call.operation
    key, ttl, lease = call.operation
    text = b'{"key_base64":"%b","idempotency_key":"%b","idempotency_revision":%d,' % (
        b2a_base64(key_bytes(key), newline=False), call.idempotency_key.encode(), call.revision)
    if call.method == "DELETE":
        return text + b'"op":"delete"}'
    if ttl is not None:
        text += b'"ttl":"%b",' % ttl.encode()
    if lease is not None:
        text += b'"lease":%d,' % lease
    return b'%b"op":"put","value_bytes":%d}' % (text, call.size)
