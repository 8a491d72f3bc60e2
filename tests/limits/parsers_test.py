"""Goal: every parser refuses input above its limit, quickly, clearly and in little memory.

Method: each row makes input of a given size, from sparse files and generators.  It runs just above
the limit and at 100 times it.  A process is killed if it exceeds the cap on memory or on time.
"""
import collections
import contextlib
import gzip
import itertools
import os
import re
import resource
import select
import shutil
import signal
import socket
import struct
import subprocess
import tempfile
import threading
import time
import zipfile
import zlib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from harness import BUILD, MIB, OVERHEAD, TIMEOUT, Cluster, Etcd, spawn, wait_for
from harness.pki import Pki

KIB, MEMORY_MAX, FILE_MAX = 1024, 400 * MIB * OVERHEAD, 256 * MIB
# make(size) returns the input.  `refusal` is a regular expression, or None for input that is within
# the limits and may be accepted.  `sizes` replaces the usual two sizes.
Row = collections.namedtuple("Row", "parser limit unit make refusal sizes", defaults=[None])
_folder = tempfile.TemporaryDirectory(prefix="kvs-limits.")
DIR = Path(_folder.name)
SECRET = "too large for a secret|accessible to other users"  # the latter is for /dev/zero


def repeat(count, unit=b"a", head=b"", tail=b""):
    """Yields the head, `count` units and the tail, in pieces."""
    yield head
    step = max(1, 64 * KIB // len(unit))
    yield from itertools.repeat(unit * step, count // step)
    yield unit * (count % step) + tail


def file(content=b"", size=None, name="input"):
    """Writes a file.  Zeros that take no space extend it to `size`."""
    path = DIR / name
    path.parent.mkdir(parents=True, exist_ok=True)
    with open(path, "wb", opener=lambda name, flags: os.open(name, flags, 0o600)) as out:
        out.writelines([content] if isinstance(content, bytes) else content)
        out.truncate(size)
    return path


def changed(folder, pattern, content=b"", size=None):
    """Returns a copy of the folder, in which the matching files have the new content."""
    copy = DIR / "copy"
    shutil.rmtree(copy, ignore_errors=True)
    shutil.copytree(folder, copy, ignore=shutil.ignore_patterns("ballast"))
    for path in list(copy.glob(pattern)) or [copy / pattern]:
        file(content, size, path)
    return copy


def deep(depth, head=b"", tail=b""):
    return head + b"[" * depth + b"]" * depth + tail


def members(count, form=b'"%x":0'):
    return b",".join(form % i for i in range(count))


def gzipped(size, head):
    return file(repeat(size // MIB + 1, gzip.compress(bytes(MIB)), gzip.compress(head)))


def deflated(size, head):
    """Returns the head and `size` zeros as a deflate stream that does not end."""
    packer = zlib.compressobj(wbits=-15)
    start, zeros = (packer.compress(part) + packer.flush(zlib.Z_FULL_FLUSH) for part in (head, bytes(MIB)))
    return start + zeros * (size // MIB + 1)


def zipped(*contents, method=b"\0"):
    """The contents are already packed with `method`."""
    with zipfile.ZipFile(DIR / "input", "w") as archive:
        for number, content in enumerate(contents):
            archive.writestr(f"{number:978}", content)  # 1 KiB in the directory
    return file(re.sub(rb"(PK\x01\x02.{6})\0", lambda entry: entry[1] + method, (DIR / "input").read_bytes()))


def send(write, pieces):
    with contextlib.suppress(OSError):  # the reader has refused the rest
        for piece in pieces:
            write(piece)


def watch(process, has_ended):
    """Waits for has_ended(), and enforces the caps.  Returns the peak memory and the exceeded cap."""
    peak, deadline = 0, time.monotonic() + TIMEOUT
    while True:
        ended = has_ended()
        found = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())
        peak = max(peak, int(found[1]) * KIB if found else 0)
        if peak > MEMORY_MAX or time.monotonic() > deadline:
            process.kill()
            return peak, "too much memory" if peak > MEMORY_MAX else "no end"
        if ended:
            return peak, ""
        time.sleep(0.003)


def run(program, arguments):
    """Among the arguments, a dict is the environment, and a generator is standard input."""
    environment, pieces, words, is_ready = os.environ | {"TMPDIR": str(DIR)}, (), [], False
    for one in arguments:
        if isinstance(one, dict):
            environment |= one
        elif isinstance(one, (str, Path)):
            words.append(one)
        else:
            pieces = one
    with tempfile.TemporaryFile() as output:
        process = spawn([BUILD.resolve() / "bin" / program, *words], cwd=DIR, env=environment, bufsize=0,
                        stdin=subprocess.PIPE, stdout=output, stderr=output,
                        restore_signals=False)  # so that a write above FILE_MAX fails
        resource.prlimit(process.pid, resource.RLIMIT_FSIZE, (FILE_MAX, FILE_MAX))
        threading.Thread(target=lambda: (send(process.stdin.write, pieces), process.stdin.close())).start()

        def has_ended():
            nonlocal is_ready
            if not is_ready and (is_ready := b'msg="ready' in os.pread(output.fileno(), MIB, 0)):
                os.kill(process.pid, signal.SIGTERM)  # the server has accepted its input
            return os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)

        peak, problem = watch(process, has_ended)
        if process.wait() < 0:
            problem = problem or f"signal {-process.returncode}"
        output.seek(0)
        return peak, problem, process.returncode != 0, output.read(MIB).decode(errors="replace")


def ask(node, request):
    """Calls request(), which returns the node's answer."""
    Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")  # resets the peak
    with ThreadPoolExecutor(1) as pool:
        answer = pool.submit(request)
        peak, problem = watch(node.process, answer.done)
    if problem or node.process.poll() is not None:
        problem = f"{problem} exit {node.wait_exit()}"
        node.restart()
    node.kv.Put(key=b"alive")
    assert node.http("GET", "/api/v1/kv/alive")[0] == 200
    return peak, problem, not re.match("HTTP/1.1 2|OK", answer.result()), answer.result()


def check(program, rows, attempt=run):
    """Tries all rows, and then reports all that failed."""
    failures = []
    for row in (row for row in rows if re.search(os.environ.get("KVS_ROWS", ""), row.parser)):
        cells = [program, row.parser, f"{row.limit:,} {row.unit}"]
        for size in row.sizes or (row.limit + 1, 100 * row.limit):
            made, started = row.make(size), time.monotonic()
            peak, problem, refused, text = attempt(program, made)
            cells += [f"{time.monotonic() - started:.2f}", f"{peak / MIB:.0f}"]
            if problem or row.refusal and not (refused and re.search(row.refusal, text)):
                shown = text if len(text) < 400 else f"{text[:200]} ... {text[-200:]}"
                failures.append(f"{program}, {row.parser}, {size:,}: {problem or 'wrong answer'}: {shown!r}")
        if os.environ.get("KVS_PRINT_TABLE"):
            print("|", " | ".join(cells), "|", flush=True)
    assert not failures, "\n" + "\n".join(failures)


def file_rows(parser, limit, arguments, refusal):
    """Returns rows for a long and for an endless file."""
    return [Row(parser, limit, "bytes", lambda n: arguments(file(size=n)), refusal),
            Row(parser + ", endless", limit, "bytes", lambda n: arguments("/dev/zero"), refusal, [0])]


def within(parser, size, unit, make):
    return Row(parser + ", within the limits", size, unit, make, None, [size // 10, size])


def setting_rows(*flags):
    path = lambda n: "state.options" + ".a" * (n - 2) + "=1"
    return [
        Row("--set, path", 64, "parts", lambda n: [*flags, "--set", path(n)], "64 parts", [65, 60_000]),
        Row("--set, depth", 64, "levels", lambda n: [*flags, "--set", deep(n, b"zone=").decode()], "nesting",
            [65, 60_000]),
        Row("--set, count", 256, "settings", lambda n: [*flags, *(f"--set=state.options.{i}={{}}" for i in range(n))],
            "256 settings")]


def test_server():
    flags, tls = ["--check-config", "--node-id=n"], Pki()
    config = lambda *content: [*flags, "--config", file(*content)]
    setting = lambda key: lambda path: [*flags, f"--set=tls.dir={tls.node('n')}", f"--set={key}{path}"]
    check("kvstore-server", [
        *file_rows("--config", 4 * MIB, lambda path: [*flags, "--config", path], "more than 4194304 bytes"),
        Row("--config, depth", 64, "levels", lambda n: config(deep(n, b'{"zone":', b"}")), "nesting", [64, MIB]),
        Row("--config, list", 65536, "elements", lambda n: config(repeat(n, b"{},", b'{"peers":[', b"0]}")),
            "65536 elements", [65536, MIB]),
        within("--config, keys", 60_000, "keys", lambda n: config(b'{"state":{"options":{%s}}}' % members(n))),
        within("--config, peers", 60_000, "peers", lambda n: config(b'{"peers":[%s]}' % members(n, b'"h%x:1"'))),
        *setting_rows(*flags),
        Row("KVSTORE_SET, path", 64, "parts", lambda n: [*flags, {"KVSTORE_SET": "a." * (n - 1) + "a=1"}],
            "64 parts", [65, 60_000]),
        Row("--node-id", 128, "bytes", lambda n: ["--check-config", "--node-id", "a" * n], "node_id"),
        Row("--initial-members", 64, "members", lambda n: [*flags, "--initial-members", "n=127.0.0.1:7001," + members(
            n - 1, b"%x=127.0.0.1:1").decode()], "64"),
        within("--log-level", 10_000, "items", lambda n: [*flags, "--log-level", "info" + ",raft=info" * n]),
        *(row for key in ("ca", "cert", "client_ca", "crl")
          for row in file_rows(f"tls.{key}_file", 16 * MIB, setting(f"tls.{key}_file="), "more than 16777216 bytes")),
        *file_rows("tls.key_file", 64 * KIB, setting("tls.key_file="), SECRET),
        *file_rows("auth.root_password_file", 64 * KIB, lambda path: [
            *setting("auth.root_password_file=")(path), "--set=auth.required=true"], SECRET),
        *file_rows("encryption.key", 64 * KIB, setting("encryption.key=file:"), SECRET),
        Row("encryption.key, command", 256, "bytes",
            lambda n: setting("encryption.key=command:")(f"{shutil.which('head')} -c {n} /dev/zero"), "output|print")])


def test_data_directory():
    """The server may ignore or replace a damaged file, so only node.json has a refusal."""
    with Cluster() as cluster:
        node = cluster[0]
        node.stop()
        start = lambda *change: [str(changed(word, *change) if word == node.data_dir else word)
                                 for word in node.command()[1:]]
        check("kvstore-server", [
            Row("node.json", 16 * MIB, "bytes", lambda n: start("node.json*", b"", n), "node.json"),
            Row("node.json, depth", 64, "levels", lambda n: start("node.json*", deep(n, b'{"crc32c":', b"}")),
                "node.json", [64, 400_000]),
            *(Row(name, 16 * MIB, "bytes", lambda n, name=name: start(name, b"", n), None)
              for name in ("keyring", "keyspaces", "disk.json", "HISTORY", "DAMAGED", "acknowledged.json",
                           "restore.json", "state/ENGINE", "state/CURRENT"))])


def test_etcd_flags():
    config = lambda *content: ["--check-config", "--config-file", file(*content)]
    aliases = lambda n, form: b"k0: &k0 {a: b}\n" + b"".join(form % (i + 1, i + 1, i, i) for i in range(n))
    check("kvstore-etcd", [
        *file_rows("YAML", 4 * MIB, lambda path: ["--check-config", "--config-file", path], r"more than \d+ bytes"),
        *(Row(f"YAML, {name}", 128 * KIB, "bytes", lambda n, unit=unit: config(
            repeat(n // len(unit), unit, b"cors: [", b"a]")), "more than 131072 bytes", [128 * KIB, 4_000_000])
          for name, unit in (("list", b"a,"), ("brackets", b"["))),
        Row("YAML, long aliases", 128 * KIB, "bytes", lambda n: config(repeat(
            n // 50_000 + 1, b"*a,", b"x: &a %s\ncors: [" % (b"a" * 50_000), b"b]")), "more than 131072 bytes",
            [128 * KIB, KIB * MIB]),
        Row("YAML, depth", 2000, "levels", lambda n: config(deep(n, b"name: ")), "invalid YAML", [2001, 60_000]),
        Row("YAML, merges", 100, "merges", lambda n: config(
            aliases(n, b"k%d: &k%d {<<: [*k%d, *k%d]}\n") + b"<<: *k%d" % n), "too many merges", [101, 3000]),
        within("YAML, aliases", 100, "levels",
               lambda n: config(aliases(n, b"k%d: &k%d [*k%d, *k%d]\n") + b"cors: *k%d" % n)),
        within("YAML, keys", 10_000, "keys", lambda n: config(b"{%s}" % members(n, b"k%x: 0"))),
        within("--listen-client-urls", 5000, "URLs", lambda n: ["--check-config", "--listen-client-urls", ",".join(
            f"http://127.0.0.1:{10_000 + i}" for i in range(n))]),
        Row("--initial-cluster", 64, "members", lambda n: ["--check-config", "--initial-cluster", (
            b"default=http://localhost:2380," + members(n - 1, b"%x=http://[::1]:1")).decode()], "64"),
        *setting_rows("--check-config")])


def test_plugin_check():
    check("kvstore-plugin-check", [
        Row("--config, depth", 64, "levels", lambda n: [
            "log", BUILD.resolve() / "lib/kvstore/plugins/log-file.so", "--include=^open", "--jobs=1",
            "--config", deep(n, b'{"a":', b"}").decode()], "nesting", [64, 60_000]),
        Row("--include", 1024, "bytes", lambda n: ["log", "--list", "--include", "(" * (n // 2) + "a" + ")" * (n // 2)],
            "1024 bytes")])


def test_client_input():
    with Cluster() as cluster:
        address, tls = f"127.0.0.1:{cluster[0].http_port}", Pki()
        user = tls.user("app")
        server, secure = f"--server={address}", [f"--server=https://{address}", "get", "k", "--tls"]
        command = lambda line: lambda *last: [server, *line.split(), *last]
        txn, load = command("txn"), command("import")
        check("kvstore-client", [
            Row("--server", 64, "servers", lambda n: [server + f",{address}" * (n - 1), "get", "k"], "64"),
            Row("put, key", 4 * KIB, "bytes", lambda n: [server, "put", "k" * n, "v"], "4096|32768", [4097, 120_000]),
            Row("put, pipe", 64 * MIB, "bytes", lambda n: [server, "put", "k", repeat(n)], "67108864"),
            *file_rows("put --file", 64 * MIB, command("put k --file"), "67108864"),
            *file_rows("txn", 8 * MIB, txn, r"than \d+ bytes"),
            Row("txn, depth", 64, "levels", lambda n: txn(file(deep(n, b'{"then":', b"}"))), "nesting", [64, MIB]),
            within("txn, list", 2_700_000, "items", lambda n: txn(file(repeat(n, b"{},", b'{"then":[', b"{}]}")))),
            within("import, entry", 30 * MIB, "bytes", lambda n: load("-", repeat(n, head=b'{"key":"k","text":"'))),
            Row("import, endless", KIB * MIB, "bytes", lambda n: load("/dev/zero"), "entry 1", [0]),
            *(Row(f"import, depth, {name}", 8, "levels", lambda n, head=head: load(file(deep(n, head))), "entry 1",
                  [9, MIB]) for name, head in (("kvstore", b'{"key":'), ("Consul", b""), ("etcd", b'{"header":'))),
            *file_rows("--token-file", 16 * KIB, command("get k --token-file"), "16384"),
            *file_rows("--password-file", 16 * KIB, command("get k --user=u --password-file"), "16384"),
            *file_rows("--password-hash-file", 16 * KIB, command("user add u --password-hash-file"), "16384"),
            *file_rows("--key-file", 64 * KIB, command("snapshot save out --key-file"), SECRET),
            *(Row(f"--tls, {name}", 16 * MIB, "bytes", lambda n, name=name: [*secure, changed(user, name, b"", n)],
                  "16 MiB|in PEM format") for name in ("ca.crt", "client.crt", "client.key", "crl.pem")),
            *file_rows("--tls-ca", 16 * MIB, lambda path: [*secure, user, "--tls-ca", path], "16 MiB"),
            *file_rows("cert show", 16 * MIB, command("cert show"), "16 MiB"),
            *file_rows("audit, first line", 4 * MIB, command("audit"), None),
            Row("audit, later line", 4 * MIB, "bytes", lambda n: ["audit", file(b'{"ts":"1"}\n', n + 11)], "longer"),
            within("audit, depth", MIB // 4, "levels", lambda n: ["audit", file(deep(n, b'{"ts":"1","args":', b"}"))]),
            Row("audit, list", 4 * MIB, "bytes", lambda n: ["audit", file(repeat(n // 3, b"{},", b'{"ops":[', b"0]}"))],
                "longer than", [4 * MIB, 20 * MIB])])


def test_client_snapshots():
    with Etcd() as etcd:
        etcd.stop()
        database, ours = (etcd.data_dir / "member/snap/db").read_bytes(), b"KVSFILE\n\1\0\0\0"
        status = lambda source: ["snapshot", "status", source]
        restore = lambda source: ["snapshot", "restore", source, "--data-dir", DIR / f"new.{time.time_ns()}"]
        convert = lambda source: ["snapshot", "convert", source, "out", "--to=etcd"]
        u32 = lambda n: struct.pack("<I", min(n, 2**32 - 1))
        check("kvstore-client", [
            *file_rows("snapshot, zeros", MIB, status, "not a kvstore snapshot"),
            Row("snapshot, header", MIB, "bytes", lambda n: status(file(ours + u32(n), n)), "limit of 1048576"),
            Row("snapshot, manifest", MIB, "bytes",
                lambda n: status(file(repeat(n, b"\0", b"KVSCLST\n", u32(n)))), "damaged"),
            Row("snapshot restore, pipe", MIB, "bytes",
                lambda n: [*restore("-"), repeat(100 * n, b"\0", ours + u32(n))], "limit of 1048576"),
            Row("gzip, zeros", 64 * MIB, "bytes", lambda n: status(gzipped(n, b"")), "no snapshot"),
            *(Row(f"gzip, {name}", 64 * MIB, "bytes", lambda n, use=use, head=head: use(gzipped(n, head)),
                  "unpack it first") for name, use, head in (
                      ("status", status, ours), ("restore", restore, database), ("convert", convert, b"KVSCLST\n"))),
            Row("zip, content", 64 * MIB, "bytes",
                lambda n: status(zipped(deflated(n, database), method=b"\x08")), "unpack it first"),
            Row("zip, directory", KIB, "long names", lambda n: status(zipped(*[b""] * n)), "too many entries",
                [KIB + 1, 10 * KIB]),
            within("etcd, database", 100 * 1024 * MIB, "bytes", lambda n: status(file(database, n))),
            Row("etcd, log record", 256 * MIB, "bytes", lambda n: restore(changed(
                etcd.data_dir, "member/wal/*.wal", struct.pack("<Q", n), 2 * n)), "log is damaged")])


def test_client_backups():
    with Cluster() as cluster:
        server, source = f"--server=127.0.0.1:{cluster[0].http_port}", cluster.dir / "backups"
        agent = spawn([BUILD / "bin/kvstore-client", server, "backup", "run", "--to", source, "--changes=1s"],
                      stderr=subprocess.DEVNULL)
        [owner] = wait_for("the files", lambda: cluster[0].kv.Put(key=b"k") and (
            list(source.glob("*/*.changes")) and list(source.glob("*/*.owner"))))
        agent.terminate()
        agent.wait(TIMEOUT)
        shutil.copy(owner, owner.with_stem("other"))
        verify = lambda *change: ["backup", "verify", "--from", changed(source, *change)]
        record = lambda n: verify("*/*.changes", b"KVSCHNG\n\2\0\0\0\x78\x9c" + deflated(n, struct.pack("<I", n)))
        check("kvstore-client", [
            Row("change file, record", 1025 * MIB, "bytes", record, "a record claims", [1025 * MIB + 1, 2**32 - 1]),
            Row("change file, zeros", 1025 * MIB, "bytes", record, "unexpected record", [10 * MIB, 1025 * MIB]),
            Row("base", MIB, "bytes", lambda n: verify("*/*.snapshot", b"", n), "not a kvstore snapshot"),
            Row("manifest", MIB, "bytes", lambda n: verify("*/*.manifest", b"", n), "damaged", [MIB + 1, MIB * MIB]),
            Row("owner marker", 4 * KIB, "bytes", lambda n: [
                "backup", "prune", "--keep=last=1", "--name=default", "--from",
                changed(source, "*/other.owner", b"", n)], None, [4 * KIB + 1, MIB * MIB])])


def test_client_responses():
    def reply(connection):
        request = connection.recv(MIB)
        is_http2 = request.startswith(b"PRI")
        if is_http2:
            connection.sendall(frame(4, 0, 0, b""))  # SETTINGS
            while b"needle" not in request:
                request += connection.recv(MIB) or b"needle"
        for piece in response[0]():
            connection.sendall(piece)
            if is_http2:  # waiting for the answer to a PING keeps the data within the window
                connection.sendall(frame(6, 0, 0, bytes(8)))
                connection.recv(MIB)
        connection.shutdown(socket.SHUT_WR)
        while connection.recv(MIB):  # unread input would reset the connection
            pass

    def serve():
        with contextlib.suppress(OSError):
            while True:
                with listener.accept()[0] as connection, contextlib.suppress(OSError):
                    reply(connection)

    def answer(command, *pieces):
        response[:] = [lambda: repeat(*pieces)]
        timeout = OVERHEAD if command == "health" else TIMEOUT  # a bad head is retried until the timeout
        return [f"--server=127.0.0.1:{listener.getsockname()[1]}", f"--timeout={timeout}s", *command.split()]

    response, head = [], (b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close\r\n"
                          b"X-Kvstore-Node: n\r\nX-Kvstore-Revision: 1\r\n")
    body, lines = head + b"\r\n", head.replace(b"/json", b"/x-ndjson") + b"\r\n"
    frame = lambda kind, flags, stream, data: struct.pack(">IBBI", len(data), kind, flags, stream)[1:] + data
    call = frame(1, 4, 1, b"\x88\x5f\x10application/grpc")  # the HEADERS of a response
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        check("kvstore-client", [
            Row("response, status", 512, "bytes", lambda n: answer("health", n, b"a", b"HTTP/1.1 200 "), "too long"),
            Row("response, header", 8 * KIB, "bytes", lambda n: answer("health", n, b"a", head + b"A: "), "too long"),
            Row("response, headers", 100, "fields", lambda n: answer("health", n, b"A: b\r\n", head), "Too many"),
            Row("response, body", 256 * MIB, "bytes", lambda n: answer("cluster-status", n, b" ", body), "too large"),
            Row("response, gRPC", 16 * MIB, "bytes", lambda n: answer(
                "--protocol=grpc get needle", n // 16384 + 1, frame(0, 0, 1, bytes(16384)),
                call + frame(0, 0, 1, struct.pack(">BI", 0, n))), "too large"),
            Row("response, list", 256 * MIB, "bytes", lambda n: answer("export", n, b"a", lines), "too l"),
            Row("response, watch", 16 * MIB, "bytes", lambda n: answer("watch k", n, b"a", lines), "too l"),
            *(Row(f"response, depth, {command}", 64, "levels", lambda n, command=command: answer(
                command, n, b"[", body + b'{"a":', b"]" * n + b"}"), "not a valid|JSON", [64, MIB])
              for command in ("cluster-status", "user list")),
            Row("response, elements", 4 * MIB, "elements", lambda n: answer(
                "cluster-status", n, b"{},", body + b'{"a":[', b"0]}"), "not a valid", [4 * MIB, 40 * MIB])])
        listener.shutdown(socket.SHUT_RDWR)


def exchange(port, pieces):
    """Sends until the server answers.  Returns the answer, or "closed"."""
    with socket.create_connection(("127.0.0.1", port), TIMEOUT) as connection:
        is_silent = lambda _: not select.select([connection], [], [], 0)[0]
        send(connection.sendall, itertools.takewhile(is_silent, pieces))
        answer = b""
        with contextlib.suppress(OSError):
            while piece := connection.recv(MIB):
                answer += piece
        return answer.decode(errors="replace") or "closed"


def start(line, *headers):
    return "\r\n".join([f"{line} HTTP/1.1", "Host: localhost", "Connection: close", *headers, ""]).encode()


def post(line, count, unit=b" ", head=b"", tail=b""):
    length = f"Content-Length: {len(head) + count * len(unit) + len(tail)}"
    return repeat(count, unit, start(line, "Content-Type: application/json", length, "") + head, tail)


def http_rows(target, body_max):
    """Returns the rows for the syntax of HTTP/1.1."""
    chunked = start(f"POST {target}", "Content-Type: application/json", "Transfer-Encoding: chunked", "")
    return [
        Row("request line", 32 * KIB, "bytes", lambda n: repeat(n, head=b"GET /"), " 431 "),
        Row("query", 32 * KIB, "bytes", lambda n: repeat(n // 4, b"a=1&", f"POST {target}?".encode()), " 431 "),
        Row("header", 32 * KIB, "bytes", lambda n: repeat(n, head=start("GET /") + b"A: "), " 431 "),
        Row("headers", 32 * KIB, "bytes", lambda n: repeat(n // 6, b"A: b\r\n", start("GET /")), " 431 "),
        Row("body", body_max, "bytes", lambda n: post(f"POST {target}", n), " 413 | 429 "),
        Row("chunked body", body_max, "bytes", lambda n: repeat(n // 16 + 1, b"10\r\n%16s\r\n" % b"", chunked),
            " 413 | 429 "),
        Row("chunk extension", 64 * KIB, "bytes", lambda n: repeat(n, head=chunked + b"1;"), " 4(00|13|31) "),
        Row("trailer", 64 * KIB, "bytes", lambda n: repeat(n // 5, b"A: b\r\n", chunked + b"0\r\n"), " 4(00|13|31) ")]


def test_http():
    api = lambda line, *body: post(line.replace(" ", " /api/v1"), *body)
    put = lambda length: start("PUT /api/v1/kv/k", length, "")
    operations = lambda path, name, n: api(f"POST {path}", 1, b'{"%s":[%s]}' % (
        name, members(n, b'{"op":"get","key":"%x"}')))
    with Cluster() as cluster:
        check("HTTP API", [
            *http_rows("/api/v1/txn", 2 * MIB),
            Row("key", 4 * KIB, "bytes", lambda n: api("PUT /kv/" + "k" * n, 1), "4096| 431 "),
            Row("value in JSON", 516 * MIB, "bytes", lambda n: api("PUT /kv/k", n, b"a", b'{"value":"'), " 413 "),
            Row("value", 64 * MIB, "bytes", lambda n: repeat(n, head=put(f"Content-Length: {n}")), " 413 "),
            Row("chunked value", 64 * MIB, "bytes", lambda n: repeat(
                n // MIB + 1, b"100000\r\n%s\r\n" % bytes(MIB), put("Transfer-Encoding: chunked")), " 413 "),
            Row("batch", 4 * MIB, "bytes", lambda n: api("POST /batch", n), " 413 "),
            Row("administrative body", 64 * KIB, "bytes", lambda n: api("POST /admin/compact", n), " 413 "),
            *(Row(f"{line}, depth", 64, "levels", lambda n, line=line, name=name: api(
                line, 1, deep(n, b'{"%s":' % name, b"}")), " 400 ", [65, 30_000]) for line, name in (
                    ("POST /txn", b"then"), ("POST /batch", b"operations"), ("PUT /kv/k", b"value"),
                    ("POST /admin/compact", b"revision"), ("POST /auth/login", b"user"))),
            Row("txn, operations", 128, "operations", lambda n: operations("/txn", b"then", n), "128"),
            Row("batch, operations", 1000, "operations", lambda n: operations("/batch", b"operations", n), "1000"),
            within("batch, keys", 400_000, "keys", lambda n: api("POST /batch", 1, b"{%s}" % members(n)))],
            lambda _, pieces: ask(cluster[0], lambda: exchange(cluster[0].http_port, pieces)))


def test_grpc_and_peers():
    def call(method, message, **options):
        try:
            node.channel.unary_unary("/etcdserverpb.KV/" + method)(message, timeout=TIMEOUT, **options)
        except grpc.RpcError as error:
            return f"{error.code().name} {error.details()}"
        return "OK"

    def nested(depth, message=b""):
        for tag in b"\x22\x12" * depth:  # RequestOp.request_txn and TxnRequest.success
            size = len(message)
            message = bytes([tag, size & 127 | 128, size >> 7 & 127 | 128, size >> 14]) + message
        return message

    with Cluster() as cluster:
        node = cluster[0]
        u32, exhausted = struct.Struct(">I").pack, "RESOURCE_EXHAUSTED"
        hello = b"\x80\1\0\1" + u32(5) + b"hello" + u32(1)  # Thrift's header of a call; structs follow
        gateway = lambda *request: lambda: exchange(node.grpc_port, *request)
        peer = lambda *request: lambda: exchange(int(node.raft_address.split(":")[1]), *request)
        txn = lambda *body: gateway(post("POST /v3/kv/txn", *body))
        check("kvstore-server", [
            Row("gRPC, message", 2 * MIB, "bytes", lambda n: lambda: call("Put", bytes(n)), exhausted),
            Row("gRPC, gzip", 2 * MIB, "bytes",
                lambda n: lambda: call("Put", bytes(n), compression=grpc.Compression.Gzip), exhausted),
            Row("gRPC, fields", 100_000, "fields", lambda n: lambda: call("Txn", b"\x12\0" * n), exhausted,
                [100_001, MIB]),
            Row("gRPC, depth", 128, "levels", lambda n: lambda: call("Txn", nested(n)), "too many|too deeply"),
            Row("gRPC, header", 32 * KIB, "bytes",
                lambda n: lambda: call("Range", b"\n\1k", metadata=[("a", "a" * n)]), exhausted + "|UNAVAILABLE"),
            *(row._replace(parser=f"gateway, {row.parser}", make=lambda n, row=row: gateway(row.make(n)))
              for row in http_rows("/v3/kv/put", 2_796_204)),
            Row("gateway, depth", 388, "levels", lambda n: txn(1, deep(n, b'{"success":', b"}")), "nested|deep"),
            Row("gateway, elements", 16384, "elements", lambda n: txn(n, b"0,", b'{"a":[', b"0]}"), "too large| 429 "),
            Row("gateway, stream", 2_796_204, "bytes", lambda n: gateway(post("POST /v3/watch", n, b"a", b'{"a":"')),
                " 413 | 429 "),
            Row("peer, first frame", 16 * KIB, "bytes", lambda n: peer(repeat(n, b"\0", u32(n))), "closed"),
            Row("peer, depth", 64, "levels", lambda n: peer([u32(3 * n + 17), hello, b"\x0c\0\x09" * n]),
                "closed", [65, 5000])], lambda _, request: ask(node, request))
