"""Goal: a mistake in a flag, a variable or a file turns no protection off and misplaces no data, and
its message names the cause.

Method: runs the programs in a temporary folder, with a home directory of their own.
"""
import base64
import contextlib
import json
import subprocess
import tempfile
from pathlib import Path

from accounts import FAST_HASH, ok
from client_test import CLEAN, client_of
from harness import BUILD, TIMEOUT, Cluster, equal
from harness.pki import write


class Shell:
    def __init__(self, folder):
        self.dir, self.home = folder, folder / "home"
        self.home.mkdir()

    def run(self, program, arguments, code, text, variables, stdin=None):
        """Expects `text` in stderr, or nothing if it is empty.  Returns stdout."""
        environment = {f"KVSTORE_{name}": value for name, value in variables.items()}
        done = subprocess.run([BUILD / "bin" / program, *arguments], cwd=self.dir, text=True,
                              env=CLEAN | environment | {"HOME": str(self.home)},
                              input=stdin, capture_output=True, timeout=TIMEOUT)
        assert done.returncode == code and (text in done.stderr if text else not done.stderr), done
        return done.stdout

    def client(self, *arguments, code=0, text="", stdin=None, **variables):
        return self.run("kvstore-client", arguments, code, text, variables, stdin)

    def check(self, *flags, code=0, text="", **variables):
        self.run("kvstore-server", ["--node-id=n", "--check-config", *flags], code, text, variables)

    def config(self, *flags, **variables):
        flags = ["--node-id=n", "--print-config", *flags]
        return json.loads(self.run("kvstore-server", flags, 0, "", variables))

    def file(self, content):
        write(self.dir / "file", content if isinstance(content, bytes) else content.encode(), 0o600)
        return "file"


@contextlib.contextmanager
def shell():
    with tempfile.TemporaryDirectory() as folder:
        yield Shell(Path(folder))


def test_a_replaced_section():
    with shell() as sh:
        for section, key, value in [("auth", "required", True), ("tls", "dir", "certs"),
                                    ("encryption", "key", "env:K")]:
            file = sh.file(json.dumps({section: {key: value}}))
            sh.check("--config", file, f"--set={section}={{}}", code=2, text=f"drops {section}.{key};")
        sh.check("--set=auth.required=true", "--set=auth=\ufeff{}", code=2, text="drops auth.required;")
        file = sh.file(json.dumps({"tls": {"dir": "certs", "client_certificate": "required"}}))
        sh.check("--config", file, '--set=tls={"dir":"other"}', code=2, text="drops tls.client_certificate;")
        sh.check("--set=tls.dir=certs", '--set=tls={"cert_file":""}', code=2, text="drops tls.dir;")
        sh.check("--config", file, '--set=tls={"peers":"off","clients":"off"}')
        flags = "--set=auth.required=true", "--set=auth={}", "--set=auth.required=true"
        assert sh.config(*flags)["auth"]["required"]
        file = sh.file(json.dumps(sh.config("--set=history.keep_ms=2h")))
        sh.check("--config", file, "--set=tls={}", "--set=auth={}")  # only defaults are dropped
        sh.check("--config", file, "--set=history={}", text="drops history.keep_ms;")


def test_variables_of_the_server():
    with shell() as sh:
        sh.check(AUTH_REQUIRED="true", code=2, text="use KVSTORE_SET=auth.required=")
        sh.check(HOLD_FEATURE_LEVLE="true", code=2, text="did you mean KVSTORE_HOLD_FEATURE_LEVEL?")
        sh.check("--set=encryption.key=env:KVSTORE_KEY", KEY=base64.b64encode(bytes(32)), TOKEN="t",
                 BACKUP="b", PORT="tcp://10.0.0.1:1", SERVICE_HOST="10.0.0.1", SERVICE_PORT_HTTP="1",
                 PORT_1_TCP_ADDR="10.0.0.1", PEER_PORT="tcp://10.0.0.1:1")
        for separator in ", \n":
            sh.check(SET=f"audit.file=a{separator}auth.required=true", code=2, text="auth.required;")
        for swallowed in ',auth={"required":true}', ",tls = {}", ",auth.required = true", " --set=tls.dir=c":
            sh.check(SET="audit.file=a" + swallowed, code=2, text="swallows")
        sh.config("--set=encryption.key=command:/bin/getkey --set tls.ca_file=ca.crt")
        sh.check(SET="audit.file=a,history.keep_ms=1", text="swallows the setting of history.keep_ms")
        sh.check(SET='audit.file="a,auth.required=true";log_level=info,raft=debug,peers=warn')
        config = sh.config(SET="log_file=a ;\n auth.required=true;\r", BOOTSTRAP="true\r", DATA_DIR="d\r")
        equal([config["log_file"], config["auth"]["required"], config["bootstrap"], config["data_dir"]],
              ["a", True, True, "d"])
        (sh.dir / "d\r").mkdir()
        for variables in {"DATA_DIR": "d\r"}, {"SET": " data_dir=d\r"}:
            equal(sh.config(**variables)["data_dir"], "d\r")
            sh.check(**variables, text="carriage return")


def test_paths_and_variables_of_the_client():
    with shell() as sh, Cluster(settings=FAST_HASH) as (node,):
        server = {"SERVER": f"127.0.0.1:{node.http_port}\r"}
        sh.client("snapshot", "save", "~/s", **server, CERT_DIR="$UNUSED")
        sh.client("snapshot", "restore", "~/s", "--data-dir=~/d")
        sh.client("cert", "init", "n=127.0.0.1", CERT_DIR="~/c\r")
        equal(sorted(path.name for path in sh.home.iterdir()), ["c", "d", "s"])
        sh.client("cert", "init", "--dir=$HOME/c", "n=127.0.0.1", code=2, text="cannot expand")
        ok(node, "PUT", "/auth/users/ann", {"password": "example"})
        (sh.home / "pw").write_text(" \nexample\n")
        sh.client("auth", "login", **server, USER="ann\r", PASSWORD_FILE="~/pw\r")
        sh.client("auth", "login", **server, USER="ann", PASSWORD="example\r")
        ok(node, "PUT", "/auth/users/bob", {"password": "   "})
        sh.client("--password-file=-", "put", "k", "--file=-", **server, USER="bob", stdin="   \nvalue")
        equal(sh.client("get", "k", **server), "value\n")
        equal([path.name for path in sh.dir.iterdir()], ["home"])
        (sh.dir / "~").mkdir()
        (sh.home / "s").rename(sh.dir / "~/s")
        sh.client("snapshot", "status", "~/s", text="used as written")


def test_an_option_overrides_its_variable():
    with shell() as sh:
        sh.client("cert", "init", "--dir=flag", "n=127.0.0.1", CERT_DIR="variable")
        equal(sorted(path.name for path in sh.dir.iterdir()), ["flag", "home"])
        sh.client("backup", "list", "--from=flag", BACKUP="variable", text="flag has no", code=1)
        for flags, used in ([], "variable"), (["--key-file=missing"], "missing"):
            sh.client("snapshot", "status", sh.file("x"), *flags, BACKUP_KEY_FILE="variable", code=5,
                      text=f"{used} cannot be read")


def test_a_root_password_that_is_not_utf8():
    with shell() as sh:
        file = sh.file(b"ex\xe4mple\n")
        sh.check("--set=auth.required=true", f"--set=auth.root_password_file={file}", text="is not UTF-8")


def test_causes_in_the_configuration():
    with shell() as sh:
        for content, cause in [('{}\0{"auth":{}}', "column 3: the file is not valid JSON in UTF-8: a NUL byte"),
                               ('{"history":{"keep_ms":24h}}', "column 25: the file is not valid JSON"),
                               ('{"auth":null}', "got null\n")]:
            sh.check("--config", sh.file(content), code=2, text=cause)
        for flag, cause in [("--set=history.keep_ms=24H", "the units are"),
                            ("--set=history.bytes_max=0.0001kB", "invalid size"),
                            ("--set=history.bytes_max=512M", "M is ambiguous: write MB or MiB"),
                            ("--peers=a:1 b:2", "with commas"), ("--peers=a:1;b:2", "with commas"),
                            ("--peers=tcp://a:1", "remove tcp://")]:
            sh.check(flag, code=2, text=cause)
        equal(sh.config("--set=history.keep_ms=0.5ms")["history"]["keep_ms"], 1)  # 0 would mean "off"
        key = base64.b64encode(bytes(32)).decode()
        for content, cause in [(f"# key\n{key}", "remove the comment"), (key[:-1], "final ="),
                               (f"{key}\n{key}", "several lines")]:
            sh.check("--set=encryption.key=file:" + sh.file(content), code=2, text=cause)


def test_causes_in_requests():
    with shell() as sh, Cluster() as (node,):
        address = f"127.0.0.1:{node.http_port}"
        client = client_of(node, "http")
        sh.client("get", "k", SERVER=f"http://{address} http://{address}", code=2, text="with commas")
        sh.client("key", "create", "--ttl", "", SERVER=address, code=2, text="such as 30s")
        client.fails("lease grant 1y", 2, "the units are")
        client.fails("namespace put a/ --bytes-max 1G", 2, "write GB or GiB")
        client.fails(f"member add n9 http://{address}", 5, "remove http://")
        for path, body, cause in [("txn", b'{"then":[]}\0{', "(at byte 12): text after its end"),
                                  ("txn", b'{"then":[],}', "(at byte 12): syntax error"),
                                  ("batch", "{}".encode("utf-16"), "not valid JSON"),
                                  ("leases", b'{"ttl":5}\0', "a NUL byte"),
                                  ("leases", b'{"ttl":"1H"}', "the units are")]:
            status, text = node.http("POST", "/api/v1/" + path, body, {"Content-Type": "application/json"})
            assert status == 400 and cause in text.decode(), (body, text)
        for content, cause in [('\n{"key":"a","text":1}', "line 2, column 20: field 'text' has the wrong"),
                               ('{"key":"a","ttl":1}', "field 'ttl' is unknown;"),
                               ('{"end":true}', "kvstore-client export")]:
            sh.client("import", sh.file(content), SERVER=address, code=5, text=cause)
        dump = sh.file('{"header":{"revision":40},"kvs":[{"key":"YQ==","value":"MQ=="}]}')
        sh.client("import", dump, SERVER=address, text="discarded the history")
