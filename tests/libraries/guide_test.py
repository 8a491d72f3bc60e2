"""Goal: the patterns of docs/develop/applications.md and the snippets of the READMEs work.

Method: runs each one, changes a setting or revokes its lease, and reads what it prints.
"""
import json

from examples import FRAMES, code_in
from harness import TIMEOUT, Cluster, Program, equal
from languages import build, environment


def check(language):
    settings, lock, election, registration = code_in("docs/develop/applications.md", language)
    with Cluster() as cluster:
        node = cluster[0]

        def start(name, code):
            command = build(language, FRAMES[language] % code, cluster.dir / name)
            return Program(command, cwd=cluster.dir, env=environment(SERVER=f"127.0.0.1:{node.http_port}"))

        def revoke(prefix):
            items = json.loads(node.http("GET", f"/api/v1/kv?prefix={prefix}")[1])["items"]
            oldest = min(items, key=lambda item: item["create_revision"])
            equal(node.http("DELETE", f"/api/v1/leases/{oldest['lease']}")[0], 200)

        with start("settings", settings) as program:
            equal(program.receive(), "color: grey")
            node.restart()
            node.http("PUT", "/api/v1/kv/config/color", "blue")
            equal(program.receive(), "color: blue")
        with start("lock", lock) as program:
            equal((program.receive(), program.process.wait(TIMEOUT)), ("written with token 3", 0))
        with start("election", election) as program:
            equal(program.receive(), "leading")
            revoke("elections/")
            equal([program.receive(), program.receive()], ["no longer leading", "leading"])
        with start("registration", registration) as program:
            for _ in range(2):
                equal(program.receive(), "registered")
                revoke("services/")
        with start("readme", "".join(code_in(f"bindings/{language}/README.md", language)[1:-1])) as program:
            equal(program.process.wait(TIMEOUT), 0)


def test_python():
    check("python")


def test_go():
    check("go")


def test_typescript():
    check("typescript")
