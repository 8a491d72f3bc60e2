"""A cluster in which some nodes are behind a TCP proxy that delays their data."""
import asyncio
import contextlib
import functools
import json
import subprocess
import tempfile
import threading
import time

from harness import fail, request
from keyspace_cluster import KeyspaceCluster

CHUNK_BYTES, CHUNKS_MAX = 65536, 4096


async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, delay_ms: float) -> None:
    chunks: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue(CHUNKS_MAX)

    async def receive() -> None:
        with contextlib.suppress(OSError):
            while data := await reader.read(CHUNK_BYTES):
                await chunks.put((time.monotonic() + delay_ms / 1000, data))
        await chunks.put((0, b""))

    receiver = asyncio.create_task(receive())
    with contextlib.suppress(OSError), contextlib.closing(writer):
        while True:
            due, data = await chunks.get()
            if not data:
                break
            await asyncio.sleep(due - time.monotonic())
            writer.write(data)
            await writer.drain()
    receiver.cancel()


@functools.cache
def proxy_loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return loop


@functools.cache
def proxy_port(port: int, delay_ms: float) -> int:
    """Starts a proxy for a local port.  It runs until the script ends."""
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError), contextlib.closing(writer):
            from_node, to_node = await asyncio.open_connection("127.0.0.1", port)
            await asyncio.gather(relay(reader, to_node, delay_ms), relay(from_node, writer, delay_ms))

    started = asyncio.run_coroutine_threadsafe(asyncio.start_server(serve, "127.0.0.1", 0), proxy_loop())
    return int(started.result().sockets[0].getsockname()[1])


class DistantCluster(KeyspaceCluster):
    """Three voters.  Messages to the nodes in `delays_ms` arrive that much later.

    A node responds on a connection of its own, so a round trip takes the sum of both nodes' delays.
    """

    leader: int

    def __init__(self, delays_ms: dict[int, float], settings: list[str]) -> None:
        super().__init__(3, settings)
        self.delays_ms = delays_ms
        self.tmpfs = tempfile.TemporaryDirectory(dir="/dev/shm")

    def __exit__(self, *_: object) -> None:
        with self.tmpfs:
            super().__exit__()

    def address(self, node: int) -> str:
        port = self.raft_port + node
        return f"127.0.0.1:{proxy_port(port, self.delays_ms[node]) if node in self.delays_ms else port}"

    def command(self, node: int) -> list[str]:
        command: list[str] = super().command(node)
        at = command.index("--initial-members")
        if node in self.nodes:
            command[at + 1] = ",".join(f"node{i}={self.address(i)}" for i in self.nodes)
        else:
            command[at:at + 2] = ["--peers", self.address(0)]
            # A real learner does not compete for the voters' cores and disk.
            command = ["chrt", "--idle", "0", *command]
            command[command.index("--data-dir") + 1] = f"{self.tmpfs.name}/node{node}"
        return [*command, "--advertise-address", self.address(node)]

    def add_learner(self, node: int) -> None:
        self.launch(self.command(node))
        self.run("member", "add", f"node{node}", self.address(node), "--learner")
        self.wait_for("the learner", lambda: self.send(request(b"GET", b"/readyz?sync=true"), node).read())

    def state_age_ms(self, node: int) -> float:
        scrape = self.send(request(b"GET", b"/metrics", kind=b"text/plain"), node).read()
        return 1000 * float(scrape.split(b"\nkvstore_state_age_seconds ")[1].split()[0])

    def put_at_rate(self, rate: int, seconds: int, observed: int) -> dict[str, float]:
        """Writes to the leader.  Returns the latencies and the highest age of a node's state, in ms."""
        command = self.client("bench", "--mix=put=100", "--value-bytes=256", f"--rate={rate}",
                              f"--duration={seconds}s", "--warmup=1s", node=self.leader)
        with subprocess.Popen(command, stdout=subprocess.PIPE) as load:
            age_ms = 0.0
            for _ in range(seconds):
                time.sleep(1)
                age_ms = max(age_ms, self.state_age_ms(observed))
            report = load.communicate()[0]
        if load.returncode != 0:
            fail(f"writes have failed: {report.decode()}")
        latency_us = json.loads(report)["all"]["latency_us"]
        return {name: latency_us[name] / 1000 for name in ("mean", "p50", "p99")} | {"age": age_ms}
