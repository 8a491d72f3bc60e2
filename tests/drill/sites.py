"""Standbys of `default`, operated as in docs/operate/standby.md.

A site is a list of nodes.  Site 0 is the cluster, which is the primary between the steps.
"""
import contextlib

from deployment import ALREADY_A_STANDBY, urls
from workload import fetch, send

LAYOUTS = {"": [], "one": [0], "two": [0, 0], "chain": [0, 1]}  # the source of each standby


def all_sites(cluster):
    return [cluster.nodes, *([node] for node in cluster.standbys)]


def _start_mirror(cluster, source, target):
    cluster.mirrors.enter_context(cluster.background("mirror", "run", "--from", urls(source), "--to", urls(target)))


def mirror_from(cluster, primary):
    """Replaces the mirrors with direct ones.  A chain does not outlast a rejoin."""
    cluster.mirrors.close()
    for site in all_sites(cluster):
        if site != primary:
            _start_mirror(cluster, primary, site)
            _await_copy(cluster, primary, site)


@contextlib.contextmanager
def standbys(cluster):
    with contextlib.ExitStack() as stack, cluster.mirrors:
        for number, source in enumerate(LAYOUTS[cluster.features.standbys]):
            node = stack.enter_context(cluster.twin(cluster[number], "--bootstrap"))
            node.log_file = cluster.dir / f"standby{number + 1}.log"
            cluster.start(node)
            cluster.standbys.append(node)
            _start_mirror(cluster, all_sites(cluster)[source], [node])
        check_sites(cluster)
        yield


def _probe(site):
    """Returns the revision of a new write, or None if the site accepts none."""
    responses = (send(node, "PUT", "default", "/kv/probe", "") for node in site if node.process)
    return next((document["revision"] for error, document in responses if not error), None)


def await_only_primary(cluster, primary):
    sites = all_sites(cluster)
    cluster.expect(8, f"only site {sites.index(primary)} to accept writes",
                   lambda: [site for site in sites if _probe(site)] == [primary])


def _await_copy(cluster, primary, site):
    """Returns the keys of `site`, once a new write to `primary` has reached it."""
    revision = cluster.expect(8, "the primary to accept a write", lambda: _probe(primary))

    def states():
        responses = (fetch(node, "default", min_revision=revision) for node in site if node.process)
        return [items for error, items in responses if not error]
    return cluster.expect(8, f"site {all_sites(cluster).index(site)} to catch up", states)[0]


def await_copies(cluster, primary, ledger, count):
    """Waits until all sites follow `primary`.  They must then have `count` keys of the ledger."""
    for number, site in enumerate(all_sites(cluster)):
        if problem := ledger.loss(_await_copy(cluster, primary, site), count):
            cluster.report(1, f"site {number} {problem}")
    await_only_primary(cluster, primary)


def check_sites(cluster):
    if cluster.standbys:
        ledger = cluster.ledgers["default"]
        await_copies(cluster, cluster.nodes, ledger, ledger.count)


def hand_over(cluster, source, target):
    cluster.insist("mirror", "switch", "--from", urls(source), "--to", urls(target), promise=8)


def rejoin(cluster, primary, ledger, count):
    """Makes all other sites direct standbys of `primary`."""
    others = [site for site in all_sites(cluster) if site != primary]
    flags = ["--allow-plaintext"] if cluster.features.encryption else []
    cluster.mirrors.close()
    for site in others:
        def attempt(site=site):
            with cluster.scratch() as folder:
                done = cluster.command("mirror", "rejoin", "--from", urls(primary), "--to", urls(site),
                                       "--output", folder / "lost", *flags)
            return done.returncode == 0 or ALREADY_A_STANDBY in done.stdout  # as the end of a chain can be
        cluster.expect(8, "'mirror rejoin' to succeed", attempt)
    mirror_from(cluster, primary)
    await_copies(cluster, primary, ledger, count)
