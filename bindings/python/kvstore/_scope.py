"""Deadlines and cancellation, for both threads and asyncio."""
from collections.abc import Callable
from copy import copy
from enum import IntEnum
from math import inf
from time import monotonic
from typing import NamedTuple

from ._errors import UnavailableError


class Signal:
    """An event that happens once."""

    __slots__ = ("is_set", "reason", "wakers")

    def __init__(self) -> None:
        self.is_set = False
        self.reason: Exception | None = None
        self.wakers: set[Callable[[], object]] = set()

    def set(self, reason: Exception | None = None) -> None:
        if not self.is_set:
            self.reason, self.is_set = reason, True
            for wake in self.wakers.copy():
                wake()


class Lane(IntEnum):
    """Calls wait only for those of their own lane.  All but ordinary ones outlast refusals."""

    ORDINARY = 0
    WATCH = 1
    RENEWAL = 2
    REVOCATION = 3


class Scope(NamedTuple):
    """The limits of an operation.  `timeout` applies to each of its requests."""

    timeout: float
    signals: tuple[Signal, ...] = ()
    lane: Lane = Lane.ORDINARY
    deadline: float = inf

    def until(self, signal: Signal) -> Scope:
        return self._replace(signals=(*self.signals, signal))

    def check(self) -> None:
        """Raises the reason of a signal, or `TimeoutError` after the deadline."""
        for signal in self.signals:
            if signal.reason:
                raise copy(signal.reason)  # each thread needs its own traceback
        if self.deadline < inf and monotonic() >= self.deadline:
            raise TimeoutError


def unavailable(scope: Scope, reasons: str) -> UnavailableError:
    return UnavailableError(f"no success within {scope.timeout:.3g} s: {reasons}", "unavailable")
