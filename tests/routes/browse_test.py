"""Goal: `separator=` and `contains=` return the right items in bounded pages, and leak nothing.

Method: compares the pages of random queries with a dictionary.  The keys consist of few different
bytes, including 0x00 and 0xff, so that prefixes and separators often coincide.
"""
import base64
import os
import random
from urllib.parse import quote

from api import bytes_of, call, encode, ok, put_all
from harness import MIB, Cluster, basic, equal

SEED = int(os.environ.get("KVS_SEED", random.randrange(1 << 32)))


def pages(node, **query):
    while True:
        page = ok(node, "GET", "/kv", **query)
        yield page
        equal((page["count"], page["more"]), (len(page["items"]), "cursor" in page))
        if not page["more"]:
            return
        assert page["cursor"] != query.get("cursor"), "the list does not advance"
        query["cursor"] = page["cursor"]


def entry(item):
    """Returns (prefix, None) for a group.  Returns a key with its value or the value's size."""
    if (prefix := bytes_of(item, "prefix")) is not None:
        equal(len(item), 1)
        return prefix, None
    value = item.get("value")
    return bytes_of(item, "key"), item["value_bytes"] if value is None else base64.b64decode(value)


def entries(all_pages):
    return [entry(item) for page in all_pages for item in page["items"]]


def in_range(model, query):
    return {key: value for key, value in model.items()
            if key.startswith(query.get("prefix", b"")) and key >= query.get("start", b"")
            and (not query.get("end") or key < query["end"])}


def expected_entries(model, query):
    found, prefix = {}, query.get("prefix", b"")
    for key, value in in_range(model, query).items():
        head, separator, _ = key[len(prefix):].partition(query.get("separator", b"none"))
        if separator:
            found[prefix + head + separator] = None
        elif query.get("contains", b"") in (value if query.get("in") == "values" else key):
            found[key] = len(value) if query["keys_only"] == "true" else value
    return sorted(found.items(), reverse=query["reverse"] == "true")


def word(rng, shortest, longest):
    return bytes(rng.choices(b"\x00/a\xfe\xff\xff", k=rng.randint(shortest, longest)))


def random_query(rng):
    start, end = sorted([word(rng, 0, 3), word(rng, 1, 3)])
    query = rng.choice([{}, {"prefix": word(rng, 0, 2)}, {"prefix": word(rng, 1, 3)},
                        {"start": start}, {"start": start, "end": end + b"\x00"}])
    query |= rng.choice([{"separator": word(rng, 1, 1)}, {"separator": word(rng, 1, 3)},
                         {"contains": word(rng, 1, 3)},
                         {"contains": word(rng, 1, 3), "in": rng.choice(["keys", "values"])}])
    return query | {"limit": rng.choice([1, 3, 20, 1000]), "reverse": rng.choice(["true", "false"]),
                    "keys_only": rng.choice(["true", "false"])}


def check_query(node, model, query):
    found = list(pages(node, **query))
    assert entries(found) == expected_entries(model, query), (f"KVS_SEED={SEED}", query, found)
    equal({page["count"] for page in found[:-1]} - {query["limit"]}, set())
    if "contains" in query:
        equal(sum(page["scanned"] for page in found), len(in_range(model, query)))
    else:
        assert found[-1]["count"] or len(found) == 1, "the last page is empty"
    keys = in_range(model, query)
    page = ok(node, "GET", "/kv", **query, counts="true", preview=3)
    equal(page["total"], len(keys))
    for item in page["items"]:
        if (group := bytes_of(item, "prefix")) is not None:
            equal(item["keys"], sum(key.startswith(group) for key in keys))
        else:
            value = keys[bytes_of(item, "key")]
            equal((item["preview"], item["value_bytes"], "value" in item),
                  (encode(value[:3]), len(value), False))


def test_random_queries_match_a_model():
    rng = random.Random(SEED)
    for engine in ("leveldb", "sqlite"):
        with Cluster(engine=engine) as cluster:
            node, model, models = cluster[0], {}, {}
            for _ in range(3):
                deleted = rng.sample(sorted(model), len(model) // 3)
                for key in deleted:
                    ok(node, "DELETE", "/kv/" + quote(key, safe=""))
                    del model[key]
                added = {word(rng, 1, 5): word(rng, 0, 8) for _ in range(60)}
                put_all(node, added)
                model |= added
                models[ok(node, "GET", "/kv", count_only=1)["revision"]] = dict(model)
            for _ in range(120):
                revision = rng.choice(list(models))
                check_query(node, models[revision], random_query(rng) | {"revision": revision})


def test_pages_of_many_keys():
    with Cluster() as cluster:
        node = cluster[0]
        put_all(node, {b"a/%06d" % number: b"" for number in range(100_001)} | {b"b": b"x"})
        # A page examines at most 100,000 keys, so this page cannot have examined the whole group.
        found = list(pages(node, separator="/"))
        equal((len(found), entries(found)), (1, [(b"a/", None), (b"b", b"x")]))
        equal([(page["count"], page["scanned"]) for page in pages(node, contains="b")],
              [(0, 100_000), (1, 2)])

        # A page ends at the timeout.  A request can also time out before it has examined a key.
        query = {"contains": "b", "consistency": "stale", "timeout": "1ms"}
        status, page = 503, None
        for _ in range(1000):
            status, page = call(node, "GET", "/kv", **query)
            if status != 503:
                break
        assert status == 200 and 0 < page["scanned"] < 100_000, page
        rest = list(pages(node, contains="b", cursor=page["cursor"]))
        equal(page["scanned"] + sum(page["scanned"] for page in rest), 100_002)


def test_large_values():
    with Cluster() as cluster:
        node, piece = cluster[0], MIB - 1  # the server reads a large value in pieces of this size
        values = {b"edge/%d" % shift: bytes(piece - shift) + b"abc" + bytes(9) for shift in range(4)}
        values |= {b"edge/none": bytes(piece - 1) + b"ab" + bytes(piece - 2) + b"bc"}
        values |= {b"huge/1": bytes(33 * MIB - 3) + b"abc", b"huge/2": bytes(32 * MIB)}
        values |= {b"page/%d" % number: b"abc" + bytes(MIB - 100) for number in range(4)}
        for key, value in values.items():
            ok(node, "PUT", "/kv/" + key.decode(), value, timeout="60s")

        def search(prefix):
            return list(pages(node, prefix=prefix, contains="abc", timeout="5m", **{"in": "values"}))

        equal(entries(search("edge/")), [(key, len(values[key])) for key in list(values)[:4]])
        equal([(page["count"], page["scanned"]) for page in search("huge/")], [(1, 1), (0, 1)])
        equal([page["count"] for page in search("page/")], [3, 1])
        equal([page["count"] for page in pages(node, prefix="page/", separator="/")], [3, 1])
        # A search in keys does not read large values.
        equal([page["scanned"] for page in pages(node, prefix="huge/", contains="x")], [2])


def test_ignoring_case():
    with Cluster() as cluster:
        node, kelvin = cluster[0], "\u212a".encode()  # its lower case is k, which is shorter
        put_all(node, {key: b"" for key in ("Ärger".encode(), "οδος".encode(), b"\xc4RGER")})
        large = [b"%d" % shift for shift in range(10)]
        for shift, key in enumerate(large):
            ok(node, "PUT", "/kv/" + key.decode(), bytes(MIB - 1 - shift) + 3 * kelvin + bytes(9))

        def search(text, **query):
            return [key for key, _ in entries(pages(node, contains=text, ignore_case=1, **query))]

        equal(search("äRG"), ["Ärger".encode()])
        equal(search("ΟΣ"), ["οδος".encode()])
        equal((search(b"\xc4rg"), search(b"\xe4rg")), ([b"\xc4RGER"], []))
        equal(search("kKk", **{"in": "values"}), large)
        equal(entries(pages(node, contains="äRG")), [])


def test_access_rules_and_rejected_requests():
    with Cluster(settings={"auth.hash_cost": 1}) as cluster:
        root = cluster[0]
        check_rejected_requests(root)
        put_all(root, {b"app/a/1": b"x", b"app/b": b"x", b"app0secret/1": b"x", b"ap/secret": b"x"})
        cursor = ok(root, "GET", "/kv", prefix="app/", separator="/", limit=1)["cursor"]
        ok(root, "PUT", "/auth/roles/app", {"permissions": [{"prefix": "app/", "access": ["read"]}]})
        ok(root, "PUT", "/auth/roles/root", {})
        for name in ("root", "app"):
            ok(root, "PUT", "/auth/users/" + name, {"password": "a secret", "roles": [name]})
        ok(root, "PUT", "/auth", {"state": "on", "force": True})
        app = root.using(authorization=basic("app", "a secret"))

        for reverse in ("true", "false"):
            found = entries(pages(app, prefix="app/", separator="/", limit=1, reverse=reverse))
            equal(sorted(found), [(b"app/a/", None), (b"app/b", b"x")])
        equal(ok(app, "GET", "/kv", prefix="app/", contains="x", **{"in": "values"})["scanned"], 2)
        # A forged cursor that points before the range.
        head = base64.urlsafe_b64decode(cursor.rpartition("~")[2] + "==")[:9]
        forged = encode(head + b"a").replace("+", "-").replace("/", "_").rstrip("=")
        for option in ({"separator": "/"}, {"contains": "secret"}, {"contains": "x", "in": "values"},
                       {"counts": 1, "preview": 9}):
            for keys in ({}, {"prefix": "ap"}, {"prefix": "none/"}, {"start": "app/"},
                         {"prefix": "app/", "cursor": forged}):
                status, document = call(app, "GET", "/kv", limit=1, **keys, **option)
                assert status == 403 and "secret" not in str(document), (keys, option, document)


def check_rejected_requests(node):
    lines = {"Accept": "application/x-ndjson"}
    for query, headers, text in [
            ({"ignore_case": 1}, None, '"ignore_case" requires "contains"'),
            ({"preview": 1025}, None, '"preview" must be 0..1024'),
            ({"preview": 1}, lines, '"preview" cannot be combined'),
            ({"counts": 1, "count_only": 1}, None, '"counts" cannot be combined'),
            ({"separator": ""}, None, '"separator" has 0 bytes'),
            ({"contains": "x" * 4097}, None, '"contains" has 4097 bytes'),
            ({"separator": "/", "contains": "a"}, None, 'cannot be combined with "contains"'),
            ({"separator": "/", "count_only": 1}, None, "cannot be combined with count_only"),
            ({"contains": "a"}, lines, "cannot be combined with Accept: application/x-ndjson"),
            ({"in": "keys"}, None, '"in" requires "contains"'),
            ({"contains": "a", "in": "both"}, None, "must be keys or values")]:
        status, document = call(node, "GET", "/kv", None, headers, **query)
        assert status == 400 and text in document["error"]["message"], (query, document)
