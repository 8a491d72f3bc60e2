"""Assertions, and waiting for a condition."""
import contextlib
import http.client
import time

import grpc

from .environment import TIMEOUT


def wait_for(what, condition, timeout=TIMEOUT):
    """Returns the first true result of `condition`, ignoring failed requests."""
    deadline, last_error = time.monotonic() + timeout, None
    while time.monotonic() < deadline:
        try:
            if result := condition():
                return result
        except (OSError, grpc.RpcError, http.client.IncompleteRead) as error:
            last_error = error
        time.sleep(0.05)
    raise AssertionError(f"timed out waiting for {what}") from last_error


def equal(actual, expected):
    assert actual == expected, f"got {actual!r:.2000}, expected {expected!r:.2000}"


@contextlib.contextmanager
def fails(code, text=None):
    """Expects a gRPC error with a code such as "NOT_FOUND", and with exactly this text if given."""
    try:
        yield
    except grpc.RpcError as error:
        equal((error.code().name, error.details()), (code, text or error.details()))
    else:
        raise AssertionError(f"the call succeeded, expected {code}")
