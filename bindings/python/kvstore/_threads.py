"""The runtime of the blocking client.  A call uses its socket on the caller's thread.

It looks up sockets, locks and threads only when it needs them, so gevent can replace them.
"""
import _thread
import os
import socket
import sys
import threading
from collections.abc import Awaitable, Coroutine, Sequence
from contextlib import suppress
from functools import partial
from time import monotonic
from typing import Any, cast

from ._http import PIECE_BYTES, Connection, Server, from_network, wait_for_sockets
from ._runtime import Runtime
from ._scope import Scope, Signal

WAIT_MAX = 86_400
RECENT = 0.001  # a connection that has just responded needs no check


def complete[T](work: Awaitable[T]) -> T:
    """Runs a coroutine that waits only through `Threads`."""
    try:
        cast("Coroutine[Any, Any, T]", work).send(None)
    except StopIteration as end:
        return cast(T, end.value)
    raise AssertionError("a blocking call was suspended")


class Threads(Runtime):
    gather_time = 0.001

    def __init__(self) -> None:
        self._pid = os.getpid()

    def is_usable(self) -> bool:
        return self._pid == os.getpid() and not sys.is_finalizing()

    def check(self) -> None:
        # A fork copies greenlets.  Those of the child must not read the parent's sockets.
        if not self.is_usable():
            raise RuntimeError("this object belongs to another process, or to one that is exiting")

    def connect(self, server: Server, limit: float) -> Connection:
        self.check()
        return _Socket(server, limit)

    def spawn(self, work: Coroutine[Any, Any, None], may_block: bool = False) -> None:
        def run() -> None:
            try:
                self.check()
                complete(work)
            except RuntimeError:
                work.close()
                if self.is_usable():
                    raise

        try:
            _thread.start_new_thread(run, ())  # under gevent, a Thread fails when it ends in a forked child
        except RuntimeError:
            if not may_block:
                work.close()
                raise
            run()

    async def shield(self, work: Coroutine[Any, Any, None]) -> None:
        # Only the main thread gets signals, and a new thread is expensive.
        await (super().shield(work) if _thread.get_ident() == threading.main_thread().ident else work)

    async def sleep(self, scope: Scope, until: float, *signals: Signal) -> None:
        gate, signals, until = _thread.allocate_lock(), scope.signals + signals, min(until, scope.deadline)
        gate.acquire()
        wake, is_over = partial(_open_gate, gate), False
        try:
            for signal in signals:
                signal.wakers.add(wake)
                is_over |= signal.is_set
            while not is_over and (left := until - monotonic()) > 0:
                is_over = gate.acquire(True, min(left, WAIT_MAX))
        finally:
            for signal in signals:
                signal.wakers.discard(wake)
        self.check()
        scope.check()

    async def poll(self, scope: Scope, until: float, connections: Sequence[Connection]) -> None:
        sockets = cast("Sequence[_Socket]", connections)
        readers, writers = [], []
        for each in sockets:
            readers.append(each.stream)
            if each.has_output():
                writers.append(each.stream)
        wake = sockets[0].interrupt
        try:
            for signal in scope.signals:
                signal.wakers.add(wake)
            scope.check()
            is_ready = wait_for_sockets(readers, writers, max(0, min(min(until, scope.deadline) - monotonic(), WAIT_MAX)))
        finally:
            for signal in scope.signals:
                signal.wakers.discard(wake)
        self.check()
        scope.check()
        for each in sockets if is_ready else ():
            each.advance()


def _open_gate(gate: _thread.LockType) -> None:
    try:
        gate.release()
    except RuntimeError:  # another signal was first
        pass


class _Socket(Connection):
    def __init__(self, server: Server, limit: float) -> None:
        super().__init__(server)
        self._pid, self._mutex, self._unsent = os.getpid(), threading.RLock(), bytearray()
        self._is_dialing, self._can_write = True, True
        self._dialed: socket.socket | Exception | None = None
        # Until there is a connection, the end of this pair announces it.
        self.stream, announcer = socket.socketpair()

        def deliver(result: socket.socket | Exception) -> None:
            with self._mutex:
                self._dialed = result
                self._shut_down(announcer)
                announcer.close()
                if self.error:
                    self.close()

        self._dial(limit, deliver)

    def has_output(self) -> bool:
        return self._can_write and bool(self._unsent or (self._upload and self._is_ready))

    def is_alive(self) -> bool:
        if monotonic() > self.heard_at + RECENT:
            self.advance()
        return not self.error

    def interrupt(self) -> None:
        if self._pid == os.getpid():
            with self._mutex:
                self._shut_down(self.stream)

    def close(self) -> None:
        with self._mutex:
            self._fail(OSError("the connection is closed"))
            self._shut_down(self.stream)  # a child process may have a copy
            self.stream.close()
            if self._dialed and not isinstance(self._dialed, Exception):
                self._dialed.close()

    def advance(self) -> None:
        if self._is_dialing:
            return self._adopt()
        try:
            if data := self.stream.recv(PIECE_BYTES):
                self._feed(data)
            else:
                self._ended()
        except BlockingIOError:
            pass
        except OSError as error:
            self._fail(from_network(error))
        if self.is_complete or self.error:
            self.is_reusable &= not self._unsent
        elif self._unsent:
            self._write(b"")
        elif self.has_output():
            if piece := self._next_piece():
                self._transmit(piece)
            else:
                self._upload = None

    def _adopt(self) -> None:
        if isinstance(dialed := self._dialed, Exception):
            self._fail(dialed)
        elif dialed:
            with self._mutex:
                self.stream.close()
                self.stream, self._is_dialing = dialed, False
            self._connected()

    def _write(self, data: bytes) -> None:
        self._unsent += data
        try:
            del self._unsent[:self.stream.send(self._unsent)]
        except BlockingIOError:
            pass
        except OSError as error:  # the server may have said why
            from_network(error)
            self._can_write = False

    def _shut_down(self, stream: socket.socket) -> None:
        if self._pid == os.getpid():
            with suppress(OSError):
                stream.shutdown(socket.SHUT_RDWR)
