"""Seeded random requests for comparison_test.py.  README.md lists what they leave out."""
import random

from harness import MIB, pb

# etcd's sort keeps equal items in key order only if there are at most 12.
KEYS = [b"\0", b"a", b"a\0", b"a/1", b"a/2", b"a\xff", b"b", b"b/" + b"k" * 300, b"c",
        "é".encode(), b"\xff", b"\xff\xff"]
BOUNDS = KEYS + [b"\0\0", b"a/", b"a0", b"bb", b"\xff\xff\xff"]
INT64_MAX = 2**63 - 1
EXTREMES = [-1, -2, -INT64_MAX - 1, INT64_MAX]
LEASE_IDS = [1, 2, 2**53 + 1, INT64_MAX]
TTL_MAX = 9_000_000_000


def operations(txn):
    """Yields the operations of all branches and levels."""
    for op in (*txn.success, *txn.failure):
        yield op
        yield from operations(op.request_txn)


def selected_keys(request):
    first = request.key or b"\0"
    end = request.range_end or first + b"\0"
    return [key for key in KEYS if first <= key and (key < end or end == b"\0")]


def has_unchecked_overlap(txn):
    """Tells whether a branch puts and deletes one key in a way that etcd may fail to refuse."""
    for branch in (txn.success, txn.failure):
        nested = [inner for op in branch for inner in operations(op.request_txn)]
        unbounded = [op for op in (*branch, *nested) if op.request_delete_range.range_end == b"\0"]
        for deletes, puts in ((unbounded, (*branch, *nested)), (nested, nested)):
            deleted = {key for op in deletes if op.HasField("request_delete_range")
                       for key in selected_keys(op.request_delete_range)}
            if any(op.request_put.key in deleted for op in puts):
                return True
    return False


class Requests(random.Random):
    """The caller keeps `revision`, `compacted` and `leases` up to date."""

    def __init__(self, seed):
        super().__init__(seed)
        self.revision, self.compacted, self.leases = 1, 0, []
        self.for_old_etcd = False

    def chance(self, probability):
        return self.random() < probability

    def key(self):
        return b"" if self.chance(0.005) else self.choice(KEYS)

    def keys(self, range_chance):
        if not self.chance(range_chance):
            return {"key": self.key()}
        if self.chance(0.3):
            return {"key": self.choice([b"\0", self.key()]), "range_end": b"\0"}
        key, end = self.choices(BOUNDS, k=2)
        if self.chance(0.8):
            key, end = sorted([key, end])
        return {"key": key, "range_end": end}

    def value(self):
        if self.chance(0.004):
            size = self.choice([MIB - 1, MIB, MIB + 1, MIB + 200_000, MIB + 600_000])
            return (self.randbytes(1021) * 2000)[:size]
        if self.chance(0.2):
            return self.randbytes(self.choice([1, 20, 300, 5000]))
        return self.choice([b"", b"\0", b"x", b"xy", b"y", b"\xff"])

    def some_revision(self):
        if self.chance(0.05):
            return self.choice(EXTREMES)
        return self.choice([self.revision + self.randint(-1, 2), self.revision - self.randrange(15),
                            self.compacted + self.randint(-1, 1),
                            self.randint(self.compacted, self.revision)])

    def lease(self):
        known = self.leases and self.chance(0.85)
        return self.choice(self.leases if known else [0, -1, *LEASE_IDS])

    def range(self):
        request = pb.RangeRequest(**self.keys(0.75), serializable=self.chance(0.2),
                                  keys_only=self.chance(0.2), count_only=self.chance(0.1))
        if self.chance(0.4):
            request.limit = self.choice(EXTREMES) if self.chance(0.1) else self.randint(1, 6)
        if self.chance(0.25):
            request.revision = self.some_revision()
        if self.chance(0.5):
            request.sort_order, request.sort_target = self.randrange(3), self.randrange(5)
        if self.chance(0.005) and not self.for_old_etcd:
            setattr(request, self.choice(["sort_order", "sort_target"]), self.choice([-1, 5]))
        for bound in ("min_mod", "max_mod", "min_create", "max_create"):
            if self.chance(0.08):
                setattr(request, bound + "_revision", self.some_revision())
        if request.sort_target and request.limit > 0 and not request.sort_order:
            request.sort_order = request.ASCEND
        return request

    def put(self):
        request = pb.PutRequest(key=self.key(), prev_kv=self.chance(0.4),
                                ignore_value=self.chance(0.08), ignore_lease=self.chance(0.08))
        if self.chance(0.05 if request.ignore_value else 1):
            request.value = self.value()
        if self.chance(0.05 if request.ignore_lease else 0.3):
            request.lease = self.lease()
        return request

    def delete(self):
        return pb.DeleteRangeRequest(**self.keys(0.3), prev_kv=self.chance(0.5))

    def compare(self):
        operands = [{"version": self.randint(-1, 4)},
                    {"create_revision": self.choice([0, self.some_revision()])},
                    {"mod_revision": self.choice([0, self.some_revision()])},
                    {"value": self.value()}, {"lease": self.choice([0, self.lease()])}, {}]
        target = self.randrange(5)
        operand = self.choice(operands) if self.chance(0.05) else operands[target]
        return pb.Compare(**self.keys(0.25), result=self.randrange(4), target=target, **operand)

    def _operation(self, depth, writes):
        if self.chance(0.002):
            return {}
        if depth < 3 and self.chance(0.15):
            return {"request_txn": self._level(depth + 1, writes)}
        if not writes or self.chance(0.4):
            return {"request_range": self.range()}
        if self.chance(0.75):
            return {"request_put": self.put()}
        return {"request_delete_range": self.delete()}

    def _level(self, depth, writes):
        txn = pb.TxnRequest(compare=[self.compare() for _ in range(self.choice([0, 1, 1, 1, 2]))])
        for branch in (txn.success, txn.failure):
            for _ in range(self.randrange(4)):
                branch.add(**self._operation(depth, writes))
            if self.chance(0.003):
                for _ in range(self.randint(123, 129)):
                    branch.add(request_range={"key": b"a", "keys_only": True})
        return txn

    def txn(self):
        while True:
            txn = self._level(0, writes=self.chance(0.8))
            if self._is_comparable(txn):
                return txn

    def _is_comparable(self, txn):
        ops = list(operations(txn))
        puts = [op.request_put for op in ops]
        needs_a_key = any(put.ignore_value or put.ignore_lease for put in puts)
        if has_unchecked_overlap(txn):
            return False
        revisions = [op.request_range.revision for op in ops if op.request_range.revision]
        if any(revision < 0 for revision in revisions):
            return False
        range_may_fail = any(not self.compacted <= one <= self.revision for one in revisions)
        without_lease = [put for put in puts if put.lease not in (0, *self.leases)]
        if any(put.ignore_value for put in without_lease):
            return False
        if self.for_old_etcd and range_may_fail + bool(without_lease) + needs_a_key > 1:
            return False
        return txn.ByteSize() < 2 * MIB

    def compaction(self):
        revision = self.some_revision() or (0 if self.compacted else 1)
        return pb.CompactionRequest(revision=revision, physical=self.chance(0.5))

    def grant(self):
        return pb.LeaseGrantRequest(ID=self.choice([0, *LEASE_IDS]),
                                    TTL=self.choice([86_400, 10**8, TTL_MAX, TTL_MAX + 1]))

    def watch(self):
        request = pb.WatchCreateRequest(
            **self.keys(0.7), prev_kv=self.chance(0.5), fragment=self.chance(0.3),
            filters=[kind for kind in range(3) if self.chance(0.15)],
            watch_id=self.choice([0, 0, 0, self.randint(1, 8), self.choice([-2, INT64_MAX])]))
        if self.chance(0.6):
            request.start_revision = self.some_revision()
        if self.for_old_etcd and (request.start_revision < 0 or
                                  request.start_revision == self.compacted):
            request.start_revision = 0
        return request
