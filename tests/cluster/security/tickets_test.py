"""Goal: a ticket allows one snapshot download, with no more rights than its holder still has.

Method: uses tickets without a credential: twice, on other routes, and after each kind of revocation.
"""
import json
import tempfile
from pathlib import Path

from guarded import call, guarded, succeed
from harness import equal
from harness.pki import Pki, write


def ticket_of(client):
    return succeed(client, "POST", "/auth/ticket")["ticket"]


def download(node, ticket):
    """Returns "ok" or the code of the error."""
    status, body = node.anonymous.http("GET", "/api/v1/admin/snapshot?ticket=" + ticket)
    return "ok" if status == 200 else json.loads(body)["error"]["code"]


def test_one_download():
    pki = Pki()
    with tempfile.TemporaryDirectory() as folder:
        audit = Path(folder) / "audit.log"
        with guarded({"audit.file": str(audit), "log_level": "debug"}, pki=pki) as node:
            user = node.user(capabilities=["backup"])
            tickets = [ticket_of(user), ticket_of(node.anonymous.using(tls=pki.user(user.user)))]
            for ticket in tickets:
                equal(call(node.anonymous, "GET", "/cluster/status?ticket=" + ticket)[0], 400)
                equal(call(node.anonymous.using(authorization="Bearer " + ticket),
                           "GET", "/admin/snapshot")[0], 401)
                equal([download(node, ticket), download(node, ticket)], ["ok", "invalid_token"])
            node.root.stop()
            output = node.root.log() + audit.read_text()
        assert not any(ticket in output for ticket in tickets)
        lines = [json.loads(line) for line in audit.read_text().splitlines()]
        equal(sorted((line["do"], line["via"]) for line in lines if line.get("user") == user.user),
              [(action, via) for action in ("auth.ticket", "snapshot")
               for via in ("certificate", "key")])


def test_a_revoked_certificate():
    pki = Pki()
    with guarded(pki=pki) as node:
        user = node.user(capabilities=["backup"])
        revoked, valid = pki.user(user.user), pki.user(user.user)
        of_certificate, of_key = ticket_of(node.anonymous.using(tls=revoked)), ticket_of(user)
        write(node.root.tls_dir / "crl.pem", pki.crl(revoked / "client.crt"))
        node.root.reload()
        equal([download(node, of_certificate), download(node, of_key)], ["invalid_token", "ok"])
        equal(download(node, ticket_of(node.anonymous.using(tls=valid))), "ok")


def test_revocation():
    with guarded() as node:
        user = node.user(capabilities=["backup"], password="secret")
        login = succeed(node.anonymous, "POST", "/auth/login", {"user": user.user, "password": "secret"})
        session = user.using(authorization="Bearer " + login["token"])
        of_session, of_key, other_of_key = ticket_of(session), ticket_of(user), ticket_of(user)
        succeed(session, "POST", "/auth/logout")
        equal(download(node, of_session), "invalid_token")
        succeed(node.root, "PUT", f"/auth/roles/{user.user}", {"capabilities": []})
        equal(download(node, of_key), "permission_denied")
        succeed(node.root, "DELETE", f"/auth/users/{user.user}")
        equal(download(node, other_of_key), "invalid_token")

        succeed(node.root, "PUT", "/auth", {"state": "off"})
        of_nobody = ticket_of(node.anonymous)
        node.turn_on()
        equal(download(node, of_nobody), "unauthenticated")
