"""The errors of calls."""
from typing import Any


class KvstoreError(Exception):
    """A call failed.  A write had no effect, unless this is an `UnknownOutcomeError`."""

    def __init__(self, message: str, code: str = "") -> None:
        super().__init__(message)
        self.code = code
        """A code of the HTTP API, such as "quota_exceeded", or of the library."""


class UnknownOutcomeError(KvstoreError):
    """A write was sent, and may or may not take effect."""

    idempotency_key = ""
    """Repeat the call with this key to complete the write, or to learn its result.

    After `update()`, read the key instead.
    """


class UnavailableError(KvstoreError):
    """No server could serve the call before the timeout."""


class ConditionFailedError(KvstoreError):
    """`if_revision` or `if_absent` does not hold."""


class CompactedError(KvstoreError):
    """The history that the call needs has been discarded."""


class LeaseNotFoundError(KvstoreError):
    """The lease has expired or was revoked."""


class UnauthenticatedError(KvstoreError):
    """The credential is missing or invalid."""


class PermissionDeniedError(KvstoreError):
    """The user may not do this."""


_CLASSES: dict[str, type[KvstoreError]] = {
    "precondition_failed": ConditionFailedError,
    "compacted": CompactedError,
    "lease_not_found": LeaseNotFoundError,
    "permission_denied": PermissionDeniedError,
}


def error_of(error: dict[str, Any], status: int) -> KvstoreError:
    kind = UnauthenticatedError if status == 401 else _CLASSES.get(error["code"], KvstoreError)
    return kind(error["message"], error["code"])


def unknown_outcome(cause: KvstoreError, idempotency_key: str, revision: int) -> UnknownOutcomeError:
    error = UnknownOutcomeError(f"the write may have happened: {cause}", "unknown_outcome")
    error.idempotency_key = f"{idempotency_key};revision={revision}"
    return error
