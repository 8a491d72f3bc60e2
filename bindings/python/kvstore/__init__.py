"""Client for kvstore.  `Client` blocks, and `AsyncClient` is for asyncio.  Durations are seconds."""
from ._blocking import Client, Lease, Lock, View, Watch
from ._client import AsyncClient
from ._errors import (CompactedError, ConditionFailedError, KvstoreError, LeaseNotFoundError,
                      PermissionDeniedError, UnauthenticatedError, UnavailableError,
                      UnknownOutcomeError)
from ._leases import AsyncLease
from ._locks import AsyncLock
from ._txn import Condition, Delete, Get, Key, Operation, Put, Result, TxnResult
from ._types import Change, Item, Json, Prefix, Snapshot, Value
from ._view import AsyncView

__all__ = [
    "AsyncClient", "AsyncLease", "AsyncLock", "AsyncView", "Change", "Client", "CompactedError",
    "Condition", "ConditionFailedError", "Delete", "Get", "Item", "Json", "Key", "KvstoreError",
    "Lease", "LeaseNotFoundError", "Lock", "Operation", "PermissionDeniedError", "Prefix", "Put",
    "Result", "Snapshot", "TxnResult", "UnauthenticatedError", "UnavailableError",
    "UnknownOutcomeError", "Value", "View", "Watch",
]
