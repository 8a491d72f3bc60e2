"""The state that all calls of a client share."""
import logging

from ._call import Call
from ._cluster import Cluster
from ._errors import KvstoreError, UnavailableError, UnknownOutcomeError
from ._runtime import Runtime, Slots
from ._scope import Lane, Scope, Signal
from ._settings import Settings

logger = logging.getLogger("kvstore")

WATCH_CALLS_MAX, LEASE_CALLS_MAX = 32, 256


class ClientState:
    """The lifetime, cluster and load of a client.  It sends no calls, so the code that does can depend on it."""

    def __init__(self, settings: Settings, runtime: Runtime) -> None:
        self.settings, self.runtime = settings, runtime
        self.closed, self._ended = Signal(), Signal()
        self.scope = Scope(settings.timeout, (self.closed,))
        self.lingering = Scope(settings.timeout, (self._ended,), Lane.REVOCATION)
        self.cluster = Cluster(settings, runtime, self.scope)
        self.has_succeeded = self._has_warned = False
        self.slots = [Slots(runtime, size)
                      for size in (settings.concurrency, WATCH_CALLS_MAX, LEASE_CALLS_MAX, LEASE_CALLS_MAX)]
        self.uploads = Slots(runtime, settings.concurrency)  # their sources may call this client

    def outlast(self, error: KvstoreError, scope: Scope) -> None:
        """Raises the error, unless it is an outage that a watch or a lock should wait out."""
        scope.check()
        if not (self.has_succeeded and isinstance(error, (UnavailableError, UnknownOutcomeError))):
            raise error
        self._has_warned = True
        logger.warning("waiting for the cluster: %s", error)

    def note_success(self, call: Call) -> None:
        self.has_succeeded = True
        if self._has_warned and not call.streams:  # a watch opens without a leader
            self._has_warned = False
            logger.info("the cluster responds again")

    def bytes_in_progress(self) -> int:
        return sum(call.size for call in self.slots[Lane.ORDINARY].holders | self.uploads.holders)
