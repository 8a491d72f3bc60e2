"""The blocking client.  It runs the asyncio client on a thread, which also renews the leases."""
import asyncio
import atexit
import inspect
import os
import queue
import selectors
import sys
import threading
import weakref
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AbstractAsyncContextManager, AbstractContextManager, AsyncExitStack, contextmanager
from functools import update_wrapper
from typing import Any, Concatenate, ParamSpec, Self, TypeVar

from ._blocks import F, needs_with
from ._client import AsyncClient
from ._leases import AsyncLease, AsyncLock
from ._options import Options
from ._types import Item, Value
from ._view import AsyncView

P = ParamSpec("P")
T = TypeVar("T")
W = TypeVar("W")


class _Threads(ThreadPoolExecutor):
    """Resolves names and reads files.  A real pool stops when the main thread returns."""

    def submit(self, work: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        def run() -> None:
            try:
                future.set_result(work(*args, **kwargs))
            except Exception as error:
                future.set_exception(error)

        future: Future[T] = Future()
        future.set_running_or_notify_cancel()
        threading.Thread(target=run, daemon=True).start()
        return future


class _Loop:
    """The event loop of all blocking clients in a process."""

    def __init__(self) -> None:
        # A forked child shares an epoll instance, and would remove the parent's sockets from it.
        selector = getattr(selectors, "PollSelector", selectors.SelectSelector)()
        self._loop, self._pid = asyncio.SelectorEventLoop(selector), os.getpid()
        self._loop.set_default_executor(_Threads())
        self.clients: set[AsyncClient] = set()
        self._thread = threading.Thread(target=self._loop.run_forever, name="kvstore", daemon=True)
        self._thread.start()

    def is_usable(self) -> bool:
        return self._pid == os.getpid() and not sys.is_finalizing()

    def check(self) -> None:
        if not self.is_usable():
            raise RuntimeError("this object belongs to another process, or to one that is exiting")

    def run(self, work: Awaitable[T]) -> T:
        finished: queue.SimpleQueue[asyncio.Future[T]] = queue.SimpleQueue()
        started: list[asyncio.Future[T]] = []
        self.check()
        if threading.current_thread() is self._thread:
            raise RuntimeError("a finalizer or a log handler must not call the blocking client")

        def start() -> None:
            started.append(asyncio.ensure_future(work))
            started[0].add_done_callback(finished.put)

        self._loop.call_soon_threadsafe(start)
        try:
            task = finished.get()
        except BaseException:  # from a signal handler; let the task leave the queue of its lock
            self._loop.call_soon_threadsafe(lambda: started[0].cancel())
            if not (started and started[0].done()):
                finished.get()
            raise
        return task.result()

    def iterate(self, items: AsyncGenerator[T, None]) -> Iterator[T]:
        # The loop closes a generator that is dropped, if its iteration began there.
        async def step() -> T:
            return await anext(items)

        try:
            while True:
                yield self.run(step())
        except StopAsyncIteration:
            return

    def clean_up(self, work: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Like run(), but the garbage collector may call it on any thread."""
        if threading.current_thread() is self._thread:
            asyncio.run_coroutine_threadsafe(work(), self._loop)
        elif self.is_usable():
            self.run(work())

    def drop(self, client: AsyncClient) -> None:
        if self.is_usable():
            self.clients.discard(client)
            asyncio.run_coroutine_threadsafe(client.close(), self._loop)


# By process, because a fork copies no threads.
_loops: dict[int, _Loop] = {}
_mutexes: dict[int, threading.Lock] = {}


@atexit.register
def _close_clients() -> None:
    for loop in _loops.values():
        for client in loop.clients.copy():
            loop.clean_up(client.close)


class Lease:
    """A lease that is renewed in the background.  Its end deletes the keys that were put with it."""

    def __init__(self, loop: _Loop, lease: AsyncLease) -> None:
        self._loop, self._lease = loop, lease
        self.id = lease.id
        """Pass this to `put()`."""

    @property
    def held(self) -> bool:
        """False once it was lost or released.  It never becomes true again."""
        return self._loop.is_usable() and self._lease.held

    def wait_lost(self, timeout: float | None = None) -> bool:
        """Waits until it is lost or released.  Returns False if it is still held at the timeout."""
        return self._loop.run(self._lease.wait_lost(timeout))


class Lock(Lease):
    """A lock that is held, or an election that was won.  It has `key`, `fencing_token` and `guard`."""

    def __init__(self, loop: _Loop, lock: AsyncLock) -> None:
        super().__init__(loop, lock)
        self.key = lock.key
        """The holder's key."""
        self.fencing_token = lock.fencing_token
        """Each later holder has a higher one."""
        self.guard = lock.guard
        """A condition for transactions that holds only while the lock does."""


class View:
    """A copy of the keys with a prefix that follows their changes.  See `AsyncView`."""

    def __init__(self, loop: _Loop, view: AsyncView) -> None:
        self._loop, self._view = loop, view

    @property
    def revision(self) -> int:
        """The revision of the latest change, or of the latest complete read."""
        return self._view.revision

    def get(self, key: str) -> Item | None:
        """Returns the item of a whole key, including the prefix, without a request."""
        self._loop.check()
        return self._view.get(key)

    def snapshot(self) -> dict[str, Item]:
        """Returns all items by key, at one revision."""
        self._loop.check()
        return self._view.snapshot()

    def updates(self) -> Iterator[dict[str, Item]]:
        """Yields a snapshot now, and after changes.  A slow reader skips to the newest state."""
        return self._loop.iterate(self._view.updates())


def _described_as(method: Callable[..., Any], wrapper: F) -> F:
    """Gives help() the text and the arguments of a method, but not its asynchronous result."""
    signature = inspect.signature(method).replace(return_annotation=inspect.Signature.empty)
    vars(update_wrapper(wrapper, method))["__signature__"] = signature
    return wrapper


def _call(method: Callable[Concatenate[AsyncClient, P], Awaitable[T]],
          ) -> Callable[Concatenate["Client", P], T]:
    def call(self: "Client", /, *args: P.args, **kwargs: P.kwargs) -> T:
        loop, client = self._connect()
        return loop.run(method(client, *args, **kwargs))
    return _described_as(method, call)


def _iterator(method: Callable[Concatenate[AsyncClient, P], AsyncGenerator[T, None]],
              ) -> Callable[Concatenate["Client", P], Iterator[T]]:
    def iterate(self: "Client", /, *args: P.args, **kwargs: P.kwargs) -> Iterator[T]:
        loop, client = self._connect()
        yield from loop.iterate(method(client, *args, **kwargs))
    return _described_as(method, iterate)


def _block(method: Callable[Concatenate[AsyncClient, P], AbstractAsyncContextManager[T]],
           wrapper: Callable[[_Loop, T], W],
           ) -> Callable[Concatenate["Client", P], AbstractContextManager[W]]:
    @contextmanager
    def block(self: "Client", /, *args: P.args, **kwargs: P.kwargs) -> Iterator[W]:
        loop, client = self._connect()
        stack = AsyncExitStack()
        try:
            yield wrapper(loop, loop.run(stack.enter_async_context(method(client, *args, **kwargs))))
        finally:
            loop.clean_up(stack.aclose)
    return needs_with(_described_as(method, block))


class Client(Options):
    """A blocking client for any number of threads.  Use it with `with`, or call `close()`.

    After a fork it opens new connections.  Leases, locks and views stay with the parent.
    """

    def _start(self) -> None:
        self._clients: dict[int, tuple[_Loop, AsyncClient]] = {}
        self._new_caller()  # checks the addresses

    def _connect(self) -> tuple[_Loop, AsyncClient]:
        if (pid := os.getpid()) not in self._clients:
            with _mutexes.setdefault(pid, threading.Lock()):
                if pid not in self._clients:
                    loop = _loops[pid] = _loops.get(pid) or _Loop()
                    loop.clients.add(client := AsyncClient._like(self))
                    weakref.finalize(self, loop.drop, client).atexit = False
                    self._clients[pid] = loop, client
        return self._clients[pid]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    close = _call(AsyncClient.close)
    get = _call(AsyncClient.get)
    put = _call(AsyncClient.put)
    delete = _call(AsyncClient.delete)
    count = _call(AsyncClient.count)
    txn = _call(AsyncClient.txn)
    batch = _call(AsyncClient.batch)
    upload = _call(AsyncClient.upload)
    leader = _call(AsyncClient.leader)
    list = _iterator(AsyncClient.list)
    download = _iterator(AsyncClient.download)
    history = _iterator(AsyncClient.history)
    watch = _iterator(AsyncClient.watch)
    observe = _iterator(AsyncClient.observe)
    view = _block(AsyncClient.view, View)
    lease = _block(AsyncClient.lease, Lease)
    lock = _block(AsyncClient.lock, Lock)
    campaign = _block(AsyncClient.campaign, Lock)

    def update(self, key: str, change: Callable[[Item | None], Value]) -> Item:
        """Stores what `change` returns for the current item, with the key's lease or full TTL.

        After a conflicting write, it calls `change` again.  An exception from it ends the update.
        """
        loop, client = self._connect()
        conflicts = 0
        while True:
            current = loop.run(client._latest(key))
            if item := loop.run(client._replace(key, current, change(current), conflicts)):
                return item
            conflicts += 1
