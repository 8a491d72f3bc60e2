"""Goal: the rules of trials.py hold.  `scripts/soak --only damage` runs 1,000 trials."""
from harness import equal
from trials import TRIALS_PER_SITE, run_trials


def check(site):
    outcomes = run_trials(range(site * TRIALS_PER_SITE, site * TRIALS_PER_SITE + 4))
    equal((outcomes.total(), outcomes["FAILED"]), (4, 0))


def test_three_nodes():
    check(0)


def test_three_encrypted_nodes_on_sqlite():
    check(3)


def test_one_encrypted_node():
    check(2)
