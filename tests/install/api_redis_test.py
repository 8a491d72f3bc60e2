#!/usr/bin/env python3
"""Goal: examples/api-redis answers like Redis 7, loses no write or change, and keeps its limits.

Method: real servers with checked=true, driven through raw sockets, redis-cli and redis-benchmark.
KVS_SERVER and KVS_REDIS_PLUGIN name the program and the plugin.  The class RealRedis runs the cases
of LikeRedis on redis-server, which shows that their expected replies are those of Redis.
"""
import concurrent.futures
import itertools
import os
import random
import resource
import signal
import socket
import subprocess
import threading
import time
import unittest
from pathlib import Path

from redis_cluster import REDIS_PORT, Client, encode, new_hosts, start_cluster, wait_for

MIB = 1 << 20
SYNTAX = "-ERR syntax error"
NOT_INTEGER = "-ERR value is not an integer or out of range"
BAD_EXPIRY = "-ERR invalid expire time in 'set' command"


def scan(client, *options):
    cursor, keys = b"0", []
    while True:
        cursor, page = client("SCAN", cursor, *options)
        keys += page
        if cursor == b"0":
            return keys


def put_all(client, keys):
    client.send(b"".join(encode("SET", key, "v") for key in keys))
    assert [client.read() for _ in keys] == ["+OK"] * len(keys)


class LikeRedis:
    """Cases for both servers.  `host` is the address of one."""

    def expect(self, *steps):
        client = Client(self.host)
        for command, reply in steps:
            self.assertEqual(client(*command.split(" ")), reply, command)

    def test_get_set_del(self):
        self.expect(("GET a", None), ("SET a 1 XX", None), ("set a 1 nx", "+OK"), ("SET a 2 NX", None),
                    ("GET a", b"1"), ("SET a 3 XX XX", "+OK"), ("SET b ", "+OK"),
                    ("MGET a none b a", [b"3", None, b"", b"3"]), ("EXISTS a a b none", 3),
                    ("DEL a a none b", 2), ("EXISTS a", 0), ("DEL a", 0),
                    ("SET \0\r\n \r\n\0", "+OK"), ("GET \0\r\n", b"\r\n\0"))

    def test_errors(self):
        self.expect(*((f"SET e v {options}", SYNTAX) for options in
                      ("NX XX", "EX 1 PX 1", "EX", "what", "EX x what")),
                    ("SET e v EX x", NOT_INTEGER), ("SET e v PX 1.5", NOT_INTEGER),
                    ("SET e v EX 0", BAD_EXPIRY), ("SET e v PX -1", BAD_EXPIRY),
                    (f"SET e v EX {2**63 - 1}", BAD_EXPIRY), ("EXISTS e", 0),
                    *((f"SCAN 0 {options}", SYNTAX) for options in ("COUNT 0", "COUNT -1", "MATCH", "a b")),
                    ("SCAN 0 COUNT x", NOT_INTEGER), ("SCAN x", "-ERR invalid cursor"),
                    ("What a\r\nb c", "-ERR unknown command 'What', with args beginning with: 'a  b' 'c' "),
                    *((command, f"-ERR wrong number of arguments for '{command.split()[0].lower()}' command")
                      for command in ("GET", "GET a b", "SET a", "DEL", "MGET", "EXISTS", "INCR", "INCR a b",
                                      "SCAN", "SUBSCRIBE", "PSUBSCRIBE", "PING a b", "ECHO", "CONFIG")))

    def test_incr(self):
        self.expect(("INCR n", 1), ("INCR n", 2), ("GET n", b"2"), ("SET n -1", "+OK"), ("INCR n", 0),
                    (f"SET n {-2**63}", "+OK"), ("INCR n", 1 - 2**63),
                    (f"SET n {2**63 - 2}", "+OK"), ("INCR n", 2**63 - 1),
                    ("INCR n", "-ERR increment or decrement would overflow"))
        for text in ("", "x", "01", "+1", "-0", "1.0", "1\n", 2**63):
            self.expect((f"SET n {text}", "+OK"), ("INCR n", NOT_INTEGER), ("GET n", str(text).encode()))

    def test_expiry(self):
        self.expect(("SET long v EX 1000", "+OK"), ("SET kept v PX 300", "+OK"), ("SET kept v", "+OK"),
                    ("SET short v PX 1", "+OK"), ("SET last v PX 300", "+OK"))
        client = Client(self.host)
        wait_for("the expiry", lambda: client("MGET", "short", "last") == [None, None])
        self.assertEqual(client("EXISTS", "long", "kept"), 2)

    def test_patterns(self):
        client = Client(self.host)
        put_all(client, ["g:" + name for name in ("", "a", "ab", "abab", "b", "c", "*", "]", "\\")] + ["g;"])
        for pattern, names in {"g:": [""], "g:?": list("*\\]abc"), "g:a*": ["a", "ab", "abab"],
                               "g:*ab": ["ab", "abab"], "?:**b*a?": ["abab"], "g:[ac]": ["a", "c"],
                               "g:[^a-b]": list("*\\]c"), "g:[c-b]": ["b", "c"], "g:\\*": ["*"],
                               "g:[\\]]": ["]"], "g:[ab": ["a", "b"], "g:\\": ["\\"], "g:[]": [],
                               "g:[": [], "": []}.items():
            found = sorted(set(scan(client, "MATCH", pattern, "COUNT", 3)))
            self.assertEqual(found, [b"g:" + name.encode() for name in names], pattern)

    def test_subscribe_and_unsubscribe(self):
        client = Client(self.host)
        self.assertEqual(client("UNSUBSCRIBE"), [b"unsubscribe", None, 0])
        self.assertEqual([client("SUBSCRIBE", "x", "y", "x"), client.read(), client.read()],
                         [[b"subscribe", b"x", 1], [b"subscribe", b"y", 2], [b"subscribe", b"x", 2]])
        self.assertEqual(client("PSUBSCRIBE", "x"), [b"psubscribe", b"x", 3])
        self.assertEqual([client("PING"), client("PING", "a")], [[b"pong", b""], [b"pong", b"a"]])
        self.assertRegex(client("GET", "x"), "^-ERR Can't execute 'get': only .* in this context$")
        self.assertEqual(client("UNSUBSCRIBE", "other"), [b"unsubscribe", b"other", 3])
        self.assertEqual(client("UNSUBSCRIBE", "y"), [b"unsubscribe", b"y", 2])
        self.assertEqual(client("UNSUBSCRIBE"), [b"unsubscribe", b"x", 1])
        self.assertEqual(client("PUNSUBSCRIBE"), [b"punsubscribe", b"x", 0])
        self.assertEqual(client("PING"), "+PONG")

    def test_inline_requests_and_quit(self):
        client = Client(self.host).send(b"\r\n*0\r\n*-1\r\n PING\nECHO \t a \r\nCONFIG GET save\r\n"
                                        b"CONFIG GET none\r\nQUIT\r\nPING\r\n")
        self.assertEqual(client.read_until_closed(), ["+PONG", b"a", [b"save", b""], [], "+OK"])

    def test_pipeline_keeps_its_order(self):
        client = Client(self.host).send(b"".join(
            encode("SET", "p", i) + encode("INCR", "p") + b"PING\r\nGET p\r\n" for i in range(20)))
        client.socket.shutdown(socket.SHUT_WR)
        self.assertEqual(client.read_until_closed(),
                         [reply for i in range(20) for reply in ("+OK", i + 1, "+PONG", b"%d" % (i + 1))])

    def test_http_from_a_browser_is_not_executed(self):
        for head in (b"POST / HTTP/1.1\r\n", b"PUT / HTTP/1.1\r\nHost: localhost\r\n"):
            Client(self.host).send(head + b"\r\nSET browser 1\r\n").read_until_closed()
        self.expect(("EXISTS browser", 0))

    def test_protocol_errors(self):
        for data, text in ((b"*x\r\n", "invalid multibulk length"), (b"*1\r\n+a\r\n", "expected '$'"),
                           (b"*%d\r\n" % 2**63, "invalid multibulk length"),
                           (b"*1\r\n$-1\r\n", "invalid bulk length"),
                           (b"*1\r\n$%d\r\n" % 2**40, "invalid bulk length")):
            reply, = Client(self.host).send(data).read_until_closed()
            self.assertIn("-ERR Protocol error: " + text, reply)


class RealRedis(LikeRedis, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.host, = new_hosts(1)
        process = subprocess.Popen(["redis-server", "--bind", cls.host, "--port", str(REDIS_PORT),
                                    "--save", ""], stdout=subprocess.DEVNULL)
        cls.addClassCleanup(process.wait)
        cls.addClassCleanup(process.kill)
        wait_for("Redis", lambda: Client(cls.host)("PING"))


class Source(unittest.TestCase):
    def test_at_most_1150_lines(self):
        folder = Path(__file__).resolve().parents[2] / "examples/api-redis"
        files = [path for path in folder.rglob("*") if path.suffix in (".cpp", ".hpp", ".h", ".txt")
                 and "build" not in path.relative_to(folder).parts]
        self.assertIn(sum(path.read_text().count("\n") for path in files), range(1, 1151))


class OneNode(LikeRedis, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.node, = start_cluster(cls.addClassCleanup, 1, {"max_subscriptions": 4, "max_reply_bytes": 3 * MIB},
                                  ["limits.watch_lag_bytes_max=65536"])
        cls.host = cls.node.host

    @classmethod
    def tearDownClass(cls):
        cls.node.stop()

    def run_tool(self, name, *arguments):
        done = subprocess.run([name, "-h", self.host, "-p", str(REDIS_PORT), *arguments],
                              capture_output=True, text=True, timeout=60)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        return done.stdout

    def test_tools_of_redis(self):
        self.assertEqual(self.run_tool("redis-cli", "SET", "cli", "a b"), "OK\n")
        self.assertEqual(self.run_tool("redis-cli", "GET", "cli"), "a b\n")
        self.assertEqual(self.run_tool("redis-cli", "--scan", "--pattern", "cl?"), "cli\n")
        self.run_tool("redis-benchmark", "-t", "ping,set,get,incr", "-n", "64", "-c", "8", "-q")
        self.expect(("GET counter:__rand_int__", b"64"))

    def test_incr_keeps_the_ttl(self):
        client = self.node.client()
        wait_for("an INCR before the expiry", lambda: [client("SET", "ttl", 5, "PX", 300), client("INCR", "ttl")][1] == 6)
        wait_for("the expiry", lambda: client("GET", "ttl") is None)

    def test_request_in_single_bytes(self):
        client, other = self.node.client(), self.node.client()
        client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for byte in encode("ECHO", "a\r\nb") + b"PING\r\n":
            client.send(bytes([byte]))
            other("PING")  # the server reads the byte before the next one arrives
        self.assertEqual([client.read(), client.read()], [b"a\r\nb", "+PONG"])

    def test_damaged_requests_and_disconnects(self):
        source = random.Random(1)
        valid = (encode("SET", "f", "1", "PX", "500") + encode("INCR", "f") + b"SCAN 0 MATCH [f-\\*\r\n" +
                 encode("MGET", "f", "") + encode("PSUBSCRIBE", "f*") + b"PUNSUBSCRIBE\r\n")
        for i in range(200):
            data = bytearray(valid[:source.randrange(1, len(valid) + 1)])
            for _ in range(source.randrange(3)):
                data[source.randrange(len(data))] = source.choice(b"*$-09\r\n \0\xff")
            client = self.node.client().send(data)
            if i % 2:
                client.socket.shutdown(socket.SHUT_WR)
                client.read_until_closed()
        self.expect(("PING", "+PONG"))

    def test_request_limits(self):
        for data, text in ((b"x" * 8193, "too big inline request"), (b"*4097\r\n", "invalid multibulk length"),
                           (b"*2\r\n$1\r\na\r\n$%d\r\n" % (2 * MIB), "invalid bulk length"),
                           (b"*1\r\n$1\r\nabc", "expected CRLF after a bulk string"),
                           (b'SET a "b"\r\n', "inline requests cannot have quotes")):
            self.assertEqual(self.node.client().send(data).read_until_closed(), ["-ERR Protocol error: " + text])
        client = self.node.client()
        self.assertEqual(client("MGET", *["none"] * 4095), [None] * 4095)
        for command, text in ((("SET", "k", "v" * (MIB + 1)), "1 MiB"), (("SET", "k" * 4097, "v"), "4096"),
                              (("SET", "", "v"), "empty"), (("INCR", ""), "empty"), (("DEL", *range(129)), "128"),
                              (("SET", "k", "v", "EX", 366 * 86400), "ttl|TTL"),
                              (("SCAN", 0, "MATCH", "*" * 257), "256"), (("PSUBSCRIBE", "*" * 257), "256")):
            self.assertRegex(client(*command), f"^-ERR .*({text})")
        self.assertEqual(client("SET", "k" * 4096, "v" * MIB), "+OK")
        self.assertEqual(scan(client, "MATCH", "*k" * 127 + "*x"), [])  # exponential with recursion

    def test_large_values(self):
        client, subscriber = self.node.client(), self.node.client()
        subscriber("SUBSCRIBE", "large")
        value = random.Random(1).randbytes(2 * MIB + 1)
        self.node.http("PUT", "kv/large", value)
        self.assertEqual(subscriber.read(), [b"message", b"large", "-ERR the value is larger than 1 MiB: use GET"])
        self.assertTrue(client("GET", "large") == value)
        self.assertEqual(client("INCR", "large"), NOT_INTEGER)
        self.assertRegex(client("MGET", "large", "large"), "^-ERR .*max_reply_bytes")

    def test_scan_pages_and_cursors(self):
        keys = [b"s:%04d" % i for i in range(1040)]
        with concurrent.futures.ThreadPoolExecutor(40) as pool:
            list(pool.map(lambda i: put_all(self.node.client(), keys[i::40]), range(40)))
        client = self.node.client()
        self.assertEqual(scan(client, "MATCH", "s:*", "COUNT", 77), keys)
        cursor, page = client("SCAN", 0, "MATCH", "s:*", "COUNT", 5000)
        self.assertEqual(page, keys[:1000])
        resume = ("SCAN", cursor, "MATCH", "s:*", "COUNT", 5000)
        self.assertEqual(self.node.client()(*resume), [b"0", keys[1000:]])
        self.run_tool("redis-benchmark", "-n", "9999", "-q", "SCAN", "0", "COUNT", "1")
        self.assertEqual(client(*resume), [b"0", keys[1000:]])
        client("SCAN", 0, "COUNT", 1)
        self.assertRegex(client(*resume), "^-ERR invalid cursor")

    def test_subscription_limit(self):
        first, second = self.node.client(), self.node.client()
        for i in range(4):
            wait_for("earlier subscribers to leave", lambda: first("SUBSCRIBE", i)[0] == b"subscribe")
        self.assertRegex(second("PSUBSCRIBE", "*"), "^-ERR .*max_subscriptions")
        first.close()
        wait_for("a free subscription", lambda: second("PSUBSCRIBE", "*") == [b"psubscribe", b"*", 1])

    def test_slow_reader_pauses_its_pipeline(self):
        client, slow = self.node.client(), self.node.client()
        client("SET", "wide", "v" * MIB)
        slow.send(b"GET wide\r\n" * 64 + b"SET after 1\r\n")  # more than socket buffers hold
        for _ in range(200):
            self.assertEqual(client("EXISTS", "after"), 0)
        self.assertEqual([len(slow.read()) for _ in range(65)], [MIB] * 64 + [len("+OK")])

    def test_slow_subscriber_is_told(self):
        client, slow = self.node.client(), self.node.client()
        slow("SUBSCRIBE", "slow")
        for i in range(24):  # more than socket buffers hold
            client("SET", "slow", b"%08d" % i + b"v" * (MIB - 8))
        *messages, last = slow.read_until_closed()
        self.assertEqual([int(message[2][:8]) for message in messages], list(range(len(messages))))
        self.assertEqual(last, "-ERR the subscription has ended: the client is too slow")


class Lifecycle(unittest.TestCase):
    def test_connection_limits(self):
        node, = start_cluster(self.addCleanup, 1, {"max_connections": 2})

        def admitted():
            client = node.client()
            return client("PING") == "+PONG" and client
        first, second = wait_for("a slot", admitted), wait_for("a slot", admitted)
        self.assertEqual(node.client().read_until_closed(), ["-ERR max number of clients reached"])
        second.close()

        # Without a free descriptor, accept() fails.  A loop that spins would never sleep.
        def sleeps():
            status = Path(f"/proc/{pid}/task/{thread}/status").read_text()
            return int(status.split("\nvoluntary_ctxt_switches:")[1].split()[0])
        pid = node.process.pid
        thread, = (path.parent.name for path in Path(f"/proc/{pid}/task").glob("*/comm")
                   if path.read_text() == "redis\n")
        limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (0, limits[1]))
        waiting = node.client().send(b"PING\r\n")
        self.assertEqual(first("PING"), "+PONG")
        before = sleeps()
        wait_for("pauses between attempts", lambda: sleeps() >= before + 3)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)
        self.assertEqual(waiting.read(), "+PONG")
        node.stop()

    def test_stop_with_busy_clients(self):
        node, = start_cluster(self.addCleanup, 1)
        node.client()("SET", "wide", "v" * MIB)
        subscriber = node.client()
        subscriber("SUBSCRIBE", "quiet")
        clients = [node.client().send(data) for data in
                   (b"", b"*2\r\n", b"GET wide\r\n" * 64, *[b"INCR n\r\nGET n\r\nSET m 1\r\n" * 500] * 16)]
        clients[-1].read()
        node.stop()
        self.assertEqual(subscriber.read_until_closed(), ["-ERR the subscription has ended: changes are unavailable"])


class ThreeNodes(unittest.TestCase):
    def start(self, *settings):
        """Returns the leader and the two followers."""
        nodes = start_cluster(self.addCleanup, 3, settings=settings)

        def is_leader(node):
            status = node.status()
            return status["node"]["role"] == "leader" and [m["role"] for m in status["members"]] == ["voter"] * 3
        leader, = wait_for("three voters", lambda: list(filter(is_leader, nodes)))
        return [leader] + [node for node in nodes if node is not leader]

    def test_reads_and_changes_across_nodes(self):
        nodes = self.start()
        clients = [node.client() for node in nodes]
        subscriber = nodes[1].client()
        subscriber("PSUBSCRIBE", "k/*[0-9]")
        for i in range(30):
            self.assertEqual(clients[i % 3]("SET", f"k/{i % 2}", i), "+OK")
            self.assertEqual(clients[(i + 1) % 3]("GET", f"k/{i % 2}"), b"%d" % i)
        put_all(clients[2], ["k/x", "other"])
        clients[2]("DEL", "k/0")
        self.assertEqual([subscriber.read() for _ in range(31)],
                         [[b"pmessage", b"k/*[0-9]", b"k/%d" % (i % 2), b"%d" % i] for i in range(30)] +
                         [[b"pmessage", b"k/*[0-9]", b"k/0", None]])
        subscriber("SUBSCRIBE", "other")
        subscriber("PUNSUBSCRIBE")
        put_all(clients[0], ["k/1", "other"])
        self.assertEqual(subscriber.read(), [b"message", b"other", b"v"])

        # Two keys are only deleted together and created in order, so b never exists without a.
        clients[0].send(b"SET a 1\r\nSET b 1\r\nDEL a b\r\n" * 50 + b"SET done 1\r\n")
        while not (values := clients[1]("MGET", "a", *["none"] * 500, "b", "done"))[-1]:
            self.assertNotEqual((values[0], values[-2]), (None, b"1"))

    def test_incr_with_a_killed_leader(self):
        nodes = self.start()
        acknowledged, unknown, done = [[] for _ in range(64)], [], threading.Event()

        def increment(i):
            client = nodes[i % 3].client()
            while not done.is_set():
                try:
                    reply = client("INCR", "n")
                except (OSError, EOFError):
                    reply, client = "-UNKNOWN", nodes[1 + i % 2].client()
                if isinstance(reply, int):
                    acknowledged[i].append(reply)
                elif reply.startswith("-UNKNOWN"):
                    unknown.append(i)
                else:
                    self.assertRegex(reply, "^-TRYAGAIN ")

        def await_progress():
            before = [len(numbers) for numbers in acknowledged]
            wait_for("every client", lambda: all(len(a) > b + 1 for a, b in zip(acknowledged, before)))

        with concurrent.futures.ThreadPoolExecutor(64) as pool:
            tasks = [pool.submit(increment, i) for i in range(64)]
            try:
                await_progress()
                nodes[0].kill()
                await_progress()
            finally:
                done.set()
        for task in tasks:
            task.result()
        numbers = list(itertools.chain(*acknowledged))
        self.assertEqual(len(set(numbers)), len(numbers))
        self.assertTrue(all(own == sorted(own) for own in acknowledged))
        final = int(nodes[1].client()("GET", "n"))
        self.assertIn(final - len(numbers), range(len(unknown) + 1))

    def test_without_a_majority(self):
        leader, *followers = self.start("limits.request_timeout_ms=1000")
        clients = [leader.client() for _ in range(32)]
        for node in followers:
            node.process.send_signal(signal.SIGSTOP)
        for node in followers:
            os.waitpid(node.process.pid, os.WUNTRACED)
        clients[0].send(b"SET k v\r\n")
        clients[1].send(b"GET k\r\n")
        for client in clients[2:]:
            client.send(b"INCR n\r\n")
        replies = [client.read() for client in clients]
        self.assertRegex(replies[0], "^-UNKNOWN ")
        self.assertRegex(replies[1], "^-TRYAGAIN ")
        self.assertIn("-TRYAGAIN earlier increments of the key took too long", replies)


if __name__ == "__main__":
    unittest.main()
