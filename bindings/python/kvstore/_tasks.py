"""The runtime of the asyncio client."""
import asyncio
import socket
from collections.abc import Callable, Coroutine, Sequence
from contextlib import suppress
from math import inf
from time import monotonic
from typing import Any, cast

from ._http import MIB, PIECE_BYTES, Connection, Server
from ._runtime import Runtime
from ._scope import Scope, Signal

CANCELLATION_DELAY_MAX = 1


class Tasks(Runtime):
    gather_time = 0  # one turn of the loop

    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[None]] = set()

    def connect(self, server: Server, limit: float) -> Connection:
        return _Protocol(self, server, limit)

    def spawn(self, work: Coroutine[Any, Any, None], may_block: bool = False) -> None:
        self._tasks.add(task := asyncio.create_task(work))
        task.add_done_callback(self._tasks.discard)

    async def sleep(self, scope: Scope, until: float, *signals: Signal) -> None:
        while not any(signal.is_set for signal in signals):
            await self._wait(scope, min(until, scope.deadline), [signal.wakers for signal in signals])
            if monotonic() >= until:
                break
        scope.check()

    async def poll(self, scope: Scope, until: float, connections: Sequence[Connection]) -> None:
        protocols = cast("Sequence[_Protocol]", connections)
        protocols[0].wake_by(min(until, scope.deadline))
        await self._wait(scope, inf, [each.listen() for each in protocols])

    async def finish(self, clean_ups: list[Signal], until: float) -> None:
        """Delays a cancellation, after which the loop may end.  AnyIO repeats it at every wait."""
        try:
            await super().finish(clean_ups, until)
        except asyncio.CancelledError:
            until = min(until, monotonic() + CANCELLATION_DELAY_MAX)
            while not all(done.is_set for done in clean_ups) and monotonic() < until:
                with suppress(asyncio.CancelledError):
                    await super().finish(clean_ups, until)
            raise

    async def join(self) -> None:
        if self._tasks:
            await asyncio.wait(self._tasks, timeout=CANCELLATION_DELAY_MAX)
        await asyncio.sleep(0)  # the loop closes sockets in its next turn

    async def _wait(self, scope: Scope, until: float, sources: list[set[Callable[[], object]]]) -> None:
        def wake() -> None:
            if not woken.done():
                woken.set_result(None)

        scope.check()
        loop = asyncio.get_running_loop()
        woken = loop.create_future()
        timer = loop.call_later(until - monotonic(), wake) if until < inf else None
        for signal in scope.signals:
            sources.append(signal.wakers)
        for wakers in sources:
            wakers.add(wake)
        try:
            await woken
        finally:
            if timer:
                timer.cancel()
            for wakers in sources:
                wakers.discard(wake)
        scope.check()


class _Protocol(Connection, asyncio.BufferedProtocol):
    def __init__(self, runtime: Tasks, server: Server, limit: float) -> None:
        super().__init__(server)
        self._runtime, self._loop = runtime, asyncio.get_running_loop()
        self._transport: asyncio.Transport | None = None
        self._wakers: set[Callable[[], object]] = set()
        self._has_room = asyncio.Event()
        self._has_room.set()
        self._is_paused = False
        self._alarm: asyncio.TimerHandle | None = None
        self._alarm_at = inf
        self._buffer = memoryview(bytearray(PIECE_BYTES // 2))  # or the loop allocates 256 KiB for each read
        self._dial(limit, self._deliver)

    def listen(self) -> set[Callable[[], object]]:
        if self._is_paused and self._transport:
            self._is_paused = False
            self._transport.resume_reading()
        return self._wakers

    def wake_by(self, time: float) -> None:
        """Keeps an earlier alarm, because a timer for each request is expensive."""
        if time < self._alarm_at:
            self._cancel_alarm()
            self._alarm, self._alarm_at = self._loop.call_later(time - monotonic(), self._ring), time

    def is_alive(self) -> bool:
        return not self.error and self._loop is asyncio.get_running_loop()

    def close(self) -> None:
        self._fail(OSError("the connection is closed"))
        if not self._loop.is_closed():
            self._ring()
            if self._transport:
                self._transport.abort()

    def _cancel_alarm(self) -> None:
        if self._alarm:
            self._alarm.cancel()
        self._alarm, self._alarm_at = None, inf

    def _ring(self) -> None:
        self._cancel_alarm()
        self._notify()

    def _deliver(self, result: socket.socket | Exception) -> None:
        try:
            self._loop.call_soon_threadsafe(self._adopt, result)
        except RuntimeError:  # the loop is closed
            if not isinstance(result, Exception):
                result.close()

    def _adopt(self, result: socket.socket | Exception) -> None:
        if isinstance(result, Exception):
            self.connection_lost(result)
        elif self.error:
            result.close()
        else:
            self._runtime.spawn(self._attach(result))

    async def _attach(self, stream: socket.socket) -> None:
        try:
            await self._loop.create_connection(lambda: self, sock=stream)
        except (OSError, TypeError, ValueError) as error:
            stream.close()
            self.connection_lost(error)

    def _write(self, data: bytes) -> None:
        if self._transport and not self._transport.is_closing():
            self._transport.write(data)

    def _send_request(self) -> None:
        super()._send_request()
        if self._upload:
            self._runtime.spawn(self._send_upload())

    async def _send_upload(self) -> None:
        while not self.error and (piece := await asyncio.to_thread(self._next_piece)):
            self._transmit(piece)
            await self._has_room.wait()
        self._upload = None
        self._notify()

    def _notify(self) -> None:
        for wake in self._wakers:
            wake()

    # The event loop calls the rest.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        if self.error:
            return self.close()
        self._connected()
        self._notify()

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        self._feed(self._buffer[:nbytes].tobytes())
        if self.unread > MIB and not self.is_complete and self._transport:
            self._is_paused = True
            self._transport.pause_reading()
        self._notify()

    def eof_received(self) -> None:
        self._ended()
        self._notify()

    def connection_lost(self, exc: Exception | None) -> None:
        self._fail(exc or OSError("the connection is closed"))
        self._has_room.set()
        self._notify()

    def pause_writing(self) -> None:
        self._has_room.clear()

    def resume_writing(self) -> None:
        self._has_room.set()
