"""Streams that are read on a thread."""
import queue
import threading

import grpc

from .environment import TIMEOUT


class Receiver:
    """Reads a blocking iterator on a thread, so that waiting for an item can time out."""

    def __init__(self, items):
        self._items = queue.SimpleQueue()
        threading.Thread(target=self._read, args=[items], daemon=True).start()

    def _read(self, items):
        try:
            for item in items:
                self._items.put(item)
            self._items.put(None)
        except grpc.RpcError as error:
            self._items.put(error)

    def receive(self, timeout=TIMEOUT):
        """Returns the next item, or None at the end.  Raises grpc.RpcError or queue.Empty."""
        item = self._items.get(timeout=timeout)
        if isinstance(item, grpc.RpcError):
            raise item
        return item

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.cancel()


class Stream(Receiver):
    """A bidirectional call."""

    def __init__(self, method, metadata=None):
        self._method, self._requests = method, queue.SimpleQueue()
        self.call = method(iter(self._requests.get, None), metadata=metadata)
        super().__init__(self.call)

    def send(self, request=None, **fields):
        self._requests.put(self._method.request(**fields) if request is None else request)

    def close_send(self):
        self._requests.put(None)

    def cancel(self):
        self.call.cancel()
        self.close_send()
