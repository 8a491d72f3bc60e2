"""Goal: the libraries work inside common servers, schedulers and module systems.  Method: the real ones."""
import json
import subprocess
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from harness import TIMEOUT, Cluster, Program, equal, free_port, wait_for
from languages import BINDINGS, build, environment, needs, run, tools, tsc

PACKAGES = ["gevent==26.9.0", "gunicorn[gevent]==27.0.1", "uvicorn==0.59.0", "anyio==4.17.0"]
JEST = "jest@30.5.2"

APPLICATION = """
import asyncio, kvstore
kv, tasks_kv = kvstore.Client(), kvstore.AsyncClient()
kv.get("n")  # with --preload, before the fork

def wsgi(_, start):
    with kv.lock("job"), kv.view("n") as view:
        item = kv.put("n", str(view.get("n").json() + 1))
        next(items for items in view.updates() if items["n"] == item)
    assert asyncio._get_running_loop() is None  # or Django refuses to use its database
    start("200 OK", [])
    return [item.value]

async def asgi(scope, receive, send):
    async with tasks_kv.lock("job"):
        item = await tasks_kv.put("n", str(kv.get("n").json() + 1))
    await send({"type": "http.response.start", "status": 200})
    await send({"type": "http.response.body", "body": item.value})
"""


def python(cluster):
    """Returns the interpreter, and the arguments that start it as a client of the cluster."""
    needs("python")
    variables = environment(SERVER=f"localhost:{cluster[0].http_port}") | {"PYTHONPATH": f"{BINDINGS}/python"}
    folder = tools.virtual_environment("frameworks", [tools.HTTPTOOLS, *PACKAGES])
    return folder / "bin/python", {"cwd": cluster.dir, "env": variables}


def check_server(command):
    with Cluster() as cluster:
        port, (interpreter, arguments) = free_port(), python(cluster)
        (cluster.dir / "app.py").write_text(APPLICATION)
        cluster[0].http("PUT", "/api/v1/kv/n", "0")
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        fetch = lambda *_: json.load(opener.open(f"http://127.0.0.1:{port}", timeout=2 * TIMEOUT))
        with (Program([interpreter, "-m", *command.format(port).split(), "--log-level=warning"], **arguments) as server,
              ThreadPoolExecutor(8) as pool):
            equal(wait_for("the server", fetch), 1)
            equal(sorted(pool.map(fetch, range(40))), list(range(2, 42)))
            server.process.terminate()
            server.process.wait(2 * TIMEOUT)


def check_program(code):
    with Cluster() as cluster:
        interpreter, arguments = python(cluster)
        done = subprocess.run([interpreter, "-c", code], capture_output=True, text=True, timeout=2 * TIMEOUT, **arguments)
        equal((done.returncode, done.stderr), (0, ""))


def test_gunicorn_with_gevent():
    for flag in "", "--preload":
        check_server("gunicorn app:wsgi --bind=127.0.0.1:{} --workers=2 --worker-class=gevent " + flag)


def test_gunicorn_with_forked_workers():
    check_server("gunicorn app:wsgi --bind=127.0.0.1:{} --workers=2 --threads=4 --preload")


def test_uvicorn():
    check_server("uvicorn app:asgi --port={} --lifespan=off")


def test_a_fork_under_gevent_takes_no_events():
    check_program("""
from gevent import monkey; monkey.patch_all()
import os, sys, time, kvstore
kv = kvstore.Client()
with kv.view("a/") as view, kv.lock("job") as lock:
    kv.put("a/first", "")
    next(filter(None, view.updates()))
    if (child := os.fork()) == 0:
        for number in range(100):
            kv.put(f"a/{number}", "")
        sys.exit()
    monkey.get_original("time", "sleep")(1)  # only the child could read now
    assert os.waitpid(child, 0)[1] == 0
    kv.put("a/last", "")
    assert len(next(items for items in view.updates() if "a/last" in items)) == 102
    assert kv.leader("job").key == lock.key
""")


def test_a_cancellation_by_anyio_releases_a_lock():
    check_program("""
import anyio, kvstore
async def main():
    async with kvstore.AsyncClient() as kv:
        with anyio.CancelScope() as scope:
            async with kv.lock("job", ttl=1000):
                scope.cancel()
                await anyio.sleep_forever()
        async with kv.lock("job", timeout=20):
            assert scope.cancelled_caught
anyio.run(main)
""")


def test_commonjs_and_jest():
    needs("javascript")
    jest = tools.installed("jest", JEST, lambda folder: run(
        folder, "npm", "install", "--prefix=.", "--ignore-scripts", "--no-audit", "--no-fund", JEST))
    with Cluster() as cluster:
        build("javascript", "", folder := cluster.dir / "project")
        (folder / "package.json").write_text("{}")
        (folder / "work.ts").write_text("""
import { Client } from "kvstore-client";
import { startNode } from "kvstore-client/testing";
export async function work() {
  const node = await startNode();
  try {
    await using kv = new Client({ servers: node.url });
    {
      await using lock = await kv.lock("job");
      using view = await kv.view("a");
      await Promise.all(["1", Buffer.from("2"), new Uint8Array([51])].map((value, i) => kv.put(`a${i}`, value)));
    }
    return (await kv.snapshot({ prefix: "" })).items.map((item) => item.text).join();
  } finally {
    await node.stop();
  }
}""")
        (folder / "work.test.js").write_text('test("works", () => expect(require("./work").work()).resolves.toBe("1,2,3"), 1e5);')
        tsc(folder, "--strict", "--skipLibCheck", "--module", "commonjs", "--target", "es2022", "--types", "node", "work.ts")
        equal(run(folder, "node", "-e", 'require("./work").work().then(console.log)'), "1,2,3\n")
        run(folder, jest / "node_modules/.bin/jest", f"--cacheDirectory={cluster.dir}/cache")
