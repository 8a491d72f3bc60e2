"""The constructor of both clients."""
import os
import re
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Literal, Self

from ._caller import Caller
from ._settings import TlsFolder, secret
from ._types import Document, duration


class Options(ABC):
    def __init__(self, servers: str | Sequence[str] | None = None, *, timeout: float = 15,
                 tls: str | Path | None = None, token: str | None = None, user: str | None = None,
                 password: str | None = None, keyspace: str | None = None, cluster: str | None = None,
                 consistency: Literal["linearizable", "lease", "stale"] | None = None,
                 max_staleness: float | None = None, read_nearest: bool = False,
                 zone: str | None = None, environment: Mapping[str, str] | None = None) -> None:
        """Checks the options, and sends nothing.

        Args:
            servers: URLs, as a list or separated by commas.  The default is http://127.0.0.1:8081.
            timeout: The limit for a request with all its retries.
            tls: A folder with ca.crt, and optionally client.crt, client.key and crl.pem.
            token: A service key or a session token.
            user: Logs in with `password`, and renews the session.
            keyspace: The keyspace of all calls.
            cluster: The cluster's id.  The default is that of the first response.
            consistency: That of reads.  The default is the server's, usually linearizable.
            max_staleness: How far a stale read may lag.
            read_nearest: Reads and watches use the nearest server, if possible in `zone`.
            environment: Replaces `os.environ`, whose `KVSTORE_*` variables supply missing options.
        """
        environment = os.environ if environment is None else environment
        servers = servers or environment.get("KVSTORE_SERVER") or "127.0.0.1:8081"
        tls = tls or environment.get("KVSTORE_TLS")
        if token and user:
            raise ValueError("give a token or a user, not both")
        token = "" if user else (token or secret(environment, "KVSTORE_TOKEN")).strip()
        user = "" if token else user or environment.get("KVSTORE_USER")
        password = password or (user and secret(environment, "KVSTORE_PASSWORD"))
        if bool(user) != bool(password):
            raise ValueError("a login needs both a user and a password")
        if not re.fullmatch("[!-~]*", token):
            raise ValueError("the token must consist of visible ASCII characters")
        if max_staleness is not None and consistency != "stale":
            raise ValueError('max_staleness needs consistency="stale"')
        if not 0 < timeout <= 86_400:
            raise ValueError(f"the timeout is {timeout}, but must be above 0 and at most 86400 seconds")
        self._new_caller = partial(
            Caller, servers.split(",") if isinstance(servers, str) else [*servers], timeout=timeout,
            keyspace=keyspace or environment.get("KVSTORE_KEYSPACE", ""),
            cluster=cluster or environment.get("KVSTORE_CLUSTER", ""),
            tls=TlsFolder(Path(tls)) if tls else None, token=token,
            login={"user": user, "password": password} if user else None,
            zone=zone or environment.get("KVSTORE_ZONE", "") if read_nearest else None)
        self._read: Document = {"consistency": consistency, "max_staleness": duration(max_staleness)}
        self._start()

    @classmethod
    def _like(cls, other: "Options") -> Self:
        client = cls.__new__(cls)
        client._new_caller, client._read = other._new_caller, other._read
        client._start()
        return client

    @abstractmethod
    def _start(self) -> None: ...
