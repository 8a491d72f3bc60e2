"""Goal: the libraries use the folders of `kvstore-client cert` and service keys as the client does.

Method: a node with TLS and users.  Its certificate is revoked while a client runs.
"""
import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from unittest import mock

from harness import CLIENT, equal, wait_for
from languages import Driver, build, run

from cluster.security.accounts import ok, secured

SHARED_AGENT = """
import assert from "node:assert";
import { Agent } from "node:https";
import { Client } from "kvstore-client";
const agent = new Agent({ keepAlive: true });
await new Client({ tls: "root", agent }).get("secret");
await assert.rejects(new Client({ tls: "app", agent }).get("secret"), { code: "permission_denied" });
"""


def check(language):
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name) / "certs"
        cert = lambda *words: subprocess.run([CLIENT, "cert", *words, "--dir", folder],
                                             check=True, capture_output=True)
        for command in ("init node1=127.0.0.1", "user app gone", "revoke gone", "rotate-ca begin", "renew"):
            cert(*command.split())
        shutil.copytree(folder / "node1", own := folder.with_name("node"))
        with secured(settings={"tls.dir": str(own)}, tls=folder / "root") as (node,):
            server = f"127.0.0.1:{node.http_port}"
            (key := folder / "key").write_text(f"\ufeff\r\n {ok(node, 'POST', '/auth/keys', {})['key']} \r\n")
            with Driver(language, SERVER=server, TLS=folder / "app", TOKEN_FILE=key) as driver:
                driver.call("put", key="app/a", value="1")
            with (mock.patch.dict(os.environ, HOME=name),
                  Driver(language, SERVER=server, TLS="~/certs/app\r", TOKEN_FILE="~/certs/key\r") as driver):
                equal(driver.call("get", key="app/a"), "1")
            if language == "typescript":
                run(folder, *build("javascript", SHARED_AGENT, folder / "program"), KVSTORE_SERVER=server)
            with Driver(language, 1, SERVER=f"https://{server}") as driver:
                assert "certificate" in failure(driver)
            with Driver(language, 6, SERVER=server, TLS=folder / "app") as driver:
                driver.call("put", key="app/a", value="2")
                equal(driver.call("history", key="app/a"), ["3 app/a=2 app", "2 app/a=1 root"])
                cert("revoke", "node1")
                wait_for("the revocation", lambda: node.restart() or "revoked" in failure(driver))


def failure(driver):
    driver.start("get", key="app/a")
    return driver.finish().get("message", "")


def test_python():
    check("python")


def test_go():
    check("go")


def test_typescript():
    check("typescript")
