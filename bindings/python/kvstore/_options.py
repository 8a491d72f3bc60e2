"""The constructor of both clients."""
import os
import ssl
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Literal
from urllib.parse import quote

from ._http import Connect
from ._settings import Secret, Settings, TlsFolder, check_timeout, server_url
from ._types import Document, duration


class Options(ABC):
    def __init__(self, servers: str | Sequence[str] | None = None, *, timeout: float = 15,
                 tls: str | Path | ssl.SSLContext | None = None, token: str | None = None, user: str | None = None,
                 password: str | None = None, keyspace: str | None = None, cluster: str | None = None,
                 consistency: Literal["linearizable", "lease", "stale"] | None = None,
                 max_staleness: float | None = None, read_nearest: bool = False,
                 zone: str | None = None, environment: Mapping[str, str] | None = None,
                 token_file: str | Path | None = None, concurrency: int = 64,
                 connect: Connect | None = None) -> None:
        """Checks the options, and sends nothing.

        Args:
            servers: URLs, as a list or separated by commas.  The default is http://127.0.0.1:8081.
            timeout: The limit for a request with all its retries.  A call can have its own.
            tls: A folder with ca.crt, and optionally client.crt, client.key and crl.pem.  Or a context.
            token: A service key or a session token.
            user: Logs in with `password`, and renews the session.
            keyspace: The keyspace of all calls.
            cluster: The cluster's id.  The default is that of the first response.
            consistency: That of reads.  The default is the server's, usually linearizable.
            max_staleness: How far a stale read may lag.
            read_nearest: Reads and watches use the nearest server, if possible in `zone`.
            environment: Replaces `os.environ`, whose `KVSTORE_*` variables supply missing options.
            token_file: A file with the token.  The client follows its changes.
            concurrency: Further calls wait.  Watches and leases do not count.
            connect: Replaces `socket.create_connection((host, port))`, for example to use a tunnel.
                The client adds TLS itself.
        """
        environment = os.environ if environment is None else environment
        servers = servers or environment.get("KVSTORE_SERVER") or "127.0.0.1:8081"
        tls = tls or environment.get("KVSTORE_TLS")
        if (token or token_file) and user:
            raise ValueError("give a token or a user, not both")
        if token and token_file:
            raise ValueError("give a token or a token file, not both")
        secret = None if user else _secret(environment, "TOKEN", token, token_file)
        user = "" if secret else user or environment.get("KVSTORE_USER", "")
        if user:
            secret = _secret(environment, "PASSWORD", password)
        if not secret if user else password:
            raise ValueError("a login needs both a user and a password")
        if max_staleness is not None and consistency != "stale":
            raise ValueError('max_staleness needs consistency="stale"')
        if concurrency < 1:
            raise ValueError(f"the concurrency is {concurrency}, but must be at least 1")
        addresses = servers.split(",") if isinstance(servers, str) else servers
        keyspace = keyspace or environment.get("KVSTORE_KEYSPACE")
        self._settings = Settings(
            servers=[*dict.fromkeys(server_url(address, bool(tls), bool(secret)) for address in addresses)],
            timeout=check_timeout(timeout),
            root="/api/v1" + (f"/keyspaces/{quote(keyspace, safe='')}" if keyspace else ""),
            cluster=(cluster or environment.get("KVSTORE_CLUSTER", "")).lower(),
            tls=_contexts(tls), user=user, secret=secret, concurrency=concurrency, connect=connect,
            zone=zone or environment.get("KVSTORE_ZONE", "") if read_nearest else None)
        self._read: Document = {} if consistency is None else {"consistency": consistency, "max_staleness": duration(max_staleness)}
        self._start()

    @abstractmethod
    def _start(self) -> None: ...


def _secret(environment: Mapping[str, str], name: str, text: str | None,
            path: str | Path | None = None) -> Secret | None:
    path = path or (None if text else environment.get(f"KVSTORE_{name}_FILE"))
    secret = Secret(text or environment.get(f"KVSTORE_{name}", ""), path, is_token=name == "TOKEN")
    return secret if secret.text() else None


@cache
def _default_context() -> ssl.SSLContext:
    return ssl.create_default_context()


def _contexts(tls: str | Path | ssl.SSLContext | None) -> Callable[[], ssl.SSLContext]:
    if not tls:
        return _default_context
    if "-----BEGIN" in str(tls):
        raise ValueError("tls takes a folder or an SSLContext, such as ssl.create_default_context(cadata=pem)")
    return TlsFolder(Path(tls)).context if isinstance(tls, str | os.PathLike) else lambda: tls
