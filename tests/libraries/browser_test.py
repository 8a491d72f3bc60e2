"""Goal: the TypeScript library works in a page of another origin.  Method: Chromium."""
import sys

from faulty_proxy import Proxies
from harness import TIMEOUT, Cluster, Program, equal, free_port
from languages import typescript_package

from ui.browser import chromium

SCRIPT = """
const [servers, done] = arguments;
import("/web.js").then(async ({ Client, op }) => {
  const kv = new Client({ servers });
  const view = await kv.view("a/"), lock = await kv.lock("job");
  await kv.upload("a/large", new Blob([new Uint8Array(2e6)], { type: "application/json" }));
  await kv.txn({ if: [lock.guard], then: [op.put("a/ü", { json: ["ß"] })] });
  for await (const items of view.updates()) if (items.size === 2) break;
  await lock.release();
  return [view.get("a/large").value.length, view.get("a/ü").json(), view.get("a/ü").version, await kv.count("job/")];
}).then(done, (error) => done(String(error)));
"""


def test_chromium():
    cluster, port = Cluster(), free_port()
    origin, node = f"http://127.0.0.1:{port}", cluster[0]
    node.options = {"allowed_origins": [origin]}
    node.settings["apis"] = [{"plugin": "api-grpc", "listen": node.address},
                             {"plugin": "api-http", "listen": f"127.0.0.1:{node.http_port}", "options": node.options}]
    serve = [sys.executable, "-um", "http.server", "--bind=127.0.0.1", port]
    with (cluster, Proxies([node]) as proxies, chromium() as browser,
          Program(serve, cwd=typescript_package() / "bindings/typescript/dist") as files):
        files.receive()
        proxies.faults += [("/txn", "drop", 0)] * 3
        browser.driver.get(origin)
        browser.driver.set_script_timeout(2 * TIMEOUT)
        equal(browser.driver.execute_async_script(SCRIPT, proxies.urls), [2_000_000, ["ß"], 1, 0])
