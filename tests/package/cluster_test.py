"""Goal: docs/start/install.md leads to a secured cluster with backups, and docs/operate/upgrade.md keeps it serving.

Method: runs both pages on a workstation with three booted machines.  A client writes during the
upgrade, the rollback and the change of the engine.
"""
from harness import equal
from machines import follow, higher_version, network, package

WRITER = """
(
  count=0
  until [[ -e done ]]; do
    kvstore-client --tls certs/root --server https://node1:8081,https://node2:8081,https://node3:8081 \\
      put "written/$((++count))" x >/dev/null
    sleep 0.2
  done
  echo $count >count
) &
writer=$!
trap 'touch done' EXIT
"""


def test_install_and_upgrade():
    with network(3) as (workstation, *machines):
        follow("docs/start/install.md", __file__, workstation.run)

        workstation.run(f"mkdir old && cp '{package('server')}' '{package('client')}' old")
        for name in ("server", "client"):
            higher_version(name, workstation.dir / "new")
        follow("docs/operate/upgrade.md", __file__,
               lambda script: workstation.run(f"{WRITER}\n{script}\ntouch done\nwait $writer"),
               then="docs/operate/storage-engines.md")
        get = "curl -fsS --retry 5 --cacert certs/root/ca.crt --cert certs/root/client.crt --key certs/root/client.key"
        assert "storage-sqlite" in workstation.run(f"{get} https://node3:8081/api/v1/cluster/status")
        assert '"agree":true' in workstation.run(f"{get} https://node3:8081/api/v1/admin/hash")

        keys = workstation.run("kvstore-client --tls certs/root --server https://node3:8081 "
                               "list --all --keys-only --prefix written/")
        equal(keys.count("written/"), int((workstation.dir / "count").read_text()))
        for machine in machines:
            assert "+next" in machine.run("dpkg-query --show kvstore-server")
            # The path of a replaced program ends with " (deleted)".
            equal(machine.run(f"readlink /proc/{machine.show('MainPID')}/exe"), "/usr/bin/kvstore-server\n")
            equal(machine.show("NRestarts"), "0")
