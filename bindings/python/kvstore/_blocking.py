"""The blocking client.  It runs the code of the asyncio client without an event loop."""
import atexit
import inspect
import os
import sys
import weakref
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Iterator
from contextlib import AbstractAsyncContextManager, AbstractContextManager, contextmanager, suppress
from functools import update_wrapper
from typing import Any, Concatenate, Self

from ._blocks import needs_with
from ._client import AsyncClient, countdown
from ._errors import KvstoreError
from ._leases import AsyncLease
from ._locks import AsyncLock
from ._options import Options
from ._scope import Signal
from ._threads import Threads, complete
from ._types import Change, Item, Prefix, Value
from ._view import AsyncView
from ._watch import Watcher


class _Process:
    """A client in one process.  It is closed when nothing uses it any more."""

    def __init__(self, options: Options) -> None:
        self.runtime = Threads()
        self.client = AsyncClient._on(self.runtime, options)
        _open_clients[self.client] = self.runtime
        weakref.finalize(self, _close, self.client).atexit = False

    def run[**P, T](self, method: Callable[P, Awaitable[T]], /, *args: P.args, **kwargs: P.kwargs) -> T:
        self.runtime.check()
        hooks = sys.get_asyncgen_hooks()
        if not hooks.firstiter:
            return complete(method(*args, **kwargs))
        try:
            sys.set_asyncgen_hooks(None, None)  # the caller's event loop must not adopt our generators
            return complete(method(*args, **kwargs))
        finally:
            sys.set_asyncgen_hooks(*hooks)

    def iterate[T](self, items: AsyncGenerator[T]) -> Generator[T]:
        try:
            while True:
                yield self.run(items.__anext__)
        except StopAsyncIteration:
            return
        finally:
            if self.runtime.is_usable():
                self.run(items.aclose)


_open_clients: dict[AsyncClient, Threads] = {}


def _close(client: AsyncClient) -> None:
    if (runtime := _open_clients.pop(client, None)) and runtime.is_usable():
        complete(client.close())


@atexit.register
def _close_all() -> None:
    for client in _open_clients.copy():
        _close(client)


class Lease:
    """A lease that is renewed in the background.  Its end deletes the keys that were put with it."""

    def __init__(self, process: _Process, lease: AsyncLease) -> None:
        self._process, self._lease = process, lease
        self.id = lease.id
        """Pass this to `put()`."""

    @property
    def held(self) -> bool:
        """False once it was lost or released.  It never becomes true again."""
        return self._process.runtime.is_usable() and self._lease.held

    def wait_lost(self, timeout: float | None = None) -> bool:
        """Waits until it is lost or released.  Returns False if it is still held at the timeout."""
        return self._process.run(self._lease.wait_lost, timeout)

    def release(self) -> bool:
        """Revokes it.  Returns False if it had been lost before.

        A further call only repeats the result, also after a `with` block.  In an outage, the lease expires.
        """
        return complete(self._lease.release())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()


class Lock(Lease):
    """A lock that is held, or an election that was won.  It has `key`, `fencing_token` and `guard`."""

    def __init__(self, process: _Process, lock: AsyncLock) -> None:
        super().__init__(process, lock)
        self._lock = lock
        self.key = lock.key
        """The holder's key."""
        self.fencing_token = lock.fencing_token
        """Each later holder has a higher one."""
        self.guard = lock.guard
        """A condition for transactions that holds only while the lock does."""

    def proclaim(self, value: Value, *, timeout: float | None = None) -> None:
        """Replaces the value that `leader()` returns.  Raises `LeaseNotFoundError` if the lock is lost."""
        self._process.run(self._lock.proclaim, value, timeout=timeout)


class View:
    """A copy of the keys with a prefix that follows their changes.  See `AsyncView`."""

    def __init__(self, process: _Process, view: AsyncView) -> None:
        self._process, self._view = process, view

    @property
    def revision(self) -> int:
        """The revision of the latest change, or of the latest complete read."""
        return self._view.revision

    @property
    def disconnected_for(self) -> float | None:
        """None while it follows the cluster.  Otherwise the time since it was last known to do so."""
        self._process.runtime.check()
        return self._view.disconnected_for

    def get(self, key: str) -> Item | None:
        """Returns the item of a whole key, including the prefix, without a request."""
        self._process.runtime.check()
        return self._view.get(key)

    def snapshot(self) -> dict[str, Item]:
        """Returns all items by key, at one revision."""
        self._process.runtime.check()
        return self._view.snapshot()

    def updates(self) -> Iterator[dict[str, Item]]:
        """Yields a snapshot now, and after changes.  A slow reader skips to the newest state."""
        return self._process.iterate(self._view.updates())


class Watch(Generator[Change]):
    """The changes of a watch.  Any thread may call `close()`, which ends the iteration."""

    def __init__(self, client: Client, keys: str | Prefix, start: int | None) -> None:
        def changes() -> Generator[Change]:
            process = client._connect()
            caller = process.client._caller
            try:
                yield from process.iterate(Watcher(caller, caller.scope.until(closed), keys).changes(start))
            except KvstoreError:
                if not closed.is_set:
                    raise

        self._closed = closed = Signal()
        self._changes = changes()

    def send(self, value: None) -> Change:
        if self._closed.is_set:
            self.close()
            raise StopIteration
        return next(self._changes)

    def throw(self, *error: Any) -> Change:
        return self._changes.throw(*error)

    def close(self) -> None:
        self._closed.set(KvstoreError("the watch is closed", "closed"))
        with suppress(ValueError):  # another thread is waiting in it, and now ends it
            self._changes.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _described_as[F: Callable[..., Any]](method: Callable[..., Any], wrapper: F) -> F:
    """Gives help() the text and the arguments of a method, but not its asynchronous result."""
    signature = inspect.signature(method).replace(return_annotation=inspect.Signature.empty)
    vars(update_wrapper(wrapper, method))["__signature__"] = signature
    return wrapper


def _call[**P, T](method: Callable[Concatenate[AsyncClient, P], Awaitable[T]], *, iterates: bool = False,
                  ) -> Callable[Concatenate[Client, P], T]:
    def call(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> T:
        process = self._connect()
        if iterates:
            return process.run(method, process.client, *args, **kwargs)
        return complete(method(process.client, *args, **kwargs))
    return _described_as(method, call)


def _iterator[**P, T](method: Callable[Concatenate[AsyncClient, P], AsyncGenerator[T]],
                      ) -> Callable[Concatenate[Client, P], Iterator[T]]:
    def iterate(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> Iterator[T]:
        process = self._connect()
        yield from process.iterate(method(process.client, *args, **kwargs))
    return _described_as(method, iterate)


def _block[**P, T, W](method: Callable[Concatenate[AsyncClient, P], AbstractAsyncContextManager[T]],
                      wrapper: Callable[[_Process, T], W],
                      ) -> Callable[Concatenate[Client, P], AbstractContextManager[W]]:
    @contextmanager
    def block(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> Iterator[W]:
        process = self._connect()
        manager = method(process.client, *args, **kwargs)
        entered = process.run(manager.__aenter__)
        try:
            yield wrapper(process, entered)
        finally:
            try:
                complete(manager.__aexit__(None, None, None))
            finally:
                if isinstance(entered, AsyncLease):  # in case a signal has interrupted that
                    entered._begin_revocation()
    return needs_with(_described_as(method, block))


class Client(Options):
    """A blocking client for any number of threads.  Use it with `with`, or call `close()`.

    After a fork it opens new connections.  Leases, locks and views stay with the parent.
    """

    def _start(self) -> None:
        self._processes: dict[int, _Process] = {}

    def _connect(self) -> _Process:
        return self._processes.get(pid := os.getpid()) or self._processes.setdefault(pid, _Process(self))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    close = _call(AsyncClient.close)
    get = _call(AsyncClient.get)
    snapshot = _call(AsyncClient.snapshot, iterates=True)
    put = _call(AsyncClient.put)
    delete = _call(AsyncClient.delete)
    count = _call(AsyncClient.count)
    txn = _call(AsyncClient.txn)
    batch = _call(AsyncClient.batch)
    upload = _call(AsyncClient.upload)
    leader = _call(AsyncClient.leader, iterates=True)
    list = _iterator(AsyncClient.list)
    download = _iterator(AsyncClient.download)
    history = _iterator(AsyncClient.history)
    observe = _iterator(AsyncClient.observe)
    view = _block(AsyncClient.view, View)
    lease = _block(AsyncClient.lease, Lease)
    lock = _block(AsyncClient.lock, Lock)
    campaign = _block(AsyncClient.campaign, Lock)

    def watch(self, keys: str | Prefix, *, from_revision: int | None = None) -> Watch:
        """Yields each change of a key or a prefix once and in order, also across outages.

        By default it starts when the iteration does.  Raises `CompactedError` if changes are gone.
        """
        return Watch(self, keys, from_revision)

    def open_watch(self, keys: str | Prefix, *, timeout: float | None = None) -> Watch:
        """Like `watch()`, but it starts now: it has every change after this call."""
        process = self._connect()
        return Watch(self, keys, process.run(process.client._reads(timeout).revision) + 1)

    def acquire(self, name: str, value: Value | None = None, *, ttl: float = 15,
                timeout: float | None = None) -> Lock:
        """Like `lock()`, but holds the lock until its `release()`."""
        process = self._connect()
        return Lock(process, process.run(process.client.acquire, name, value, ttl=ttl, timeout=timeout))

    def try_lock(self, name: str, value: Value | None = None, *, ttl: float = 15,
                 timeout: float | None = None) -> Lock | None:
        """Like `acquire()`, but returns None if the lock is taken.  `timeout` limits each request."""
        process = self._connect()
        lock = process.run(process.client.try_lock, name, value, ttl=ttl, timeout=timeout)
        return Lock(process, lock) if lock else None

    def update(self, key: str, change: Callable[[Item | None], Value], *, timeout: float | None = None) -> Item:
        """Stores what `change` returns for the current item, with the key's lease or full TTL.

        After a conflicting write, it calls `change` again.  An exception from it ends the update.
        """
        process = self._connect()
        conflicts, left = 0, countdown(timeout)
        while True:
            current = process.run(process.client._latest, key, left())
            if item := process.run(process.client._replace, key, current, change(current), conflicts, left()):
                return item
            conflicts += 1
