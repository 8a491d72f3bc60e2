"""Goal: no secret is in a node's logs, errors, metrics, files, environment or core dumps.

Method: uses each kind of secret, correctly and incorrectly, with all logging on.  Then searches all
output for each secret in several encodings.  Controls show that the search can find them.
"""
import base64
import json
import os
import resource
import signal
from pathlib import Path

import grpc

from at_rest import SECRET_OPTION, Key, files, run
from harness import SANITIZED, Cluster, basic, equal, spawn
from harness.pki import Pki, write


def new_secret():
    return "s" + os.urandom(12).hex()


def encodings(secret):
    """Returns the secret as it is, in hex, and in base64 at each of the three alignments."""
    secret = secret.encode() if isinstance(secret, str) else secret
    return [secret, secret.hex().encode(),
            *(base64.b64encode(secret[skip:])[:-4] for skip in range(3))]


def leaks(secrets, outputs):
    return sorted((name, str(place)) for name, secret in secrets.items()
                  for place, content in outputs.items()
                  if any(form in content for form in encodings(secret)))


def use_credentials(node, secrets):
    """Adds passwords and tokens to `secrets`.  Returns all responses that may not contain one."""
    responses = []

    def call(client, method, path, body=None, status=200):
        code, answer = client.http(method, "/api/v1" + path, body,
                                   {"Content-Type": "application/json"})
        assert code == status or (status, code) == (200, 201), (path, code, answer)
        responses.append(answer)
        return answer

    password, wrong = secrets["password"], secrets["wrong password"] = new_secret(), new_secret()
    root = node.using(tls=node.anonymous, authorization=basic("root", secrets["root password"]))
    nobody = node.using(tls=node.anonymous)
    call(root, "PUT", "/auth/users/app", {"password": password})
    token = json.loads(call(nobody, "POST", "/auth/login", {"user": "app", "password": password}))
    key = json.loads(call(root, "POST", "/auth/keys", {"user": "app"}))
    del responses[-2:]
    # Without the ends, so that the search also finds the changed copies below.
    secrets["token"], secrets["service key"] = token["token"][5:-4], key["key"][5:-4]
    call(root, "PUT", "/kv/a", {"text": secrets["value"]})
    responses.pop()
    call(nobody, "POST", "/auth/login", {"user": "app", "password": wrong}, 401)
    for body in ({"user": "app", "password": [password]}, f'{{"password": "{password}\\x"}}'):
        call(nobody, "POST", "/auth/login", body, 400)
    for body in ({"password_hash": password}, {"password": password, "unknown": 1},
                 {"password": password * 100}):
        call(root, "PUT", "/auth/users/other", body, 400)
    for authorization, status in (
            (basic("app", password), 403), (basic("app", wrong), 401), ("Basic " + password, 401),
            ("Digest " + password, 401), ("Bearer " + token["token"], 403), (key["key"], 403),
            ("Bearer " + token["token"][:-4], 401), ("Bearer " + key["key"][:-4] + "AAAA", 401)):
        client = node.using(tls=node.anonymous, authorization=authorization)
        call(client, "GET", "/kv/a", status=status)
        try:
            raise AssertionError(client.kv.Range(key=b"a"))
        except grpc.RpcError as error:
            responses.append(error.details().encode())
    nobody.auth.Authenticate(name="app", password=password)
    for path in ("/auth", "/auth/users", "/auth/users/app", "/auth/keys", "/cluster/status"):
        call(root, "GET", path)
    responses += [root.http("GET", path)[1] for path in ("/metrics", "/health", "/api/v1/stats")]
    return b"\n".join(responses)


def launch(node, environment, **arguments):
    """Like node.restart(), with more environment variables and arguments of Popen."""
    with open(node.log_file, "a") as log:
        node.process = spawn(node.command(), stdout=log, stderr=log, env=os.environ | environment,
                             **arguments)
    node.use()
    node.wait_ready()


def test_planted_secrets_appear_nowhere():
    pki, key, old_key = Pki(), Key(), Key()
    secrets = {name: new_secret() for name in ("root password", "option", "value")}
    secrets |= {"master key": key.bytes, "old master key": old_key.bytes}
    write(password_file := pki.dir / "password", secrets["root password"].encode(), 0o600)
    settings = {"log_level": "trace", "encryption.key": old_key.source, "auth.required": True,
                "auth.root_password_file": str(password_file), "auth.hash_cost": 1,
                "audit.events": ["auth", "admin", "denied", "write", "read"]}
    with Cluster(pki=pki, tls=pki.user("root"), settings=settings) as cluster:
        node, config = cluster[0], pki.dir / "config.json"
        node.stop()
        node.anonymous, certificate = pki.client(), pki.node_certificate(node.name)
        certificate.install(node.tls_dir, "node")
        secrets["private key"] = certificate.key.private_numbers().private_value.to_bytes(32, "big")
        config.write_text(json.dumps({"log": {"plugin": SECRET_OPTION.path,
                                              "options": {"password": secrets["option"]}}}))
        node.flags += ["--config", config]
        node.settings |= {"encryption.key": "env:MASTER", "audit.file": str(cluster.dir / "audit"),
                          "encryption.old_key": f"command:/bin/cat {old_key.path}"}
        environment = SECRET_OPTION.environment | {"MASTER": key.text, "CONTROL": "control-value"}
        launch(node, environment)
        outputs = {"responses": use_credentials(node, secrets)}
        for name in ("environ", "cmdline"):
            outputs[name] = Path(f"/proc/{node.process.pid}/{name}").read_bytes()
        assert b"control-value" in outputs["environ"]
        pem = certificate.key_pem()
        write(node.tls_dir / "node.key", pem[:-30], 0o600)
        node.reload()
        node.stop()
        for flag, status in (("--check-config", 2), ("--print-config", 0)):
            done = run(*node.command(), flag, env=os.environ | environment)
            equal(done.returncode, status)
            outputs[flag] = done.stdout + done.stderr
        outputs |= files(cluster.dir)
        assert b'"app"' in outputs[cluster.dir / "audit"] and "level=debug" in node.log()
        assert "changed the master key" in node.log() and "cannot apply" not in node.log()
        secrets["PEM"] = pem.splitlines()[2]
        equal(leaks(secrets, outputs), [])
        sources = {"source": b"".join([pem.replace(b"\n", b""), key.text.encode(), old_key.bytes,
                                       basic("app", secrets["password"]).encode()])}
        equal([name for name, _ in leaks(secrets, sources)],
              ["PEM", "master key", "old master key", "password", "private key"])


def crash(node, folder):
    """Aborts a node whose limit allows core dumps.  Returns (dumped, coredump_filter)."""
    hard = resource.getrlimit(resource.RLIMIT_CORE)[1]
    node.command = lambda command=node.command(): [
        "prlimit", f"--core={min(hard, 1 << 20) if hard >= 0 else 1 << 20}:", *command]
    launch(node, {}, cwd=folder)
    del node.command
    memory_filter = int(Path(f"/proc/{node.process.pid}/coredump_filter").read_text(), 16)
    node.process.send_signal(signal.SIGABRT)
    info = os.waitid(os.P_PID, node.process.pid, os.WEXITED | os.WNOWAIT)
    node.wait_exit()
    return info.si_code == os.CLD_DUMPED, memory_filter


def test_no_core_dump_unless_allowed():
    with Cluster(settings={"encryption.key": Key().source}) as cluster:
        node = cluster[0]
        node.stop()
        equal(crash(node, cluster.dir), (False, 0))
        node.settings["core_dumps"] = True
        dumped, memory_filter = crash(node, cluster.dir)
        assert memory_filter != 0
        # Sanitizers turn dumps off, and so may the machine.
        pattern = Path("/proc/sys/kernel/core_pattern").read_text()
        is_allowed = resource.getrlimit(resource.RLIMIT_CORE)[1] != 0
        if is_allowed and not SANITIZED and pattern[0] not in "|/\n":
            assert dumped
