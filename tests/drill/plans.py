"""The tables of features and steps, and the plans that a seed draws from them."""
import random
from collections.abc import Callable
from types import SimpleNamespace
from typing import NamedTuple

import actions
import credentials
import faults
import recovery
from deployment import NODES_MAX, ROLES

# The value of each feature while it is off, and its values while it is on.
FEATURES = {
    "voters": (3, [1, 2, 4, 5]),
    "hosts": (0, [1, 2, 3]),
    "learners": (0, [1, 2]),
    "keyspaces": (2, [0, 1, 4, 8, 16]),
    "replicas": ("3", ["0", "1", "5", "0,1", "0,1,3,5"]),  # the keyspaces take these in turn; 0: unstated
    "engines": ("default", ["leveldb", "sqlite", "default,sqlite,leveldb"]),  # and the nodes these
    "zones": ("", ["ab", "abc", "aabbcc", "aaabc"]),  # and one of these letters
    "encryption": (0, [1]),
    "security": ("none", ["tls", "auth"]),  # auth includes TLS
    "small_disks": (0, [1]),
    "agent": (0, [1]),  # a backup agent runs all the time
    "waits": (0, [1]),  # moves use --wait
    "repairs": (0, [1]),  # a verification every second
    "locks": (0, [1]),
    "watches": (0, [1]),
    "grpc": (0, [1]),  # for the clients of `default`
    "balancer": (0, [1]),  # for locks and watches
    "relays": (0, [1]),  # between the nodes, so that one can be cut off
    "interrupts": (0, [1]),  # operations are killed at a random moment, and repeated
    "standbys": ("", ["one", "two", "chain"]),
    "etcd": (0, [0, 1]),  # the nodes run kvstore-etcd
}


class Kind(NamedTuple):
    function: Callable
    parameters: str = ""  # keys of _arguments()
    weight: int = 1
    needs: str = ""  # a feature


STEPS = {
    "create": Kind(actions.create, "new wish"),
    "delete": Kind(actions.delete, "named", needs="keyspaces"),
    "recreate": Kind(actions.recreate, "named wish", 2, needs="keyspaces"),
    "move": Kind(actions.move, "named node", 3, needs="keyspaces"),
    "resize": Kind(actions.resize, "named replicas", 2, needs="keyspaces"),
    "rebalance": Kind(actions.rebalance),
    "drain": Kind(actions.drain, "node"),
    "replace": Kind(actions.replace, "node node"),
    "add": Kind(actions.add, "role"),
    "remove": Kind(actions.remove, "node"),
    "load": Kind(actions.load, "keyspace load"),
    "grow": Kind(actions.grow, "keyspace", needs="small_disks"),
    "unload": Kind(actions.unload, "keyspace"),
    "snapshot": Kind(actions.snapshot, "keyspace"),
    "copy": Kind(actions.copy, "keyspace new node"),
    "revoke": Kind(credentials.revoke, "keyspace", 3, needs="security"),
    "switch": Kind(actions.switch, needs="standbys"),
    "kill": Kind(faults.kill, "node", 3),
    "restart": Kind(faults.restart, "node", 2),
    "freeze": Kind(faults.freeze, "node", 2),
    "cut": Kind(faults.cut, "node", 3, needs="relays"),
    "wait": Kind(faults.wait, weight=2),
    "wipe": Kind(faults.wipe, "node"),
    "damage": Kind(faults.damage, "node seed"),
    "lose-majority": Kind(faults.lose_majority, "named", needs="keyspaces"),
    "lose-cluster": Kind(faults.lose_cluster, "seed"),
    "lose-site": Kind(faults.lose_site, "seed", needs="standbys"),
    "rot": Kind(faults.rot, "node seed", 3, needs="repairs"),
    "rot-all": Kind(faults.rot_all, weight=2),
    "fill": Kind(faults.fill, "node", needs="small_disks"),
    "flood": Kind(faults.flood, "keyspace", needs="small_disks"),
    "flood-all": Kind(faults.flood_all, needs="small_disks"),
    "revive": Kind(recovery.revive, weight=2),
    "repair": Kind(recovery.repair),
}
STANDBY_STEPS = ["switch", "lose-site", "create", "delete", "recreate"]


def keyspace_names(count):
    return [f"ks{number + 1}" for number in range(count)]


def _arguments(features, size):
    """Returns the values of each type of parameter, for a cluster that has had `size` nodes."""
    return {"node": [f"node{number + 1}" for number in range(min(size, NODES_MAX))],
            "named": keyspace_names(features.keyspaces),
            "new": keyspace_names(features.keyspaces + 2)[-3:],
            "keyspace": ["default", *keyspace_names(features.keyspaces)],
            "replicas": [1, 3, 5], "wish": [0, 1, 3, 5],
            "role": list(ROLES), "load": list(actions.LOADS), "seed": range(1000)}


class Plan(NamedTuple):
    """As text: "hosts=1 keyspaces=4; kill node2; drain @ks1".

    Omitted features are off.  "@ks1" is the node of that keyspace's first replica.
    """

    features: SimpleNamespace
    steps: list  # of lists of words

    def __str__(self):
        features = [f"{name}={value}" for name, value in vars(self.features).items()
                    if value != FEATURES[name][0] or name == "voters"]
        return "; ".join(" ".join(words) for words in [features, *self.steps])


def parse(text):
    settings, *steps = (part.split() for part in text.split(";"))
    features = {name: off for name, (off, _) in FEATURES.items()}
    for name, _, value in (setting.partition("=") for setting in settings):
        if name not in features:
            raise ValueError(f"unknown feature '{name}': use one of {', '.join(FEATURES)}")
        features[name] = type(features[name])(value)
    for name, *words in steps:
        if name not in STEPS or len(words) != len(STEPS[name].parameters.split()):
            raise ValueError(f"invalid step '{' '.join([name, *words])}': see STEPS in plans.py")
    return Plan(SimpleNamespace(**features), steps)


def draw(seed, count, standbys=False):
    """Switches each feature and each kind of step on with a probability of one half.

    With `standbys`, the plan has standbys and keyspaces, and half of its steps are STANDBY_STEPS.
    """
    choices = random.Random(seed)
    features = SimpleNamespace(**{name: choices.choice([off, choices.choice(on)])
                                  for name, (off, on) in FEATURES.items()})
    if standbys:
        features.standbys = features.standbys or choices.choice(FEATURES["standbys"][1])
        features.keyspaces = features.keyspaces or 1
    features.hosts = min(features.hosts, NODES_MAX - features.voters)
    features.learners = min(features.learners, NODES_MAX - features.voters - features.hosts)
    names = [name for name, kind in STEPS.items() if choices.random() < 0.5
             and (not kind.needs or getattr(features, kind.needs))] or ["restart"]
    size, steps = features.voters + features.hosts + features.learners, []
    # Steps interact only if they meet, so half of all arguments concern one keyspace.
    focus = {"named": ["ks1"], "keyspace": ["ks1"], "node": ["@ks1"]} if features.keyspaces else {}
    for _ in range(count):
        [name] = choices.choices(names, [STEPS[name].weight for name in names])
        if standbys:
            name = choices.choice([name, choices.choice(STANDBY_STEPS)])
        values = _arguments(features, size)
        steps.append([name, *(str(choices.choice(choices.choice([values, values | focus])[parameter]))
                              for parameter in STEPS[name].parameters.split())])
        size += name == "add"
    return Plan(features, steps)


def shrink(plan, fails):
    """Omits ever shorter runs of steps, for as long as `fails(plan)` stays true."""
    length = len(plan.steps)
    while length:
        for begin in reversed(range(0, len(plan.steps), length)):
            shorter = plan._replace(steps=plan.steps[:begin] + plan.steps[begin + length:])
            if fails(shorter):
                plan = shorter
        length //= 2
    return plan
