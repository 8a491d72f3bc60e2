"""Carries out a plan."""
import contextlib
import itertools
import math
import shutil
import time

import actions
from applications import applications
from backup.agent import Agent
from credentials import issue_missing
from deployment import Deployment, Stuck, stretched
from harness.api import request
from plans import STEPS, keyspace_names
from promises import AFTER_EACH_STEP, check_restore, claims
from recovery import repair, revive
from sites import standbys
from workload import adopt, clients

STEP_PAUSE_SECONDS = 0.5  # the clients work in each situation
DISCOVERY_SECONDS = 5  # an agent looks for new keyspaces every 2 s
AUTH_REQUESTS = {"/auth/roles/root": {}, "/auth/users/root": {"roles": ["root"], "password": "secret"},
                 "/auth": {"state": "on", "force": True}}


def set_up(cluster):
    features = cluster.features
    revive(cluster)
    # From now on, a node with an empty disk must not create a cluster.
    for node in cluster.nodes:
        others = (cluster.peer_address(other) for other in cluster.nodes if other is not node)
        node.flags += ["--peers", ",".join(others)]
    cluster.expect(5, "the first write", lambda: adopt(cluster, "default"))
    for role in ["host"] * features.hosts + ["learner"] * features.learners:
        actions.add(cluster, role)
    if features.security == "auth":  # the client certificate names root
        for path, body in AUTH_REQUESTS.items():
            cluster.expect(5, f"PUT {path}", lambda path=path, body=body:
                           request(cluster[0], "PUT", path, body)[0] < 300)
    repair(cluster)
    counts = itertools.cycle(map(int, features.replicas.split(",")))
    for name, count in zip(keyspace_names(features.keyspaces), counts):
        cluster.expect(5, f"{name} to be created", lambda name=name, count=count:
                       actions.create(cluster, name, count) or adopt(cluster, name, {count}))
    issue_missing(cluster)


@contextlib.contextmanager
def backup_agent(cluster):
    """Runs an agent as docs/operate/backup.md shows it, and restores its backup at the end."""
    with cluster.scratch() as folder:
        agent = Agent(cluster, folder, *cluster.key_flags, changes="10s").start()
        try:
            cluster.expect(6, "the first backup", lambda: "stored a base" in agent.log())
            yield
            time.sleep(stretched(DISCOVERY_SECONDS))
            claimed = claims(cluster, "default")
            agent.process.terminate()
            cluster.expect(5, "the backup agent to stop", lambda: agent.process.poll() is not None)
        finally:
            agent.kill()
        check_restore(cluster, "default", claimed, agent.log(), "backup", "restore", "--from", folder)


def take_step(cluster, name, *words):
    """Returns false if the step was refused, or does not fit the state of the cluster."""
    kind, members = STEPS[name], {node.name: node for node in cluster.roles}
    for word in words:
        if word.startswith("@") and (hosts := cluster.hosts(word[1:])):
            members[word] = members.get(hosts[0])
    arguments = [members.get(word) if parameter == "node" else word
                 for parameter, word in zip(kind.parameters.split(), words)]
    return None not in arguments and kind.function(cluster, *arguments) is not False


def _steps_within(seconds, steps):
    deadline, planned = time.monotonic() + seconds, steps.copy()
    steps.clear()
    for step in itertools.takewhile(lambda _: time.monotonic() < deadline, planned):
        steps.append(step)
        yield step
    yield ["repair"]


def execute(plan, say=print, keeps_logs=True, seconds=math.inf):
    """Returns the evidence against each broken promise, by its number.

    Removes the steps from the plan that it has not reached.
    """
    with Deployment(plan.features) as cluster, contextlib.suppress(Stuck):
        say(f"  logs in {cluster.dir}")
        set_up(cluster)
        agent = backup_agent(cluster) if plan.features.agent else contextlib.nullcontext()
        with standbys(cluster), clients(cluster), applications(cluster), agent:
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
