"""Standbys of the whole cluster and their mirrors, as in docs/operate/standby.md.

A site is a list of nodes.  Site 0 is the cluster, which is the primary between the steps.
A probe is a ledger that no client knows, because clients expect all its keys on site 0.
"""
import contextlib
import json
import signal

from deployment import Stuck, urls
from ledger import Ledger
from workload import fetch, send, write

LAYOUTS = {"": [], "one": [0], "two": [0, 0], "chain": [0, 1]}  # the source of each standby


def all_sites(cluster):
    return [cluster.nodes, *([node] for node in cluster.standbys)]


def others(cluster, primary):
    return [site for site in all_sites(cluster) if site != primary]


def title(cluster, site):
    return f"site {all_sites(cluster).index(site)}"


def mirror_command(verb, source, target):
    return "mirror", verb, "--from", urls(source), "--to", urls(target)


def _start_mirror(cluster, source, target):
    stack = contextlib.ExitStack()
    mirror = stack.enter_context(cluster.background(*mirror_command("run", source, target)))
    mirror.sites, mirror.stop = [source, target], stack.close
    cluster.mirrors.append(mirror)


def stop_mirrors(cluster, unless_at=None):
    for mirror in [mirror for mirror in cluster.mirrors if unless_at not in mirror.sites]:
        cluster.mirrors.remove(mirror)
        mirror.stop()


def mirror_from(cluster, primary):
    """Replaces the mirrors between other sites with direct ones.  A chain does not outlast a rejoin."""
    stop_mirrors(cluster, unless_at=primary)
    for site in others(cluster, primary):
        if not any(site in mirror.sites for mirror in cluster.mirrors):
            _start_mirror(cluster, primary, site)


@contextlib.contextmanager
def frozen_mirrors(cluster):
    for mirror in cluster.mirrors:
        mirror.process.send_signal(signal.SIGSTOP)
    yield
    for mirror in cluster.mirrors:
        mirror.process.send_signal(signal.SIGCONT)


def check_mirrors(cluster):
    for mirror in cluster.mirrors:
        if (code := mirror.process.poll()) is not None:
            cluster.report(5, f"a mirror exited with {code}\n{mirror.errors.read_text()[-600:]}")
            raise Stuck


@contextlib.contextmanager
def standbys(cluster):
    with contextlib.ExitStack() as stack:
        for number, source in enumerate(LAYOUTS[cluster.features.standbys]):
            node = stack.enter_context(cluster.twin(cluster[number], "--bootstrap"))
            node.log_file = cluster.dir / f"standby{number + 1}.log"
            cluster.start(node)
            cluster.standbys.append(node)
            stack.callback(stop_mirrors, cluster)
            _start_mirror(cluster, all_sites(cluster)[source], [node])
        check_sites(cluster)
        yield


def _expect(cluster, promise, what, condition):
    return cluster.expect(promise, what, lambda: check_mirrors(cluster) or condition())


def ask(site, name, path):
    """Returns the first document that a node serves, or an empty one."""
    responses = (send(node, "GET", name, path) for node in site if node.process)
    return next((document for error, document in responses if not error), {})


def _names(site):
    return {keyspace["name"] for keyspace in ask(site, "default", "/keyspaces").get("keyspaces", [])}


def state(cluster, site, name, **query):
    """Returns the keys of all ledgers in a keyspace, or None if the site lacks it."""
    def response():
        responses = (fetch(node, name, **query) for node in site if node.process)
        return next((one for one in responses if one[0] in (None, "keyspace_not_found", "compacted")), None)
    error, items = _expect(cluster, 8, f"{title(cluster, site)} to serve {name}", response)
    return None if error else items


def accepts(site, probe):
    return any(write(node, probe) for node in site if node.process)


def await_write(cluster, promise, site, probe):
    _expect(cluster, promise, f"{probe.name} to accept a write on {title(cluster, site)}", lambda: accepts(site, probe))


def _refuses_all(site):
    """A keyspace without a leader would only seem to be read-only, so a timeout does not count."""
    def refuses(name):
        errors = [send(node, "PUT", name, "/kv/probe", "")[0] for node in site if node.process]
        # A new copy that no mirror has reached tells its clients to wait.
        return all(errors) and ("standby" in errors or ask(site, name, "/mirror").get("role") == "copying")
    return (names := _names(site)) and all(map(refuses, names))


def await_only_primary(cluster, primary, promise=8):
    for site in others(cluster, primary):
        _expect(cluster, promise, f"all keyspaces of {title(cluster, site)} to refuse writes",
                lambda site=site: _refuses_all(site))


def counts(ledgers):
    return {ledger: ledger.count for ledger in ledgers}


def check_keys(cluster, promise, site, claimed):
    """`claimed` has the number of keys that the site must have of each ledger."""
    for ledger, count in claimed.items():
        if problem := ledger.loss(state(cluster, site, ledger.name) or {}, count):
            cluster.report(promise, f"{ledger.name} on {title(cluster, site)} {problem}")


def _await_copy(cluster, primary, site, probes):
    """Waits until the site has exactly the keyspaces of the probes, and their keys."""
    for probe in probes:
        def copy(probe=probe):
            items = state(cluster, site, probe.name) or {}
            return not probe.loss(items, probe.count) and items
        items = _expect(cluster, 8, f"{probe.name} to catch up on {title(cluster, site)}", copy)
        if extra := items.keys() - (state(cluster, primary, probe.name) or {}):
            cluster.report(8, f"{probe.name} on {title(cluster, site)} has {min(extra)}, but the primary does not")
    _expect(cluster, 8, f"{title(cluster, site)} to have no deleted keyspace",
            lambda: _names(site) == {probe.name for probe in probes})


def verify(cluster, primary, site):
    """Returns true if `mirror verify` exits with 0, and then checks what it claims."""
    done = cluster.command(*mirror_command("verify", primary, site), "--format=json")
    if done.returncode != 0:
        return False
    result = json.loads(done.stdout[done.stdout.index("{"):])  # after any warnings
    revisions = {one["name"]: one["revision"] for one in [result | {"name": "default"}, *result.get("keyspaces", [])]}
    if omitted := (_names(primary) | _names(site)) - revisions.keys():
        cluster.report(14, f"'mirror verify' exits with 0, but omits {min(omitted)}")
    for name, revision in revisions.items():
        first, second = (state(cluster, one, name, revision=revision) for one in (primary, site))
        if None not in (first, second) and first != second:
            cluster.report(14, f"'mirror verify' exits with 0, but {name} differs at revision {revision}")
    return True


def await_copies(cluster, primary, claimed):
    """Waits until all sites follow `primary`.  `claimed` has a ledger for each of its keyspaces."""
    probes = [Ledger(ledger.name) for ledger in claimed]
    for probe in probes:
        await_write(cluster, 8, primary, probe)
    for site in others(cluster, primary):
        _await_copy(cluster, primary, site, probes)
        check_keys(cluster, 1, site, claimed)
        cluster.insist("mirror", "status", "--to", urls(site), promise=8)
        _expect(cluster, 8, "'mirror verify' to succeed", lambda site=site: verify(cluster, primary, site))
    await_only_primary(cluster, primary)


def check_sites(cluster):
    if cluster.standbys:
        await_copies(cluster, cluster.nodes, counts(cluster.ledgers.values()))
