"""Runs the calls on standard input with the Python library.  See ../README.md."""
import asyncio
import inspect
import itertools
import json
import os
import random
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import kvstore
from kvstore import Get, Key, Prefix, Put


class OnLoop:
    """Makes the objects of the asyncio client look like blocking ones."""

    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()

    def __init__(self, target):
        self.target = target

    def __getattr__(self, name):
        member = getattr(self.target, name)
        return (lambda *args, **kwargs: self.run(lambda: member(*args, **kwargs))) if callable(member) else member

    def __enter__(self):
        return self.__aenter__()

    def __exit__(self, *error):
        return self.__aexit__(*error)

    def __iter__(self):
        with suppress(StopAsyncIteration):
            while True:
                yield self.__anext__()

    def run(self, start):
        async def work():
            return await result if inspect.isawaitable(result := start()) else result
        future = asyncio.run_coroutine_threadsafe(work(), self.loop)
        try:
            result = future.result()
        finally:
            future.cancel()
        is_async = any(hasattr(type(result), name) for name in ("__aenter__", "__anext__", "wait_lost", "updates"))
        return OnLoop(result) if is_async else result


def connect():
    options = {"timeout": int(sys.argv[1]), "read_nearest": "KVSTORE_ZONE" in os.environ,
               "consistency": os.environ.get("KVSTORE_CONSISTENCY")}
    return OnLoop(kvstore.AsyncClient(**options)) if "KVS_ASYNCIO" in os.environ else kvstore.Client(**options)


kv = connect()
held, lock, unknown, view = ExitStack(), None, None, None


def show(item):
    return f"{item.key}={item.text}"


def show_change(change):
    assert change.time.year > 2000
    return f"{change.revision} {show(change.item) if change.item else change.key} {change.user or ''}".strip()


def in_parallel(count, work):
    with ThreadPoolExecutor(16) as pool:
        list(pool.map(lambda _: [work() for _ in range(count)], range(16)))


def hold(name, path):
    with kv.lock(name) as turn, open(path, "a", buffering=1) as journal:
        journal.write(f"{turn.fencing_token}\n")
        time.sleep(0.005)
        journal.write(f"{turn.fencing_token}\n")
    assert turn.release()


def until_known(call):
    key = None
    while True:
        try:
            return call(key)
        except (kvstore.UnavailableError, kvstore.UnknownOutcomeError) as error:
            key = getattr(error, "idempotency_key", None)


def add_one(key):
    old = until_known(lambda _: kv.get(key))
    with suppress(kvstore.ConditionFailedError):
        return until_known(lambda id: kv.put(key, str(old.json() + 1), if_revision=old.mod_revision, idempotency_key=id))


def tally(key):
    until_known(lambda id: kv.put(f"{key}/puts", "x", idempotency_key=id))
    while not add_one(key):
        time.sleep(random.random() / 5)


def get_within(key, seconds):
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    try:
        signal.setitimer(signal.ITIMER_REAL, seconds)
        found = kv.get(key)
        signal.setitimer(signal.ITIMER_REAL, 0)
        return bool(found)
    except KeyboardInterrupt:
        return "cancelled"


def burst(prefix, count):
    def put(number):
        start.wait()
        return kv.put(f"{prefix}{number}", "x").mod_revision

    start = threading.Barrier(count)
    with ThreadPoolExecutor(count) as pool:
        return len(set(pool.map(put, range(count))))


def close_waiter(name):
    with ThreadPoolExecutor() as pool, connect() as other:
        pool.submit(lambda: other.lock(name, ttl=600).__enter__())
        while kv.count(name) < 2:
            time.sleep(0.01)


def run(call, key, value, revision, count, ttl):
    global lock, view
    match call:
        case "get":
            return item.text if (item := kv.get(key, revision=revision or None)) else False
        case "put" | "swap":
            return kv.put(key, value, if_revision=revision if call == "swap" else None).mod_revision
        case "repeat":
            return kv.put(key, value, idempotency_key=unknown).mod_revision
        case "create":
            done = kv.txn(when=[Key(key).absent], then=[Put(key, value)], otherwise=[Get(key)])
            return done.succeeded or done.results[0].items[0].text
        case "batch":
            return sum(bool(result.error) for result in kv.batch(Put(f"{key}{i}", "x") for i in range(count)))
        case "list":
            return list(map(show, kv.list(key)))
        case "count":
            return kv.count(key)
        case "delete_each":
            return sum(kv.delete(item.key) for item in kv.list(key, keys_only=True))
        case "delete_prefix":
            return kv.delete(Prefix(key))
        case "history":
            return list(map(show_change, kv.history(key)))
        case "watch":
            return list(map(show_change, itertools.islice(kv.watch(Prefix(key), from_revision=revision or None), count)))
        case "view":
            view = view or held.enter_context(kv.view(key))
            return next(sorted(map(show, items.values())) for items in view.updates() if value in items)
        case "await_view":
            while (view.disconnected_for is None) != (value == "connected"):
                time.sleep(0.01)
        case "revisions":
            return [str(revision) for revision in (kv.get(key).store_revision, next(iter(kv.list(key))).store_revision,
                                                   kv.snapshot(value).revision, kv.snapshot(Prefix(value)).revision)]
        case "watch_own_put":
            changes = kv.open_watch(key)
            kv.put(key, value)
            return show_change(next(iter(changes)))
        case "upload":
            with open(value, "rb") as file:
                return kv.upload(key, file).mod_revision
        case "download":
            with open(value, "wb") as file:
                file.writelines(kv.download(key))
        case "lock":
            return (lock := held.enter_context(kv.campaign(key, value, ttl=ttl))).fencing_token
        case "guarded_put":
            return kv.txn(when=[lock.guard], then=[Put(key, value)]).succeeded
        case "put_lock_key":
            return kv.put(lock.key, value).mod_revision
        case "put_with_lease":
            return kv.put(key, value, lease=lock.id).mod_revision
        case "refusals":
            with ThreadPoolExecutor(count) as pool:
                gets = [pool.submit(kv.get, key) for _ in range(count)]
            return sum(isinstance(get.exception(), kvstore.UnauthenticatedError) for get in gets)
        case "crowd":
            for _ in range(count):
                threading.Thread(target=lambda: next(iter(kv.watch(key))), daemon=True).start()
        case "get_within":
            return get_within(key, count / 1000)
        case "burst":
            return burst(key, count)
        case "close_waiter":
            close_waiter(key)
        case "wait_lost":
            return lock.wait_lost()
        case "unlock":
            return lock.release()
        case "try_lock":
            return bool(taken := kv.try_lock(key)) and taken.release()
        case "proclaim":
            lock.proclaim(value)
        case "tally":
            in_parallel(count, lambda: tally(key))
        case "leader":
            return item.text if (item := kv.leader(key)) else False
        case "increment":
            in_parallel(count, lambda: kv.update(key, lambda item: kvstore.Json(item.json() + 1 if item else 1)))
        case "contend":
            in_parallel(count, lambda: hold(key, value))
        case _:
            raise ValueError(call)
    return True


for line in sys.stdin:
    try:
        print(json.dumps({"returns": run(**json.loads(line))}))
    except kvstore.KvstoreError as error:
        unknown = getattr(error, "idempotency_key", None)
        code = "unauthenticated" if isinstance(error, kvstore.UnauthenticatedError) else error.code
        print(json.dumps({"fails": code, "message": str(error)}))
