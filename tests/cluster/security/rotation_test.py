"""Goal: a cluster moves to TLS, and to a new CA, while it serves requests.

Method: follows the operator's steps with `kvstore-client cert` while threads write and read.  Every
step waits until the threads have made progress.
"""
import contextlib
import itertools
import ssl
import subprocess
import threading

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import rsa

from harness import CLIENT, OVERHEAD, TIMEOUT, Cluster, equal, prefix, wait_for
from harness.pki import Certificate, Pki, read_certificate, write

# These cases allow no timeout, and ThreadSanitizer pauses a node for seconds to read its symbols.
SETTINGS = {"transport.options": {"backoff_max_ms": 100, "handshake_timeout_ms": 2000 * OVERHEAD},
            "limits.request_timeout_ms": 5000 * OVERHEAD, "tls.reload_ms": 3_600_000}
RELOADS = 'kvstore_tls_reloads_total{result="%s"}'
RENEWED = "has new TLS connections"


def client(*arguments):
    done = subprocess.run([CLIENT, *map(str, arguments)],
                          capture_output=True, text=True)
    assert done.returncode == 0, done


def make_certificates(cluster):
    certs = cluster.dir / "certs"
    client("cert", "init", "--dir", certs, *(node.name for node in cluster.nodes))
    return certs


class Load:
    """Calls each function in a loop on its own thread, with a new key, until it raises."""

    def __init__(self, *functions):
        self.done, self.failures = [0] * len(functions), []
        self._stop = threading.Event()
        self._threads = [threading.Thread(target=self._run, args=one)
                         for one in enumerate(functions)]

    def _run(self, index, function):
        for number in itertools.takewhile(lambda _: not self._stop.is_set(), itertools.count()):
            try:
                function(f"load/{index}/{number}")
                self.done[index] += 1
            except Exception as error:
                self.failures.append(error)
                return

    def advance(self):
        """Waits until each thread has completed a call that began after this one."""
        goals = [count + 2 for count in self.done]
        wait_for("the load", lambda: self.failures or all(
            count >= goal for count, goal in zip(self.done, goals)))
        equal(self.failures, [])

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def check(self, node):
        """Requires that nothing failed, and that each call created one key."""
        print(f"{sum(self.done)} writes, {len(self.failures)} failures")
        equal(self.failures, [])
        equal(node.kv.Range(**prefix(b"load/"), count_only=True).count, sum(self.done))


def test_open_cluster_moves_to_tls_under_load():
    """A request is a run of `kvstore-client put` that knows all nodes.  It may fail over."""
    with Cluster(3, settings=SETTINGS) as cluster:
        certs, flags = make_certificates(cluster), []

        def connect(scheme, *more):
            servers = ",".join(f"{scheme}://127.0.0.1:{node.http_port}" for node in cluster.nodes)
            flags[:] = ["--server", servers, f"--timeout={TIMEOUT}s", *more]

        def put(key):
            client(*flags, "put", key, "value")

        def restart_all(mode):
            for node in cluster.nodes:
                node.settings |= {"tls.dir": str(certs / node.name), "tls.peers": mode,
                                  "tls.clients": mode}
                node.restart()
                for one in cluster.nodes:
                    wait_for("all connections", lambda: one.metric("kvstore_peer_connected") == 2)
                load.advance()

        connect("http")
        with Load(put, put) as load:
            load.advance()
            restart_all("optional")
            connect("https", "--tls", certs / "root")
            cluster.use(tls=certs)
            load.advance()
            restart_all("required")
        load.check(cluster[0])
        equal(cluster[0].using(tls=None).http("GET", "/api/v1/kv/load/0/0")[0], 400)


def writer(node, stack):
    """Returns a function that writes a key and reads it back, on one connection and only once."""
    connection = stack.enter_context(contextlib.closing(node.connect(node.http_port)))

    def write_and_read(key):
        for method, body in (("PUT", key), ("GET", None)):
            connection.request(method, f"/api/v1/kv/{key}", body,
                               {"Accept": "application/octet-stream"})
            response = connection.getresponse()
            text = response.read().decode()
            assert response.status < 300, f"{node.name}: {method}: {response.status} {text}"
        equal(text, key)

    return write_and_read


def test_ca_is_rotated_under_load():
    """A request goes to one node and is never retried."""
    # With a long election timeout, nodes join faster than they elect a first leader together.
    cluster = Cluster(settings=SETTINGS | {"raft.election_timeout_ms": 3000,
                                           "membership.admit": ["node*"]})
    for _ in range(2):
        cluster.make_node("--peers", cluster[0].raft_address)
    certs, trust = make_certificates(cluster), cluster.dir / "trust"
    trust.mkdir()
    (trust / "ca.crt").symlink_to(certs / "ca.crt")
    for node in cluster.nodes:
        node.settings["tls.dir"], node.tls = str(certs / node.name), trust

    def change(*arguments):
        """Runs a cert command, and waits until all connections between nodes use its files."""
        client("cert", *arguments, "--dir", certs)
        for node in cluster.nodes:
            expected = renewals() + 4  # to and from both peers
            node.reload()
            wait_for("new connections", lambda: renewals() == expected)
            load.advance()

    def renewals():
        return sum(node.log().count(RENEWED) for node in cluster.nodes)

    def served_by(node):
        with contextlib.closing(node.connect(node.http_port)) as connection:
            connection.connect()
            return int(connection.sock.getpeercert()["serialNumber"], 16)

    def terms():
        return [node.metric("kvstore_raft_term") for node in cluster.nodes]

    with cluster, contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            wait_for("all connections", lambda: node.metric("kvstore_peer_connected") == 2)
        with Load(*(writer(node, stack) for node in cluster.nodes)) as load:
            load.advance()
            first_terms = wait_for("equal terms", lambda: len(set(now := terms())) == 1 and now)
            change("rotate-ca", "begin")
            change("renew", "--new-key")
            change("rotate-ca", "finish")
            equal((certs / "ca.crt").read_text().count("BEGIN CERTIFICATE"), 1)
            serials = [read_certificate(certs / node.name / "node.crt").serial_number
                       for node in cluster.nodes]
            equal([served_by(node) for node in cluster.nodes], serials)

            for node in cluster.nodes:
                key = certs / node.name / "node.key"
                write(key, key.read_bytes()[:100], 0o600)
                node.reload()
                equal((node.metric(RELOADS % "ok"), node.metric(RELOADS % "failed")), (3, 1))
            load.advance()
            equal([served_by(node) for node in cluster.nodes], serials)
        load.check(cluster[0].using())  # reads the new CA
        equal(terms(), first_terms)


QUICK = SETTINGS | {"tls.reload_ms": 200}


def wait_for_connections(cluster):
    for node in cluster.nodes:
        wait_for("all connections", lambda: node.metric("kvstore_peer_connected") == 2)


def served_certificate(node):
    pem = ssl.get_server_certificate(("127.0.0.1", node.http_port), timeout=TIMEOUT)
    return x509.load_pem_x509_certificate(pem.encode())


def test_new_files_arrive_on_all_nodes_at_once():
    """The new files accept none of the old certificates."""
    pki = Pki()
    ca = Certificate(pki.ca.subject.rfc4514_string().removeprefix("CN="))  # with the same name
    intermediate = Certificate("intermediate", ca)
    with Cluster(3, pki=pki, settings=QUICK) as cluster:
        def replace(name, content, key):
            for node in cluster.nodes:
                new = pki.node_certificate(node.name, issuer=intermediate, key=key)
                write(node.tls_dir / name, content)
                new.install(node.tls_dir, "node")
            for node in cluster.nodes:
                wait_for(f"{node.name} to load {name}", lambda: (
                    served_certificate(node) == read_certificate(node.tls_dir / "node.crt")))
            cluster.use(tls=cluster[0].tls_dir)
            wait_for_connections(cluster)
            wait_for("a write", lambda: cluster[0].kv.Put(key=b"a"))

        replace("ca.crt", ca.pem(), rsa.generate_private_key(65537, 2048))
        old = [node.tls_dir / "node.crt" for node in cluster.nodes]
        replace("crl.pem", pki.crl(*old, issuer=intermediate), None)


def test_files_that_no_quorum_shares_are_refused():
    with Cluster(3, pki=Pki(), settings=QUICK) as cluster:
        old = [served_certificate(node) for node in cluster.nodes]
        for node in cluster.nodes[:2]:
            own = Pki()
            write(node.tls_dir / "ca.crt", own.ca.pem())
            own.node_certificate(node.name).install(node.tls_dir, "node")
            wait_for("the refusal", lambda: "which is not a quorum" in node.log())
        cluster[2].restart()
        wait_for_connections(cluster)
        for node in cluster.nodes[:2]:
            refusals = node.metric(RELOADS % "failed")
            wait_for("more checks", lambda: node.metric(RELOADS % "failed") > refusals + 2)
            equal(node.metric(RELOADS % "ok") or 0, 0)
        equal([served_certificate(node) for node in cluster.nodes], old)
        wait_for("a write", lambda: cluster[0].kv.Put(key=b"a"))


def test_a_new_ca_with_the_old_key_is_another_ca():
    pki = Pki()
    renamed = Certificate("renamed", key=pki.ca.key)
    with Cluster(3, pki=pki, settings=QUICK) as cluster:
        node = cluster[0]
        wait_for_connections(cluster)
        write(node.tls_dir / "ca.crt", renamed.pem())
        pki.node_certificate(node.name, issuer=renamed).install(node.tls_dir, "node")
        wait_for("the refusal", lambda: "which is not a quorum" in node.log())
        cluster[1].restart()
        wait_for_connections(cluster)
