"""Runs the calls on standard input with the Python library.  See ../README.md."""
import itertools
import json
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import kvstore
from kvstore import Get, Key, Prefix, Put

kv = kvstore.Client(timeout=int(sys.argv[1]), read_nearest="KVSTORE_ZONE" in os.environ)
held, lock, unknown = ExitStack(), None, None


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


def run(call, key, value, revision, count, ttl):
    global lock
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
            with kv.view(key) as view:
                return next(sorted(map(show, items.values())) for items in view.updates() if value in items)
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
        case "wait_lost":
            return lock.wait_lost()
        case "unlock":
            held.close()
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
