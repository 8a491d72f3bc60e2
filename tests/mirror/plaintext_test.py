"""Goal: the values of an encrypted cluster reach no plain standby or file, and those of a secured one
no open standby, unless that is asked for.

Method: mirrors between real clusters, of which some nodes have a key.
"""
from concurrent.futures import ThreadPoolExecutor

from harness import Cluster, basic, equal
from harness.keyspaces import encrypted_node
from mirrors import Mirror, as_root, await_copy, client, copy_once, keys, mirror, ok, put, request, status, turn_auth_on

ALLOW = "--allow-plaintext"


def test_a_standby_needs_a_key_on_every_node() -> None:
    partly = encrypted_node(2)
    partly[1].settings["encryption.key"], partly[1].settings["encryption.allow_plaintext"] = "", True
    with encrypted_node() as source, partly, encrypted_node() as sealed:
        put(source, "secret")
        for flags in [], ["--force"], ["--prefix=s"]:
            assert ALLOW in mirror("run", source, partly, *flags, code=5)
        assert ALLOW in client(partly[0], "mirror", "run", "--from", f"127.0.0.1:{source[0].http_port}",
                               "--to", f"127.0.0.1:{partly[0].http_port}", code=5)
        equal((status(partly)["role"], keys(partly)), ("primary", []))
        copy_once(source, sealed)
        equal(keys(sealed), ["secret"])


def test_an_existing_standby_a_switch_and_its_reversal() -> None:
    with encrypted_node() as sealed, Cluster() as plain:
        copy_once(sealed, plain, ALLOW)
        put(sealed, "secret")
        for verb in "run", "switch":
            assert ALLOW in mirror(verb, sealed, plain, code=5)
        equal((status(sealed)["role"], keys(plain)), ("primary", []))
        mirror("switch", sealed, plain, ALLOW)
        with Mirror(sealed, plain):
            put(plain, "public")
            await_copy(plain, sealed)
        mirror("switch", plain, sealed)
        assert ALLOW in mirror("run", plain, sealed, code=5)


def test_the_lost_writes_of_a_rejoin() -> None:
    with encrypted_node() as old, encrypted_node() as new:
        copy_once(old, new)
        put(old, "secret")
        mirror("promote", None, new, "--yes")
        file = old.dir / "lost"
        assert ALLOW in mirror("rejoin", new, old, "--output", file, code=5)
        equal((status(old)["role"], list(old.dir.glob("lost*"))), ("primary", []))
        mirror("rejoin", new, old, "--output", file, ALLOW)
        assert "secret" in file.read_text()


def test_a_copy_of_prefixes_ends_when_its_source_turns_auth_on() -> None:
    with Cluster() as source, Cluster() as copy:
        put(source, "public")
        ok(source[0], "PUT", "/auth/roles/root", {})
        ok(source[0], "PUT", "/auth/users/root", {"roles": ["root"], "password": "secret"})
        with ThreadPoolExecutor() as pool:
            running = pool.submit(mirror, "run", source, copy, "--prefix=p", f"--keep-dir={copy.dir}/kept",
                                  *as_root(source, "from", "secret"), code=5)
            await_copy(source, copy)
            turn_auth_on(source)
            put(source, "private")
            assert "--allow-open-standby" in running.result()
        equal(request(copy[0], "GET", "/kv/public")[0], 401)
        [password] = copy.dir.glob("kept/*/root.password")
        copy.use(authorization=basic("root", password.read_text()))
        equal(keys(copy), ["public"])
