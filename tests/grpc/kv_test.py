"""Goal: the KV service behaves as documented where comparison_test.py cannot check it: at its
limits, with many keys, and when the cluster is in trouble.  Method: gRPC calls to real servers."""
import random
import shutil
import tempfile

from harness import MIB, REQUIRE_LEADER, Cluster, basic, equal, fails, pb, prefix, wait_for
from long_keys import LONG_KEYS, fill_long_keys

from routes.api import call, ok

TOO_LARGE = "INVALID_ARGUMENT", "etcdserver: request is too large"
TOO_MANY_OPERATIONS = "INVALID_ARGUMENT", "etcdserver: too many operations in txn request"
NO_LEADER = "UNAVAILABLE", "etcdserver: no leader"
ALL = prefix(b"k/")


def puts(keys, value=b"v"):
    return [{"request_put": {"key": key, "value": value}} for key in keys]


def numbered(count):
    return [b"k/%06d" % i for i in range(count)]


def fill(node, count, value=b"v"):
    keys, step = numbered(count), min(128, MIB // len(value))
    for first in range(0, count, step):
        node.kv.Txn(success=puts(keys[first:first + step], value))
    return keys


def count_keys(node):
    return node.kv.Range(**ALL, count_only=True).count


def error_of(call):
    error = call.exception()
    return error and (error.code().name, error.details())


def test_request_size():
    with Cluster(compatibility="etcd") as (node,):
        largest = pb.PutRequest(key=b"k", value=bytes(3 * MIB // 2 - 7))
        equal(largest.ByteSize(), 3 * MIB // 2)
        node.kv.Put(largest)
        with fails(*TOO_LARGE):
            node.kv.Put(key=b"k", value=largest.value + b"x")
        with fails("RESOURCE_EXHAUSTED"):
            node.kv.Put(key=b"k", value=bytes(2 * MIB))
        equal(node.kv.Range(key=b"k").kvs[0].value, largest.value)

        node.kv.Txn(success=puts(numbered(128), bytes(12_000)))
        with fails(*TOO_LARGE):
            node.kv.Txn(success=puts(numbered(128), bytes(12_500)))


def test_key_size():
    with Cluster(settings={"limits.key_bytes_max": 100}) as (node,):
        key = b"k" * 100
        node.kv.Put(key=key)
        with fails("INVALID_ARGUMENT"):
            node.kv.Put(key=key + b"k")
        # The next page of a list starts at the last key followed by a zero byte.
        equal(node.kv.Range(key=key + b"\0", range_end=b"l").count, 0)
        equal(node.kv.Range(key=key, range_end=key + b"\0").count, 1)


def test_a_key_above_a_lowered_limit_can_be_read_and_deleted():
    stored, absent = b"s" * 5000, b"a" * 5000
    with Cluster(settings={"limits.key_bytes_max": 5000, "auth.allow_plaintext": True}) as (node,):
        for key in stored, b"h" * 5000, b"i" * 5000, b"j" * 5000:
            node.kv.Put(key=key, value=b"v")
        node.stop()
        del node.settings["limits.key_bytes_max"]
        node.restart()
        first, second, third = (letter * 5000 for letter in "hij")
        equal(ok(node, "GET", "/kv/" + first)["key"], first)
        equal(ok(node, "GET", "/kv", start=first + "\0", limit=1)["items"][0]["key"], second)
        equal(call(node, "PUT", "/kv/" + first, b"w")[1]["error"]["code"], "key_too_large")
        ok(node, "DELETE", "/kv/" + first)
        ok(node, "POST", "/txn", {"compares": [{"key": second, "target": "exists"}], "then": [{"op": "delete", "key": second}]})
        ok(node, "POST", "/batch", {"operations": [{"op": "delete", "key": third}]})
        equal(node.kv.Range(key=b"h", range_end=b"k").count, 0)
        page = node.kv.Range(key=b"s", range_end=b"t", limit=1)
        equal((page.count, page.more), (1, False))
        equal(node.kv.Range(key=stored + b"\0", range_end=b"t").count, 0)
        node.etcdctl("user", "add", "root:secret")
        node.etcdctl("user", "add", "app:secret")
        node.etcdctl("user", "grant-role", "root", "root")
        node.etcdctl("auth", "enable")
        for key, count in (stored, 1), (absent, 0):
            node.use(authorization=basic("root", "secret"))
            for options, values in ({}, [b"v"]), ({"keys_only": True}, [b""]), ({"count_only": True}, []):
                read = {"key": key} | options
                txn = node.kv.Txn(compare=[{"key": key, "version": count}], success=[{"request_range": read}])
                for found in node.kv.Range(**read), txn.responses[0].response_range:
                    equal((found.count, [kv.value for kv in found.kvs]), (count, values * count))
            node.use(authorization=basic("app", "secret"))
            with fails("PERMISSION_DENIED"):
                node.kv.Range(key=key, count_only=True)
            with fails("PERMISSION_DENIED"):
                node.kv.Txn(failure=[{"request_range": {"key": key}}])
        node.use(authorization=basic("root", "secret"))
        equal(node.kv.DeleteRange(key=stored).deleted, 1)


def test_transaction_size():
    with Cluster() as (node,):
        keys = numbered(128)
        absent = [{"key": key, "version": 0} for key in keys]
        assert node.kv.Txn(compare=absent, success=puts(keys), failure=puts(keys)).succeeded
        with fails(*TOO_MANY_OPERATIONS):
            node.kv.Txn(success=puts(numbered(129)))

        def nested(width):
            keys = numbered(64 * width)
            return [{"request_txn": {"success": puts(keys[i::64])}} for i in range(64)]

        node.kv.Txn(success=nested(63))  # 4,096 operations
        with fails(*TOO_MANY_OPERATIONS):
            node.kv.Txn(success=nested(64))
        equal(count_keys(node), 64 * 63)


def test_requests_that_the_comparison_leaves_out():
    with Cluster() as (node,):
        for key, value in zip(numbered(3), (b"c", b"b", b"a")):
            node.kv.Put(key=key, value=value)
        lowest = pb.RangeRequest(**ALL, sort_target="VALUE", limit=1, revision=-2)
        found = node.kv.Txn(success=[{"request_range": lowest}]).responses[0].response_range
        equal([kv.value for kv in found.kvs], [b"a"])
        with fails("INVALID_ARGUMENT", "etcdserver: invalid sort option"):
            node.kv.Range(**ALL, sort_target=5)
        with fails("INVALID_ARGUMENT", "etcdserver: invalid compare option"):
            node.kv.Txn(compare=[{"key": b"k", "target": 5}])

        clear = [{"request_delete_range": {"key": b"k", "range_end": b"\0"}}]
        node.kv.Txn(success=clear + puts(numbered(1)))
        equal([(kv.create_revision, kv.version) for kv in node.kv.Range(**ALL).kvs], [(5, 1)])
        node.kv.Txn(success=puts(numbered(2)) + clear)
        equal(count_keys(node), 0)


def test_a_follower_reads_its_own_writes():
    with Cluster(3) as cluster:
        node = cluster.followers()[0]
        for _ in range(100):
            written = node.kv.Put(key=b"k", value=bytes(100_000)).header.revision
            equal(node.kv.Range(key=b"other", serializable=True).header.revision, written)


def test_delete_of_many_keys():
    with Cluster() as (node,):
        keys = fill(node, 20_001)
        before = node.kv.Put(key=b"other").header.revision
        atomic = node.kv.DeleteRange(key=keys[0], range_end=keys[10_000])
        equal((atomic.deleted, atomic.header.revision), (10_000, before + 1))
        with fails(*TOO_LARGE):
            node.kv.Txn(success=[{"request_delete_range": ALL}])
        split = node.kv.DeleteRange(**ALL, prev_kv=True)
        equal((split.deleted, split.header.revision), (10_001, before + 3))
        equal([(kv.key, kv.value) for kv in split.prev_kvs], [(key, b"v") for key in keys[10_000:]])
        equal(node.kv.Range(key=b"\0", range_end=b"\0").count, 1)


def test_large_results():
    with Cluster() as (node,):
        value, read = b"v" * (MIB // 2), [{"request_range": ALL}]
        fill(node, 12, value)
        before = node.status()
        found = node.kv.Txn(success=read).responses[0].response_range
        equal([kv.value for kv in found.kvs], [value] * 12)
        equal(node.status()["last_index"], before["last_index"])
        equal(node.kv.Txn(success=read, failure=puts([b"other"])).responses[0].response_range, found)
        deleted = node.kv.DeleteRange(**ALL, prev_kv=True)
        equal([kv.value for kv in deleted.prev_kvs], [value] * 12)
        equal(deleted.header.revision, before["revision"] + 1)


def test_response_above_the_memory_limit():
    with Cluster(options={"max_memory_bytes": 16 * MIB}) as (node,):
        fill(node, 34, bytes(MIB // 2))
        fill_long_keys(node, 17 * MIB)
        with fails("RESOURCE_EXHAUSTED", "etcdserver: too many requests"):
            node.kv.Range(**LONG_KEYS)
        equal(len(node.kv.Range(**ALL, sort_target="VALUE").kvs), 34)
        equal(len(node.kv.Range(**ALL, sort_target="MOD").kvs), 34)
        equal(len(node.kv.Range(**ALL).kvs), 34)
        equal(len(node.kv.Range(**ALL, limit=8).kvs), 8)


def test_pages_count_the_remaining_keys():
    with Cluster() as (node,):
        keys = fill(node, 700)  # more pages than the cache of counts holds
        revision = node.kv.Range(key=b"k").header.revision
        start = ALL["key"]
        for first in range(0, 700, 10):
            latest = node.kv.DeleteRange(key=keys[-1 - first]).header.revision
            rest = {"key": start, "range_end": ALL["range_end"]}
            page = node.kv.Range(**rest, limit=10, revision=revision)
            equal([kv.key for kv in page.kvs], keys[first:first + 10])
            equal((page.count, page.more, page.header.revision), (700 - first, first < 690, latest))
            equal(node.kv.Range(**rest, limit=1).count, len(node.kv.Range(**rest).kvs))
            start = page.kvs[-1].key + b"\0"


def test_no_space():
    reserve_max = 1 << 40
    if shutil.disk_usage(tempfile.gettempdir()).free >= reserve_max:
        print("skipped: the free space exceeds the largest reserve")
        raise SystemExit(77)
    with Cluster() as (node,):
        node.kv.Put(key=b"k")
        node.settings["limits.disk_reserve_bytes"] = reserve_max
        node.restart()
        equal(wait_for("a refusal", lambda: error_of(node.kv.Put.future(key=b"k"))),
              ("RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded"))
        equal(node.kv.Range(key=b"k").count, 1)
        equal(node.kv.DeleteRange(key=b"k").deleted, 1)


def test_headers_identify_the_member():
    with Cluster(3) as cluster:
        headers = [node.kv.Put(key=b"k").header for node in cluster]
        equal([header.revision for header in headers], [2, 3, 4])
        equal(len({header.cluster_id for header in headers} - {0}), 1)
        equal(len({header.member_id for header in headers} - {0}), 3)
        cluster.leader().kill()
        assert cluster.leader().kv.Put(key=b"k").header.raft_term > headers[-1].raft_term


def test_no_leader():
    with Cluster(3, settings={"raft.election_timeout_ms": 1500}) as cluster:
        node, followers = cluster.leader(), cluster.followers()
        node.kv.Put(key=b"k", value=b"committed")
        for follower in followers:
            follower.pause()
        # This write is in the leader's log, so it may still commit.
        uncertain = node.kv.Put.future(key=b"k", value=b"uncertain")
        wait_for("the leader to step down", lambda: NO_LEADER == error_of(
            node.kv.Range.future(key=b"k", serializable=True, metadata=REQUIRE_LEADER)))
        with fails(*NO_LEADER):
            node.kv.Put(key=b"refused", metadata=REQUIRE_LEADER)
        equal(node.kv.Range(key=b"k", serializable=True).kvs[0].value, b"committed")
        refused = [node.kv.Put.future(key=b"refused"), node.kv.Range.future(key=b"k"),
                   node.kv.Txn.future(compare=[{"key": b"k"}])]
        equal([error_of(call) for call in refused], [NO_LEADER] * 3)
        equal(error_of(uncertain), ("UNAVAILABLE", "etcdserver: request timed out"))

        for follower in followers:
            follower.resume()
        found = wait_for("a read", lambda: node.kv.Range(key=b"refused", metadata=REQUIRE_LEADER))
        equal(found.count, 0)


def test_kept_values_build_no_backlog():
    """These tiny requests write whole values, so a log full of them could fill the disk."""
    keys = numbered(16)
    touch = [{"request_put": {"key": key, "ignore_value": True}} for key in keys]
    # Without its follower, the leader applies nothing.
    with Cluster(2, settings={"raft.election_timeout_ms": 3000}) as cluster:
        leader, follower = cluster.leader(), cluster.followers()[0]
        leader.kv.Txn(success=puts(keys))
        before = leader.status()["last_index"]
        follower.pause()
        calls = [leader.kv.Txn.future(success=touch) for _ in range(20)]
        wait_for("the requests", lambda: b"\nkvstore_engine_proposals 20\n" in
                 leader.http("GET", "/metrics")[1])
        appended = leader.status()["last_index"] - before
        follower.resume()
        assert appended <= 2, appended
        calls += [follower.kv.Txn.future(success=touch) for _ in range(20)]
        assert all(call.result().succeeded for call in calls)
        equal(leader.kv.Range(key=keys[0]).kvs[0].version, 41)


def test_overlapping_deletes_in_one_transaction():
    keys, choose = numbered(60), random.Random(1).randrange
    with Cluster() as cluster:
        for _ in range(30):
            cluster[0].kv.Txn(success=puts(keys))
            left, operations, expected = set(keys), [], []
            for _ in range(20):
                first = choose(len(keys))
                last = first + choose(1, 12)
                end = keys[last] if last < len(keys) else b"\0"
                operations += [{"request_delete_range": {"key": keys[first], "range_end": end}},
                               {"request_range": ALL}]
                left -= set(keys[first:last])
                expected.append(sorted(left))
            reads = cluster[0].kv.Txn(success=operations).responses[1::2]
            equal([[item.key for item in read.response_range.kvs] for read in reads], expected)


def test_raised_limit_on_operations():
    with Cluster(options={"max_txn_operations": 5000},
                 settings={"limits.txn_operations_max": 5000}) as cluster:
        puts = [{"request_put": {"key": b"%d" % i}} for i in range(5001)]
        equal(len(cluster.leader().kv.Txn(success=puts[1:]).responses), 5000)
        with fails("INVALID_ARGUMENT", "etcdserver: too many operations in txn request"):
            cluster.leader().kv.Txn(success=puts)


def test_both_apis_follow_the_limits_of_the_node():
    limits = {"limits.txn_operations_max": 200, "limits.key_bytes_max": 10000}
    with Cluster(settings=limits) as (node,):
        puts = [{"request_put": {"key": b"%d" % i}} for i in range(201)]
        equal(len(node.kv.Txn(success=puts[1:]).responses), 200)
        with fails("INVALID_ARGUMENT", "etcdserver: too many operations in txn request"):
            node.kv.Txn(success=puts)
        gets = [{"op": "get", "key": "k"}] * 201
        equal(node.http("POST", "/api/v1/txn", {"then": gets[1:]})[0], 200)
        equal(node.http("POST", "/api/v1/txn", {"then": gets})[0], 400)
        equal(node.http("PUT", "/api/v1/kv/" + "k" * 10000, b"v")[0], 200)
        equal(node.http("PUT", "/api/v1/kv/" + "k" * 10001, b"v")[0], 400)
