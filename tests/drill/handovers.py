"""The commands that change the primary site: switch, promote and rejoin."""
import base64
import json
import random
import signal
import time

import sites
from deployment import ALREADY_A_STANDBY, COMMAND_SECONDS, urls
from ledger import PREFIX, Ledger
from promises import restored_items
from workload import in_threads

KILLS_MAX = 2  # of one switch
SLICE_SECONDS_MAX = 0.002  # about one step of a switch
PROBE_PAUSE_SECONDS = 0.1


def _role(site, name):
    return sites.ask(site, name, "/mirror").get("role")


def _kill_a_switch(cluster, source, target, names):
    """Kills it as soon as a random keyspace has reached a random stage.

    The steps take milliseconds, so the command runs in slices, and is stopped during each look.
    """
    name = random.choice(["default", random.choice(names)])
    site, roles = random.choice([(source, ["demoted", "standby"]), (target, ["primary"]), (source, ["standby"])])
    deadline = time.monotonic() + COMMAND_SECONDS
    with cluster.background(*sites.mirror_command("switch", source, target)) as switch:
        while switch.process.poll() is None and _role(site, name) not in roles and time.monotonic() < deadline:
            switch.process.send_signal(signal.SIGCONT)
            time.sleep(random.uniform(0, SLICE_SECONDS_MAX))
            switch.process.send_signal(signal.SIGSTOP)
    pairs = (f"{name} {_role(source, name)}/{_role(target, name)}" for name in names)
    cluster.note(f"the switch has ended with {switch.process.returncode} at {', '.join(pairs)}")


def check_one_writer(cluster, source, target, probes):
    """The source never takes over again, so only a write there after one to the target proves an overlap."""
    def writable(site):
        return [probe.name for probe in probes if sites.accepts(site, probe)]

    new, old = writable(target), writable(source)
    if new and old:
        cluster.report(12, f"{old[0]} accepts a write on {sites.title(cluster, source)}, "
                           f"after {new[0]} has on {sites.title(cluster, target)}")
    for site in sites.others(cluster, source):
        if site != target and (names := writable(site)):
            cluster.report(12, f"{names[0]} accepts a write on the uninvolved {sites.title(cluster, site)}")


def _keep_probing(cluster, source, target, probes, done):
    while not done.wait(PROBE_PAUSE_SECONDS):
        check_one_writer(cluster, source, target, probes)


def switch(cluster, source, target, claimed):
    """The target must get the keys in `claimed`, and all that any site acknowledges meanwhile."""
    names = [ledger.name for ledger in claimed]
    probes = list(map(Ledger, names))
    with in_threads(_keep_probing, [(cluster, source, target, probes)]):
        for _ in range(random.randint(0, KILLS_MAX)):
            _kill_a_switch(cluster, source, target, names)
            check_one_writer(cluster, source, target, probes)
        cluster.insist(*sites.mirror_command("switch", source, target), promise=8)
        for probe in probes:
            if sites.accepts(source, probe):
                cluster.report(14, f"'mirror switch' exits with 0, but the old primary accepts writes in {probe.name}")
    for probe in probes:
        sites.await_write(cluster, 14, target, probe)
    sites.check_keys(cluster, 12, target, claimed | sites.counts([*probes, *cluster.ledgers.values()]))


def promote(cluster, heir, claimed):
    cluster.insist("mirror", "promote", "--to", urls(heir), "--yes", promise=8)
    for ledger in claimed:
        sites.await_write(cluster, 14, heir, Ledger(ledger.name))
    sites.check_keys(cluster, 14, heir, claimed)


def _exported_items(file):
    with open(file) as lines:
        return {line["key"]: base64.b64decode(line["value"]).decode(errors="replace")
                for line in map(json.loads, lines) if line.get("key", "").startswith(PREFIX)}


def _snapshot_items(cluster, file):
    with cluster.twin(cluster[0], "--bootstrap") as twin:
        twin.settings.pop("encryption.restore_key", None)  # a rejoin does not encrypt its files
        cluster.insist("snapshot", "restore", file, "--data-dir", twin.data_dir, promise=13)
        cluster.start(twin)
        return restored_items(cluster, [twin], "default")


def rejoin(cluster, primary):
    """Makes all other sites direct standbys of `primary`.  Returns the keys of all ledgers in the files."""
    flags, saved = ["--allow-plaintext"] if cluster.features.encryption else [], {}
    sites.stop_mirrors(cluster, unless_at=primary)
    with cluster.scratch() as folder:
        for site in sites.others(cluster, primary):
            def attempt(site=site):
                done = cluster.command(*sites.mirror_command("rejoin", primary, site), "--output", folder, *flags)
                return done.returncode == 0 or ALREADY_A_STANDBY in done.stdout
            cluster.expect(8, "'mirror rejoin' to succeed", attempt)
        sites.mirror_from(cluster, primary)
        for file in folder.glob("*.ndjson"):
            saved |= _exported_items(file)
        for file in folder.glob("*.snapshot"):
            saved |= _snapshot_items(cluster, file)
    return saved


def check_saved(cluster, heir, ledgers, saved):
    for ledger in ledgers:
        if problem := ledger.loss((sites.state(cluster, heir, ledger.name) or {}) | saved, ledger.count):
            cluster.report(13, f"{ledger.name} on the new primary, together with the files of the rejoin, {problem}")
