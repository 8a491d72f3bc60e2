"""Goal: the libraries survive what programs do in their runtime.  Method: small programs that must succeed."""
import subprocess

from examples import FRAMES
from harness import TIMEOUT, Cluster, equal
from languages import build, environment


def check(language, code, printed=""):
    with Cluster() as cluster:
        frame = "%s" if code.startswith("package") else FRAMES[language.replace("java", "type")]
        command = build(language, frame % code, cluster.dir / "program")
        done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT,
                              env=environment(SERVER=f"localhost:{cluster[0].http_port}"))
        equal((done.returncode, done.stdout, done.stderr), (0, printed, ""))


def test_python_collects_a_view_on_its_own_thread():
    check("python", """
import gc
class Collecting(bytes):
    def __bytes__(self):
        gc.collect()
        return b""
gc.disable()
cycle = [kv.view("a/")]
cycle += [cycle[0].__enter__(), cycle]
del cycle
kv.put("a", Collecting())
""")


def test_python_forks():
    check("python", """
import os, sys, warnings
warnings.filterwarnings("ignore", "This process .* is multi-threaded")  # a thread renews the lock
with kv.lock("job") as lock:
    if os.fork() == 0:
        sys.exit(lock.held or kv.put("a", "child").text != "child")
    assert os.wait()[1] == 0 and kv.leader("job").key == lock.key
""")


def test_python_works_until_the_exit():
    check("python", """
import atexit, io, threading
atexit.register(lambda: print(kv.get("a").text))
threading.Thread(target=lambda: threading.main_thread().join() or kv.upload("a", io.BytesIO(b"late"))).start()
""", "late\n")


def test_python_leaves_the_queue_of_a_lock():
    check("python", """
import contextlib, signal
def interrupt(*_):
    first.close()
    time.sleep(0.5)  # the waiter wins meanwhile
    raise KeyboardInterrupt
(first := contextlib.ExitStack()).enter_context(kv.lock("job", timeout=0))
for timeout in (0, 1):
    with contextlib.suppress(TimeoutError), kv.lock("job", timeout=timeout):
        assert False
signal.signal(signal.SIGALRM, interrupt)
signal.alarm(1)
try:
    with kv.lock("job"):
        assert False
except KeyboardInterrupt:
    assert None in kv.observe("job")
""")


def test_python_close_ends_a_watch():
    check("python", """
import threading
kv = kvstore.Client(timeout=1000)
try:
    for change in kv.watch("a", from_revision=kv.put("a", "").mod_revision):
        threading.Timer(0.2, kv.close).start()
except kvstore.KvstoreError as error:
    print(error.code)
""", "closed\n")


def test_python_close_leaves_the_queue():
    check("python", """
import contextlib, threading
other = kvstore.Client()
with kv.lock("job") as lock:
    changes = kv.watch(kvstore.Prefix("job/"), from_revision=lock.fencing_token + 1)
    threading.Thread(target=lambda: next(changes) and other.close()).start()
    with contextlib.suppress(kvstore.KvstoreError), other.lock("job", ttl=1000):
        assert False
    assert next(changes).item is None
""")


def test_python_closes_one_watch():
    check("python", """
import threading
kv = kvstore.Client(timeout=1000)
closed, other = kv.open_watch("a"), kv.open_watch("a")
kv.put("a", "1")
for change in closed:
    threading.Timer(0.2, closed.close).start()
assert next(other) == change
""")


def test_python_limits_one_call():
    check("python", """
import pytest, socket
with socket.create_server(("127.0.0.1", 0)) as silent, pytest.raises(kvstore.UnavailableError, match="within 0.2 s"):
    kvstore.Client("%s:%d" % silent.getsockname(), timeout=1000).put("a", "", timeout=0.2)
""")


def test_python_limits_an_update():
    check("python", """
import pytest
with pytest.raises(kvstore.UnavailableError, match="within 0.5 s"):
    kv.update("a", lambda _: kv.put("a", "a conflict").value, timeout=0.5)
""")


def test_python_passes_on_the_timeout_of_a_program():
    check("python", """
import pytest, sys
def interrupt(frame, *_):
    if frame.f_code.co_name == "_grant":
        raise TimeoutError("mine")
with pytest.raises(TimeoutError, match="mine"):
    sys.settrace(interrupt)
    kv.try_lock("job")
""")


def test_python_lets_a_subclass_define_acquire():
    check("python", """
import asyncio
class Own(kvstore.AsyncClient):
    async def acquire(self):
        async with self.lock("job") as lock:
            print(lock.held)
        await self.close()
asyncio.run(Own().acquire())
""", "True\n")


def test_python_keeps_plain_objects():
    check("python", """
import dataclasses, pickle
kv = pickle.loads(pickle.dumps(kv))
item, _ = kv.put("a", ""), kv.put("b", "")
assert dataclasses.asdict(kv.get("a")) == dataclasses.asdict(pickle.loads(pickle.dumps(item)))
""")


def test_python_passes_on_an_interrupt_in_the_parser():
    check("python", """
import pytest, sys
def interrupt(frame, *_):
    if frame.f_code.co_name == "_result" or frame.f_back.f_code.co_name == "_parse_part":
        raise KeyboardInterrupt
try:
    raise KeyError
except KeyError:
    with pytest.raises(KeyboardInterrupt):
        sys.settrace(interrupt)
        kv.get("a")
""")


def test_python_helps_a_beginner():
    check("python", """
import pydoc, pytest
assert "localhost" not in pydoc.render_doc(kvstore.Client), "the help shows the environment"
with pytest.warns(RuntimeWarning, match="with client.lock"):
    kv.lock("job")
with kv.view("a/") as view, pytest.raises(ValueError, match="whole key"):
    view.get("b")
""")


def test_node_abandons_a_download():
    check("javascript", """
for (const size of [10, 20_000, 3e6]) {
  await kv.put("a", new Uint8Array(size));
  for await (const piece of kv.download("a")) break;
}
""")


def test_node_destroys_a_stream_that_waits():
    check("javascript", """
import { Readable } from "node:stream";
await kv.put("a", "");
for (const items of [kv.watch("a", { fromRevision: 2 }), kv.observe("job")]) {
  const stream = Readable.from(items).on("data", () => setTimeout(() => stream.destroy(), 200));
}
""")


def test_node_uploads_what_it_downloads():
    check("javascript", """
await kv.put("a", "x");
await Promise.all(Array.from({ length: 300 }, (_, i) => kv.upload(`b${i}`, { size: 1, stream: () => kv.download("a") })));
""")


def test_node_reads_a_slow_source_once():
    check("javascript", """
import { setTimeout } from "node:timers/promises";
const incoming = (async function* () {
  for (let i = 0; i < 5; i++) yield await setTimeout(400, new Uint8Array(1));
})();
await kv.upload("a", { size: 5, stream: () => incoming });
""")


def test_node_awaits_the_close():
    check("javascript", """
import assert from "node:assert";
const other = new Client(), lock = await kv.lock("job");
const ended = assert.rejects(other.lock("job"));
while (await kv.count("job/") < 2);
assert(other.close() instanceof Promise);
await Promise.all([ended, lock.release()]);
""")


def test_node_refuses_unknown_options():
    check("javascript", """
import assert from "node:assert";
assert.throws(() => op.put("a", "", { ifAbsent: true }), /ifAbsent/);
await assert.rejects(kv.put("a", "", { ttl: 5 }), /ttlMs/);
""")


def test_go_dials_as_net_http_does():
    check("go", """package main
import ("context"; "fmt"; "net"; "net/http"; "net/http/httptrace"; "os"; "strings"; "kvstore.internal/kvstore")
type named struct{ next http.RoundTripper }
func (t named) RoundTrip(r *http.Request) (*http.Response, error) { r.Host = "localhost"; return t.next.RoundTrip(r) }
func main() {
    server := os.Getenv("KVSTORE_SERVER")
    ctx := httptrace.WithClientTrace(context.Background(), &httptrace.ClientTrace{
        GotConn: func(info httptrace.GotConnInfo) { fmt.Print(info.Reused, " ") },
        GotFirstResponseByte: func() { fmt.Print("byte ") }})
    kv, _ := kvstore.New(kvstore.Config{Servers: []string{strings.TrimPrefix(server, "localhost")},
        WrapTransport: func(next http.RoundTripper) http.RoundTripper { return named{next} }})
    fmt.Println(kv.Count(ctx, ""))
    kv, _ = kvstore.New(kvstore.Config{Servers: []string{"stuck:1", server}, Dial: func(_ context.Context, network, address string) (net.Conn, error) {
        if address == "stuck:1" { select {} }
        return net.Dial(network, address)
    }})
    fmt.Println(kv.Count(context.Background(), ""))
}""", "false byte 0 <nil>\n0 <nil>\n")
