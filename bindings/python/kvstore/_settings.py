"""Addresses, secrets and TLS files, in the forms that kvstore-client accepts."""
import re
import ssl
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_address
from pathlib import Path
from time import monotonic
from urllib.parse import quote, urlsplit

from ._http import Connect


@dataclass(frozen=True)
class Settings:
    servers: list[str]
    timeout: float
    root: str  # the path of the API
    cluster: str
    tls: Callable[[], ssl.SSLContext]
    user: str
    secret: Secret | None  # the password of the user, or a token
    zone: str | None  # None unless reads go to the nearest server
    concurrency: int
    connect: Connect | None


def server_url(address: str, use_tls: bool, has_secret: bool) -> str:
    address = address.strip()
    if "@" in address:
        raise ValueError("a server's URL must not contain a user or a password")
    try:
        parts = urlsplit(address if "://" in address else f"http{'s' if use_tls else ''}://{address}")
        host, port = (parts.hostname or "").encode("idna").decode(), parts.port
    except ValueError:
        host = ""
    if not re.fullmatch("[!-~]+", host) or parts.scheme not in ("http", "https") or parts.query or parts.fragment:
        raise ValueError(f"invalid server {address!r}: use a URL such as http://127.0.0.1:8081")
    url = f"{parts.scheme}://" + (f"[{host}]" if ":" in host else host)
    if port not in (None, 80 if parts.scheme == "http" else 443):
        url += f":{port}"
    if has_secret and parts.scheme == "http" and not _is_loopback(host):
        raise ValueError(f"refusing to send a credential to {url} in clear text: use TLS")
    return url + quote(parts.path, safe="/%:!$&'()*+,;=").rstrip("/").removesuffix("/api/v1")


def check_timeout(timeout: float) -> float:
    if not 0 < timeout <= 86_400:
        raise ValueError(f"the timeout is {timeout}, but must be above 0 and at most 86400 seconds")
    return timeout


def _is_loopback(host: str) -> bool:
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def path_of(name: str | Path) -> Path:
    """Follows "Paths" in docs/reference/input-formats.md, for variables that no shell has expanded."""
    text = str(name).removesuffix("\r")
    return Path(name if Path(name).exists() else Path(text).expanduser() if text.startswith("~/") else text).absolute()


class Secret:
    """A token or a password.  In a file, it is the first line that is not blank."""

    def __init__(self, text: str, path: str | Path | None, is_token: bool) -> None:
        self._path, self._is_token = path_of(path) if path else Path(), is_token
        self._text, self._read_at = self._read() if path else self._checked(text), monotonic()
        self.follows_file = bool(path) and self._path.is_file()  # a pipe can be read only once

    def text(self, max_age: float = 1) -> str:
        if self.follows_file and monotonic() >= self._read_at + max_age:
            self._read_at = monotonic()
            with suppress(OSError, ValueError):  # the file may be half replaced
                self._text = self._read()
        return self._text

    def _read(self) -> str:
        with suppress(UnicodeError):
            for line in self._path.read_text("utf-8-sig").split("\n"):
                if line.strip():
                    return self._checked(line)
        raise ValueError(f"the {'token' if self._is_token else 'password'} file {self._path} is empty or not UTF-8")

    def _checked(self, text: str) -> str:
        if self._is_token and not re.fullmatch("[!-~]*", text := text.strip()):
            source = f" in {self._path}" if self._path.name else ""
            raise ValueError(f"the token{source} must consist of visible ASCII characters, without spaces")
        return text


class TlsFolder:
    """Follows the renewals of ca.crt, and optionally client.crt, client.key and crl.pem."""

    def __init__(self, folder: Path) -> None:
        self._files = [path_of(folder) / name
                       for name in ("ca.crt", "client.crt", "client.key", "crl.pem")]
        self._stamps: list[int] = []
        try:
            self._load()
        except OSError as error:
            raise ValueError(f"cannot use ca.crt, client.crt and client.key in {folder}: {error}") from None

    def context(self) -> ssl.SSLContext:
        if monotonic() > self._checked + 1:
            with suppress(OSError):  # a renewal may have replaced only one file so far
                self._load()
        return self._context

    def _load(self) -> None:
        self._checked = monotonic()
        stamps = [file.stat().st_ctime_ns if file.exists() else 0 for file in self._files]
        if stamps == self._stamps:
            return
        authority, certificate, key, revocations = self._files
        context = ssl.create_default_context(cafile=authority)
        if certificate.exists():
            context.load_cert_chain(certificate, key)
        if revocations.exists():
            context.load_verify_locations(revocations)
            context.verify_flags |= ssl.VERIFY_CRL_CHECK_LEAF
        self._context, self._stamps = context, stamps
