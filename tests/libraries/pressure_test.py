"""Goal: what a client does in the background survives its program's excesses.

Method: a driver opens more watches than it has descriptors, or cancels its calls before a login ends.
C++ has neither case: each lease has its own connection, and a login runs on the caller's thread.
"""
import time

from harness import OVERHEAD, Cluster, equal
from languages import Driver
from scenarios_test import Scenario

LANGUAGES = "python", "asyncio", "go", "typescript"
TTL = 12 * OVERHEAD


def check_crowd(language):
    with Cluster() as (node,), Driver(language, 15 * OVERHEAD, SERVER=f"localhost:{node.http_port}") as driver:
        driver.call("lock", key="job", ttl=TTL)
        driver.call("crowd", key="quiet", count=1100)
        time.sleep(TTL + 1)
        equal(driver.call("guarded_put", key="a"), True)


def test_watches_leave_descriptors_in_python():
    check_crowd("python")


def test_watches_leave_descriptors_in_asyncio():
    check_crowd("asyncio")


def test_watches_leave_descriptors_in_go():
    check_crowd("go")


def test_watches_leave_descriptors_in_typescript():
    check_crowd("typescript")


def test_a_login_outlasts_its_caller():
    for language in LANGUAGES:
        with Scenario() as scenario:
            scenario.run(language, False, environment={"USER": "app", "PASSWORD": "app secret"}, steps=[
                {"delay": 1, "on": "/auth/login"},
                {"call": "get_within", "key": "app/a", "count": 900, "tries": 12, "returns": False}])


def test_a_burst_shares_a_failed_login():
    for language in LANGUAGES:
        with Scenario() as scenario:
            scenario.run(language, False, environment={"USER": "app", "PASSWORD": "wrong"}, steps=[
                {"delay": 2, "on": "/auth/login"},
                {"call": "refusals", "key": "app/a", "count": 50, "returns": 50}])
