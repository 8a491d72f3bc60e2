"""Goal: what a client does in the background survives its program's excesses.

Method: a driver opens more watches than it has descriptors, or cancels its calls before a login ends.
C++ has neither case: each lease has its own connection, and a login runs on the caller's thread.
"""
import time
from concurrent.futures import ThreadPoolExecutor

from harness import OVERHEAD, Cluster, equal
from languages import Driver, driver_command
from scenarios_test import Scenario

LANGUAGES = "python", "asyncio", "go", "typescript"
TTL = 12 * OVERHEAD


def check_crowd(language, host="localhost"):
    with Cluster() as (node,), Driver(language, 15 * OVERHEAD, SERVER=f"{host}:{node.http_port}") as driver:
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
    check_crowd("typescript", "127.0.0.1")  # Node.js then fails at another step


def check_logins(steps, timeout=9, **credential):
    def run(language):
        with Scenario() as scenario:
            scenario.run(language, False, steps, environment={"USER": "app"} | credential, timeout=timeout)

    for language in LANGUAGES:
        driver_command(language)
    with ThreadPoolExecutor() as pool:
        list(pool.map(run, LANGUAGES))


def test_a_login_outlasts_its_caller():
    check_logins(PASSWORD="app secret", steps=[
        {"delay": 1, "on": "/auth/login"},
        {"call": "get_within", "key": "app/a", "count": 900, "tries": 20, "returns": False}])


def test_a_login_passes_a_silent_server():
    check_logins(PASSWORD="app secret", timeout=60, steps=[
        {"fault": "hold", "on": "/auth/login"},
        {"call": "get_within", "key": "app/a", "count": 1100, "tries": 4 * OVERHEAD, "returns": False}])


def test_a_renewal_ignores_a_login_with_the_old_password():
    check_logins(PASSWORD_FILE="password", timeout=30, steps=[
        {"write": "password", "text": "app secret"},
        {"fault": "stall", "on": "/watch", "times": 1000},
        {"call": "lock", "key": "app/job", "ttl": 15 * OVERHEAD, "returns": 2},
        {"await": "/keepalive"},
        {"sleep": 4},  # the next renewal comes during the login
        {"delay": 1.8, "on": "/auth/login"},
        {"http": "PUT /auth/users/app", "body": {"password": "another"}},
        {"start": "get", "key": "app/a"},
        {"await": "/auth/login", "times": 2},
        {"write": "password", "text": "another"},
        {"delay": 0},
        {"await": "/keepalive", "times": 4}])


def test_a_burst_shares_a_failed_login():
    check_logins(PASSWORD="wrong", steps=[
        {"delay": 1.5, "on": "/auth/login"},
        {"call": "refusals", "key": "app/a", "count": 50, "returns": 50}])
