"""The rules are coroutines that wait only through a runtime.  That for threads never suspends them."""
import random
import threading
from abc import ABC, abstractmethod
from collections import OrderedDict
from collections.abc import Coroutine, Sequence
from time import monotonic
from typing import Any

from ._http import Connection, Server
from ._scope import Scope, Signal


class Runtime(ABC):
    gather_time: float
    """How long concurrent callers need to arrive."""

    def is_usable(self) -> bool:
        """False in a forked child, and at the end of the exit."""
        return True

    @abstractmethod
    def connect(self, server: Server, limit: float) -> Connection:
        """Begins to connect, and does not wait."""

    @abstractmethod
    def spawn(self, work: Coroutine[Any, Any, None], may_block: bool = False) -> None:
        """Runs work in the background.  It must end with its scope.

        With `may_block`, the caller runs it if no thread can start, as during the exit.
        """

    @abstractmethod
    async def sleep(self, scope: Scope, until: float, *signals: Signal) -> None:
        """Waits for a time or a signal.  Raises if the scope has ended."""

    @abstractmethod
    async def poll(self, scope: Scope, until: float, connections: Sequence[Connection]) -> None:
        """Like sleep(), until a connection may have progressed.  After an exception, close them."""

    async def shield(self, work: Coroutine[Any, Any, None]) -> None:
        """Runs work that others wait for, where the caller's cancellation cannot end it."""
        self.spawn(work, may_block=True)

    async def finish(self, clean_ups: list[Signal], until: float) -> None:
        for done in clean_ups:
            if not done.is_set:
                await self.sleep(Scope(0), until, done)

    async def join(self) -> None:
        """Lets the work of a closed client end."""
        return

    async def pause(self, scope: Scope, attempt: int = 0) -> None:
        await self.sleep(scope, monotonic() + backoff(attempt))


def backoff(attempt: int) -> float:
    return random.uniform(0.5, 1) * min(0.05 * (1 << min(attempt, 10)), 0.5)


class Slots:
    """A fair semaphore.  It knows its holders, so that an interrupted caller can always leave."""

    def __init__(self, runtime: Runtime, size: int) -> None:
        self._runtime, self._size, self._mutex = runtime, size, threading.RLock()
        self.holders: set[Any] = set()
        self._waiters: OrderedDict[object, Signal] = OrderedDict()

    def try_enter(self, caller: object) -> bool:
        with self._mutex:
            if is_free := len(self.holders) < self._size:
                self.holders.add(caller)
        return is_free

    async def enter(self, caller: object, scope: Scope, until: float) -> bool:
        with self._mutex:
            if self.try_enter(caller):
                return True
            turn = self._waiters[caller] = Signal()
        await self._runtime.sleep(scope, until, turn)
        return turn.is_set

    def leave(self, caller: object) -> None:
        with self._mutex:
            self.holders.discard(caller)
            self._waiters.pop(caller, None)
            while self._waiters and len(self.holders) < self._size:
                waiter, turn = self._waiters.popitem(last=False)
                self.holders.add(waiter)
                turn.set()
