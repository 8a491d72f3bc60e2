"""Addresses, secrets and TLS files, in the forms that kvstore-client accepts."""
import ssl
from collections.abc import Mapping
from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path
from time import monotonic

from yarl import URL


def server_url(address: str, use_tls: bool, has_secret: bool) -> str:
    address = address.strip()
    try:
        url = URL(address if "://" in address else f"http{'s' if use_tls else ''}://{address}")
    except ValueError:
        url = URL()
    if url.user or url.password:
        raise ValueError("a server's URL must not contain a user or a password")
    if url.scheme not in ("http", "https") or not url.host or url.query or url.fragment:
        raise ValueError(f"invalid server {address!r}: use a URL such as http://127.0.0.1:8081")
    if has_secret and url.scheme == "http" and not _is_loopback(url.host):
        raise ValueError(f"refusing to send a credential to {url} in clear text: use TLS")
    return str(url).rstrip("/").removesuffix("/api/v1")


def _is_loopback(host: str) -> bool:
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def secret(environment: Mapping[str, str], name: str) -> str:
    """Returns the first line of the file in NAME_FILE that is not blank, or the variable NAME."""
    if not (path := environment.get(f"{name}_FILE")):
        return environment.get(name, "")
    with suppress(UnicodeError):
        for line in Path(path).read_text("utf-8-sig").split("\n"):
            if line.strip():
                return line
    raise ValueError(f"{name}_FILE: {path} is empty or not UTF-8")


class TlsFolder:
    """Follows the renewals of ca.crt, and optionally client.crt, client.key and crl.pem."""

    def __init__(self, folder: Path) -> None:
        self._files = [folder.absolute() / name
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
