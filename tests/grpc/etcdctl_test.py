"""Goal: etcdctl's commands for keys, watches, leases, locks and elections work with kvstore.
Method: run etcdctl.  Where its output is repeatable, it must equal that for a real etcd."""
import itertools
import shlex
import signal

from harness import MIB, Cluster, Etcd, equal, prefix, wait_for


def same(node, etcd, command, **arguments):
    """Runs a command on both servers and returns the output."""
    outputs = [server.etcdctl(*shlex.split(command), **arguments) for server in (node, etcd)]
    if arguments.get("ok") is False:  # the earlier lines are logs with timestamps
        outputs = [output.splitlines()[-1] for output in outputs]
    equal((command, outputs[0]), (command, outputs[1]))
    return outputs[0]


def expect_lines(program, words):
    equal([program.receive() for _ in words.split(" ")], words.split(" "))


def dump(server):
    return {kv.key: kv.value for kv in server.kv.Range(key=b"\0", range_end=b"\0").kvs}


def test_put_get_del_compaction():
    with Cluster() as (node,), Etcd() as etcd:
        for arguments in ("a/2 z", "a/3 x", "a/1 y", "b 1", "c 2", "a/2 w --prev-kv",
                          "a/3 --ignore-value", "a/3 zz --ignore-lease"):
            same(node, etcd, "put " + arguments)
        equal(same(node, etcd, "get a/2"), "a/2\nw\n")
        for target, order in itertools.product(("KEY", "VERSION", "CREATE", "MODIFY", "VALUE"),
                                               ("", "--order=ASCEND", "--order=DESCEND --limit=2")):
            same(node, etcd, f"get a/ --prefix --sort-by={target} {order}")
        for arguments in ("absent", "a/2 c", "c a", "b --from-key", "'' --from-key", "'' --prefix",
                          "a z --limit=2", "a z --rev=3", "a z --keys-only", "a z --hex",
                          "a z --print-value-only", "a z --consistency=s"):
            same(node, etcd, "get " + arguments)
        for arguments in ("absent", "a/1 --prev-kv", "a/1 a/3", "a/ --prefix --prev-kv",
                          "b --from-key"):
            same(node, etcd, "del " + arguments)
        equal(dump(node), {})
        for command in ("compaction 4", "compaction 6 --physical", "get a z --rev=6"):
            same(node, etcd, command)
        for command in ("get a --rev=5", "get a --rev=99", "compaction 6", "compaction 99",
                        "put absent --ignore-value", "put a 1 --lease=1", "put '' 1"):
            same(node, etcd, command, ok=False)


def test_interactive_txn():
    script = 'value("a") = "1"\nmod("a") > "0"\ncreate("b") = "0"\nversion("a") < "2"\n\n' \
             'put a 2\nput b 3\nget a c\n\n' 'del b\nget a\n\n'
    with Cluster() as (node,), Etcd() as etcd:
        same(node, etcd, "put a 1")
        assert "SUCCESS" in same(node, etcd, "txn --interactive", input=script)
        assert "FAILURE" in same(node, etcd, "txn --interactive", input=script)
        equal(dump(node), {b"a": b"2"})


def test_watch():
    with Cluster() as (node,):
        for key, value in (("a/1", "old"), ("b", "other"), ("a/1", "new")):
            node.etcdctl("put", key, value)
        with node.start_etcdctl("watch", "a/", "--prefix", "--rev=1", "--prev-kv") as watch:
            expect_lines(watch, "PUT a/1 old PUT a/1 old a/1 new")
            node.etcdctl("del", "a/1")
            expect_lines(watch, "DELETE a/1 new a/1 ")
        node.etcdctl("compaction", 3)
        assert "has been compacted" in node.etcdctl("watch", "b", "--rev=2", ok=False)
        with node.start_etcdctl("watch", "--interactive") as watch:
            watch.send("watch b --rev=3")
            expect_lines(watch, "PUT b other")
            watch.send("progress")
            equal(watch.receive(), "progress notify: 5")


def test_lease():
    with Cluster() as (node,):
        lease = node.etcdctl("lease", "grant", 600).split()[1]
        node.etcdctl("put", "a", "1", "--lease", lease)
        equal(node.etcdctl("lease", "list"), f"found 1 leases\n{lease}\n")
        state = node.etcdctl("lease", "timetolive", lease, "--keys")
        assert "granted with TTL(600s)" in state and "attached keys([a])" in state, state
        renewed = f"lease {lease} keepalived with TTL(600)"
        equal(node.etcdctl("lease", "keep-alive", "--once", lease), renewed + "\n")
        with node.start_etcdctl("lease", "keep-alive", lease) as keeper:
            equal(keeper.receive(), renewed)
        equal(node.etcdctl("lease", "revoke", lease), f"lease {lease} revoked\n")
        equal(node.etcdctl("lease", "timetolive", lease), f"lease {lease} already expired\n")
        equal(dump(node), {})


def wait_for_two_candidates(node):
    wait_for("two candidates", lambda: node.kv.Range(**prefix(b"name/")).count == 2)


def test_lock():
    with Cluster() as (node,), node.start_etcdctl("lock", "name") as first:
        key = first.receive()
        with node.start_etcdctl("lock", "name", "--", "sh", "-c", "echo $ETCD_LOCK_REV") as second:
            wait_for_two_candidates(node)
            assert key.encode() in dump(node)
            before_release = node.kv.Put(key=b"other").header.revision
            first.process.send_signal(signal.SIGINT)
            assert int(second.receive()) > before_release
            equal(second.process.wait(), 0)
        equal(list(dump(node)), [b"other"])


def test_elect():
    with Cluster() as (node,), node.start_etcdctl("elect", "name", "one") as first:
        key = first.receive()
        with (node.start_etcdctl("elect", "--listen", "name") as observer,
              node.start_etcdctl("elect", "name", "two") as second):
            wait_for_two_candidates(node)
            expect_lines(observer, f"{key} one")
            first.process.send_signal(signal.SIGINT)
            expect_lines(observer, f"{second.receive()} two")


def mirror(source, target, tag):
    count = len(dump(source))
    with source.start_etcdctl("make-mirror", target.address):
        for copied in (*range(100, count, 100), count):  # the timeout applies to each step
            wait_for("the copy", lambda: target.kv.Range(key=b"k").header.revision > copied)
        source.kv.Txn(success=[{"request_put": {"key": b"new/" + tag, "value": tag}},
                               {"request_delete_range": prefix(b"k/%s/1" % tag)}])
        source.kv.Put(key=b"large", value=tag * (MIB + 1))
        wait_for("the changes", lambda: dump(target) == dump(source))


def test_make_mirror_there_and_back():
    with Etcd() as origin, Cluster() as (node,), Etcd("--unsafe-no-fsync") as back:
        for group in range(11):  # make-mirror reads pages of 1,000 keys
            origin.kv.Txn(success=[
                {"request_put": {"key": b"k/%d/%d\xff" % (group, i), "value": bytes(range(i))}}
                for i in range(100)])
        mirror(origin, node, b"1")
        mirror(node, back, b"2")
        equal(len(dump(back)), 1100 - 2 * 11 + 3)
