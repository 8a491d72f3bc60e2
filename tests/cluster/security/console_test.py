"""Goal: anyone gets the console's files and no others.

Method: compares the served files with the source tree, and attacks `ui_dir` with hostile paths.
"""
import contextlib
import gzip
import os
import subprocess
import tempfile
from pathlib import Path

from guarded import guarded
from harness import MIB, ROOT, TIMEOUT, Cluster, equal
from harness.pki import Pki

UI = ROOT / "plugins/api-http/ui"
MEDIA_TYPES = {".html": "text/html", ".js": "text/javascript", ".css": "text/css",
               ".svg": "image/svg+xml"}


def fetch(node, path, headers=None, method="GET"):
    """Returns the response, with its `body`.  Sends no credential."""
    with contextlib.closing(node.connect(node.http_port)) as connection:
        connection.request(method, path, headers=headers or {})
        response = connection.getresponse()
        response.body = response.read()
        return response


def check_file(node, file):
    path = f"/ui/{file.relative_to(UI)}"
    plain, packed = fetch(node, path), fetch(node, path, {"Accept-Encoding": "br, GZIP;q=0.5"})
    equal((path, plain.status, plain.body), (path, 200, file.read_bytes()))
    equal(plain.headers.get_content_type(), MEDIA_TYPES.get(file.suffix, "text/plain"))
    if len(plain.body) > 1000:
        equal(packed.headers["Content-Encoding"], "gzip")
        equal(gzip.decompress(packed.body), plain.body)
    cached = fetch(node, path, {"If-None-Match": '"other", ' + packed.headers["ETag"]})
    equal((cached.status, cached.body), (304, b""))
    for response in (plain, packed, cached):
        equal(response.headers["Cache-Control"], "no-cache")
        equal(response.headers["Vary"], "Accept-Encoding")
        equal(response.headers["X-Content-Type-Options"], "nosniff")
        assert response.headers["Content-Security-Policy"].startswith("default-src 'self';")


def test_files():
    with guarded(pki=Pki()) as secured:
        node = secured.root
        url = f"https://127.0.0.1:{node.http_port}"
        assert f"the web console is at {url}/ui/" in node.log()
        for file in UI.rglob("*"):
            if file.is_file() and file.name != "README.md" and not file.name.startswith("."):
                check_file(node, file)
        page = (UI / "index.html").read_bytes()
        for headers in ({"Accept-Encoding": "gzip;q=0.0"}, {"If-None-Match": '"1"'}, {"Origin": url}):
            equal(fetch(node, "/ui/?from=mail", headers).body, page)
        equal(fetch(node, "/ui/", method="HEAD").headers["Content-Length"], str(len(page)))
        for name in ("README.md", "vendor", "../CMakeLists.txt"):
            equal((name, fetch(node, "/ui/" + name).status), (name, 404))
        equal(fetch(node, "/").status, 404)
        for redirect in (fetch(node, "/ui"), fetch(node, "/", {"Accept": "text/html,*/*;q=0.8"})):
            equal((redirect.status, redirect.headers["Location"]), (302, "ui/"))
        equal(fetch(node, "/ui/", {"Origin": "https://evil.example"}).status, 403)
        equal(fetch(node, "/ui/", {"Host": "evil.example"}).status, 421)


def test_turned_off():
    with Cluster(settings={"apis.0.options.ui": False}) as cluster:
        for path in ("/", "/ui", "/ui/"):
            equal(fetch(cluster[0], path, {"Accept": "text/html"}).status, 404)
        assert "web console" not in cluster[0].log()


def test_directory():
    with tempfile.TemporaryDirectory() as name:
        ui, secret = Path(name) / "ui", Path(name) / "ui-secret"
        (ui / "pages").mkdir(parents=True)
        for file in (ui / "index.html", ui / "pages/a.js", ui / "pages/.hidden", secret):
            file.write_text("first")
        (ui / "link").symlink_to(secret)
        os.mkfifo(ui / "pipe")
        with Cluster(settings={"apis.0.options.ui_dir": str(ui)}) as cluster:
            node = cluster[0]
            tag = fetch(node, "/ui/pages/a.js").headers["ETag"]
            equal(fetch(node, "/ui/pages/a.js", {"If-None-Match": tag}).status, 304)
            (ui / "pages/a.js").write_text("other")
            equal(fetch(node, "/ui/pages/a.js", {"If-None-Match": tag}).body, b"other")
            for path in ("../ui-secret", "pages/../../ui-secret", "%2e%2e/ui-secret", "..%2fui-secret",
                         secret, "link", "pages/.hidden", "pages", "pipe", "index.html%00"):
                equal((path, fetch(node, f"/ui/{path}").status), (path, 404))
            for size, status in ((4 * MIB, 200), (4 * MIB + 1, 500)):
                os.truncate(ui / "index.html", size)
                equal(fetch(node, "/ui/").status, status)

            node.stop()
            (ui / "index.html").unlink()
            refused = subprocess.run(list(map(str, node.command())), capture_output=True, text=True,
                                     timeout=TIMEOUT)
            assert refused.returncode != 0 and "has no file index.html" in refused.stderr, refused
