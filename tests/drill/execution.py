"""Carries out a plan."""
import contextlib
import itertools
import math
import shutil
import time

import actions
from backup.agent import Agent
from deployment import Deployment, Stuck
from keyspaces.spaces import turn_auth_on
from plans import STEPS, keyspace_names
from promises import AFTER_EACH_STEP, check_restore, claims
from recovery import repair, revive
from workload import adopt, clients

STEP_PAUSE_SECONDS = 0.5  # the clients work in each situation


def set_up(cluster):
    features = cluster.features
    revive(cluster)
    # From now on, a node with an empty disk must not create a cluster.
    for node in cluster.nodes:
        others = (other.raft_address for other in cluster.nodes if other is not node)
        node.flags += ["--peers", ",".join(others)]
    cluster.expect(5, "the first write", lambda: adopt(cluster, "default"))
    for role in ["host"] * features.hosts + ["learner"] * features.learners:
        actions.add(cluster, role)
    repair(cluster)
    if features.security == "auth":
        turn_auth_on(cluster)
        cluster.use(authorization=None)  # the client certificate names root
    counts = itertools.cycle(map(int, features.replicas.split(",")))
    for name, count in zip(keyspace_names(features.keyspaces), counts):
        cluster.expect(5, f"{name} to be created", lambda name=name, count=count:
                       actions.create(cluster, name, min(count, len(cluster.roles)))
                       or adopt(cluster, name))


@contextlib.contextmanager
def backup_agent(cluster):
    """Runs an agent as docs/backup.md shows it, and restores its backup at the end."""
    with cluster.scratch() as folder:
        agent = Agent(cluster, folder, changes="10s").start()
        try:
            agent.wait_saved()
            yield
            claimed = claims(cluster, "default")
            agent.process.terminate()
            cluster.expect(5, "the backup agent to stop", lambda: agent.process.poll() is not None)
        finally:
            agent.kill()
        check_restore(cluster, "default", claimed, agent.log(), "backup", "restore", "--from", folder)


def take_step(cluster, name, *words):
    """Returns false if the step was refused, or does not fit the state of the cluster."""
    kind, members = STEPS[name], {node.name: node for node in cluster.roles}
    arguments = [members.get(word) if parameter == "node" else word
                 for parameter, word in zip(kind.parameters.split(), words)]
    return None not in arguments and kind.function(cluster, *arguments) is not False


def _steps_within(seconds, steps):
    deadline = time.monotonic() + seconds
    yield from itertools.takewhile(lambda _: time.monotonic() < deadline, steps)
    yield ["repair"]


def execute(plan, say=print, keeps_logs=True, seconds=math.inf):
    """Returns the evidence against each broken promise, by its number."""
    with Deployment(plan.features) as cluster, contextlib.suppress(Stuck):
        say(f"  logs in {cluster.dir}")
        set_up(cluster)
        agent = backup_agent(cluster) if plan.features.agent else contextlib.nullcontext()
        with clients(cluster), agent:
            for step in _steps_within(seconds, plan.steps):
                cluster.note("STEP " + " ".join(step))
                say("  " + " ".join(step))
                if not take_step(cluster, *step):
                    say("    refused or skipped")
                time.sleep(STEP_PAUSE_SECONDS)
                for check in AFTER_EACH_STEP:
                    check(cluster)
    if not (cluster.broken and keeps_logs):
        shutil.rmtree(cluster.dir)
    return cluster.broken
