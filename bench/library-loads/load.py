"""The load of the Python libraries.  The first argument is `threads` or `asyncio`."""
import asyncio
import importlib
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

style, store = sys.argv[1:3]
port, workers, seconds = map(int, sys.argv[3:])
library = importlib.import_module("kvstore" if store == "kvstore" else "etcd3")
ARGUMENTS = {"put": [os.urandom(1024)], "get": []}


def with_threads(call: str, end: float) -> int:
    def work(worker: int) -> int:
        count = 0
        while time.monotonic() < end:
            getattr(client, call)(f"bench/{worker}", *ARGUMENTS[call])
            count += 1
        return count

    client = library.Client(f"127.0.0.1:{port}") if store == "kvstore" else library.client("127.0.0.1", port)
    with ThreadPoolExecutor(workers) as pool:
        return sum(pool.map(work, range(workers)))


async def with_tasks(call: str, end: float) -> int:
    async def work(worker: int) -> int:
        count = 0
        while time.monotonic() < end:
            await getattr(client, call)(f"bench/{worker}", *ARGUMENTS[call])
            count += 1
        return count

    async with library.AsyncClient(f"127.0.0.1:{port}") as client:
        return sum(await asyncio.gather(*map(work, range(workers))))


for number, call in enumerate(["put", "put", "get"]):
    cpu, end = time.process_time(), time.monotonic() + (seconds if number else 1)
    calls = with_threads(call, end) if style == "threads" else asyncio.run(with_tasks(call, end))
    if number:
        print(call, calls, time.process_time() - cpu)
