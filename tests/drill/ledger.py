"""The writes that a keyspace has acknowledged, and the states that it may therefore have."""
import itertools
import threading
import time

PREFIX = "ledger/"
UNSTATED = 0  # in place of a number of replicas
_generations = itertools.count(1)


class Ledger:
    """Covers one keyspace from its creation to its deletion.  Threads may share it.

    Clients write numbered keys, and send a key only after the previous one was acknowledged.
    Every state of the keyspace therefore has the first N keys, for some N.  A key is its own
    value, so a repeated or late write changes nothing.
    """

    def __init__(self, name):
        self.name, self.created = name, time.monotonic()
        self.count = 0  # of acknowledged keys
        self.kept_revision = None  # a revision that the history must still have
        self.bulk_bytes = 0  # ever sent, also if deleted since
        self.wanted = {UNSTATED}  # the number of replicas; several if a command may have changed it
        self.survivors = None  # after the loss of a majority: the nodes that still have a replica
        self.surviving_count = 0  # of the keys that one of them is known to have
        self.credential = None  # a valid service key
        self.revoked = {}  # for each revoked service key, the most keys that a read with it may show
        self._times = {}
        self.prefix, self._lock = f"{PREFIX}{name}/{next(_generations)}/", threading.Lock()

    @property
    def is_destroyed(self):
        return self.survivors == []

    def key(self, number):
        return f"{self.prefix}{number:05}"

    def acknowledge(self, number, revision):
        with self._lock:
            if self.count == 0:
                self.kept_revision = revision
            self.count = max(self.count, number + 1)
            self._times[revision] = time.monotonic()

    def acknowledged(self):
        """Returns the time of each acknowledgement, by its revision."""
        with self._lock:
            return dict(self._times)

    def own(self, items):
        """Omits the keys of other ledgers, which come from a restore or from a late write."""
        return {key: value for key, value in items.items() if key.startswith(self.prefix)}

    def loss(self, items, count):
        """Describes what `items` lacks of the first `count` keys, or returns None."""
        lost = [key for key in map(self.key, range(count)) if items.get(key) != key]
        return f"lacks {len(lost)} of {count} acknowledged keys, first {lost[0]}" if lost else None

    def impossibility(self, items):
        """Describes why no keyspace of this name can have had `items`, or returns None."""
        if not any(key.startswith(f"{PREFIX}{self.name}/") for key in items):
            return "is empty"
        own = self.own(items)
        if len(own) > self.count + 1:
            return "has keys that no client has sent"
        if self.loss(own, len(own)):
            return f"has a gap or a wrong value in its {len(own)} keys up to {max(own)}"
        return None
