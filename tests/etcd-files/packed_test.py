"""Goal: a compressed or piped snapshot works like a plain one, and an unusable one gets the reason.

Method: packs real snapshots of both stores with Python's libraries.
"""
import bz2
import gzip
import io
import lzma
import random
import tarfile
import types
import zipfile
from unittest import mock

from contents import client, save
from harness import MIB, Cluster, Etcd, equal


def zipped(*contents, method=zipfile.ZIP_DEFLATED):
    """Writes a stream, as Go does for k3s and RKE: the sizes follow the data."""
    out = io.BytesIO()
    with zipfile.ZipFile(types.SimpleNamespace(write=out.write, flush=out.flush), "w", method) as archive:
        archive.comment = b"comment"
        for number, data in enumerate(contents):
            archive.writestr(f"backup/{number}", data)
    return out.getvalue()


def packings(data):
    yield data
    yield gzip.compress(data[:10]) + gzip.compress(data[10:])
    yield zipped(b"", b'{"rkestate": 1}', data)
    yield zipped(data, method=zipfile.ZIP_STORED)
    with mock.patch("zipfile.ZIP64_LIMIT", 1):
        yield zipped(b"first", data)


def test_every_command_reads_them():
    with Etcd() as etcd, Cluster() as cluster:
        file, converted = cluster.dir / "packed", cluster.dir / "converted"

        def results(name, wrapper=()):
            client("snapshot", "restore", name, "--force", "--data-dir", cluster.dir / "new", wrapper=wrapper)
            client("snapshot", "convert", "--to=etcd", "--force", name, converted, wrapper=wrapper)
            restored = client("snapshot", "status", cluster.dir / "new/restore.snapshot").stdout.splitlines()[1:]
            return client("snapshot", "status", name, wrapper=wrapper).stdout, restored, hash(converted.read_bytes())

        for server in etcd, cluster[0]:
            server.kv.Put(key=b"a", value=random.Random(1).randbytes(MIB // 2) + bytes(MIB // 2))
            plain = save(server)
            expected = results(plain)
            names = "/dev/stdin", "-", file, "-", file
            for data, name in zip(packings(plain.read_bytes()), names, strict=True):
                file.write_bytes(data)
                equal(results(name, ["sh", "-c", 'cat "$0" | "$@"', file]), expected)


def test_a_refusal_names_the_reason():
    with Etcd() as etcd:
        file = save(etcd)
        data = file.read_bytes()
        tar, stored = tarfile.TarInfo("db").tobuf() + data, zipped(data, method=zipfile.ZIP_STORED)
        for content, reason in [
                *((other, "gzip or zip: unpack other formats") for other in (bz2.compress(data), lzma.compress(data), tar)),
                (gzip.compress(tar), "inner archive"), (stored.replace(b"PK\1\2\x14\3\x14\0\x08", b"PK\1\2\x14\3\x14\0\x09"), "password"),
                (gzip.compress(data, 0).replace(b"authUsers", b"authUserz"), "incorrect data check"),
                (zipped(data, data), "several snapshots"), (zipped(b"text"), "no snapshot"),
                (gzip.compress(data)[:-1], "truncated"), (zipped(data)[:-30], "truncated"),
                (stored.replace(b"authUsers", b"authUserz"), "compressed file is damaged")]:
            file.write_bytes(content)
            done = client("snapshot", "restore", file, "--data-dir", etcd.dir / "new", ok=False)
            assert reason in done.stderr and not (etcd.dir / "new").exists(), done
        file.write_bytes(stored)
        assert "TMPDIR" in client("snapshot", "status", file, wrapper=["env", f"TMPDIR={file}"], ok=False).stderr
