"""Goal: the packages work on a minimal Debian, from the installation to the purge.

Method: boots one machine with systemd.  The steps share it, because booting and installing take most
of the time.  The first and the last step are commands from docs/start/install.md.
"""
import json
import re
import shutil

from harness import ROOT, equal
from machines import PACKAGES, follow, higher_version, network, package

PAGE = "docs/start/install.md"
CONFIG = "/etc/kvstore/kvstore.json"
CLIENT = "kvstore-client --timeout 60s"


def logged(machine, priority, text):
    machine.wait_until(f"journalctl -u kvstore-server -p {priority}..{priority} -o cat | grep '{text}'")


def configure(machine, **keys):
    file = machine.root / CONFIG.lstrip("/")
    file.write_text(json.dumps(json.loads(file.read_text()) | keys))


def override(machine, settings):
    machine.run(f"""mkdir -p /etc/systemd/system/kvstore-server.service.d
        printf '[Service]\\n{settings}\\n' >/etc/systemd/system/kvstore-server.service.d/test.conf
        systemctl daemon-reload
        systemctl restart kvstore-server""")


def install(machine):
    shutil.copytree(PACKAGES, machine.root / "root/build/packages",
                    ignore=lambda _, names: [name for name in names if not name.endswith(".deb")])

    def run(script):
        first, _, rest = script.partition("systemctl enable")
        output = machine.run(first)
        equal(machine.run("systemctl list-units --all --no-legend 'kvstore*' --state=active"), "")
        equal(machine.show("UnitFileState"), "disabled")
        return output + machine.run(f"""kvstore-client() {{ command {CLIENT} "$@"; }}
                                        systemctl enable{rest}""")

    follow(PAGE, __file__, run, "## One node")
    machine.wait_until("systemctl status kvstore-server | grep 'Status: \"ok, leader\"'")
    logged(machine, "info", "^level=info module=server node=node1 msg=.ready")
    equal(machine.run("stat -c '%U %a' /var/lib/kvstore"), "kvstore 700\n")


def check_units(machine):
    equal(machine.run("systemd-analyze verify --man=no $(dpkg -L kvstore-server kvstore-client | grep systemd/system/)"), "")
    for unit in machine.root.glob("usr/lib/systemd/system/kvstore*.service"):
        report = machine.run(f"systemd-analyze security --offline=true --threshold=13 /usr/lib/systemd/system/{unit.name}")
        print(re.search(r"Overall exposure.*", report)[0])


def reload(machine):
    pid = machine.show("MainPID")
    configure(machine, log_level="loud")
    machine.run("systemctl reload kvstore-server", ok=False)
    logged(machine, "err", "/log_level")
    configure(machine, log_level="info", limits={"reads_max": 500})
    machine.run("systemctl reload kvstore-server")
    logged(machine, "warning", "need a restart: limits.reads_max")
    machine.wait_until("[[ $(systemctl is-active kvstore-server) == active ]]")
    equal(machine.show("MainPID"), pid)


def reload_with_a_credential(machine):
    machine.run("cd /etc/kvstore && kvstore-client cert init node1=127.0.0.1")
    configure(machine, tls={"clients": "optional", "ca_file": "credential:ca", "cert_file": "credential:cert",
                            "key_file": "credential:key"})
    credentials = "\\n".join(f"LoadCredential={name}:/etc/kvstore/certs/node1/{file}" for name, file in
                             (("ca", "ca.crt"), ("cert", "node.crt"), ("key", "node.key")))
    override(machine, credentials)
    machine.run("systemctl reload kvstore-server")
    configure(machine, tls={})


def mirror_with_credentials(machine):
    """Copies one keyspace to another.  The server still has the TLS of the previous step."""
    machine.run("systemctl start kvstore-mirror", ok=None)
    machine.wait_until("systemctl is-failed kvstore-mirror")
    equal([machine.show(name, "kvstore-mirror") for name in ("ExecMainStatus", "NRestarts")], ["2", "0"])
    machine.run(f"""{CLIENT} keyspace create copy --replicas 1
        umask 077 && mkdir /etc/kvstore/mirror && cd /etc/kvstore/mirror
        cp -r ../certs/root from && cp -r ../certs/root to
        echo 'MIRROR_OPTIONS="--from https://127.0.0.1:8081 --from-cacert from_ca.crt
          --to https://127.0.0.1:8081 --to-keyspace copy
          --to-cacert to_ca.crt --to-cert to_client.crt --to-key to_client.key"' >>../mirror.env
        systemctl start kvstore-mirror""")
    machine.wait_until(f"{CLIENT} --keyspace copy get greeting | grep hello")
    machine.run("systemctl stop kvstore-mirror")
    equal(machine.show("Result", "kvstore-mirror"), "success")


def recover_from(machine, signal, result):
    pid = machine.show("MainPID")
    machine.run(f"kill -{signal} {pid}")
    logged(machine, "warning", f"Failed with result .{result}")
    machine.wait_until(f"{CLIENT} get greeting | grep hello")
    assert machine.show("MainPID") != pid


def crash_and_hang(machine):
    recover_from(machine, "KILL", "signal")
    override(machine, "RestartSec=0\\nWatchdogSec=5")
    recover_from(machine, "STOP", "watchdog")
    override(machine, "")


def upgrade(workstation, machine):
    for name in ("server", "client"):
        higher_version(name, workstation.dir / "new")
    workstation.run("scp new/*.deb root@node1:")
    pid, config = machine.show("MainPID"), machine.run(f"cat {CONFIG}")
    assert "still runs the previous version" in machine.run("apt-get install ./*.deb")
    assert "+next" in machine.run("dpkg-query --show kvstore-server")
    equal((machine.show("MainPID"), machine.run(f"cat {CONFIG}")), (pid, config))
    machine.run("systemctl stop kvstore-server")
    equal(machine.show("Result"), "success")
    logged(machine, "info", "msg=.stopped")
    equal(machine.run(f"systemctl start kvstore-server; {CLIENT} get greeting"), "hello\n")


def load_a_plugin(workstation, machine):
    """The compiler runs on the workstation, with only the package's headers and CMake files."""
    workstation.run(f"""dpkg-deb --extract '{package('dev')}' sdk
        cmake -S '{ROOT}'/examples/log-minimal -B plugin -G Ninja -Dkvstore_DIR=$PWD/sdk/usr/lib/cmake/kvstore
        cmake --build plugin
        scp plugin/log-minimal.so root@node1:/usr/lib/kvstore/plugins""")
    machine.run("""apt-get install ./build/packages/kvstore-dev_*.deb
        kvstore-plugin-check log /usr/lib/kvstore/plugins/log-minimal.so --include 'symbol|manifest'
        kvstore-server --node-id n --set log.plugin=log-minimal --check-config
        rm /usr/lib/kvstore/plugins/log-minimal.so
        apt-get purge kvstore-dev""")


def remove(machine):
    pid = machine.show("MainPID")
    machine.run(f"""apt-get remove kvstore-server
                    test ! -e /proc/{pid} -a -f {CONFIG}""")
    follow(PAGE, __file__, machine.run, "## Removing the packages")
    machine.run(f"test ! -e {CONFIG} -a -f /var/lib/kvstore/node.json && id kvstore")
    equal(machine.run("find /etc/systemd /usr -name '*kvstore*' ! -name '*.service.d'"), "")


def test_from_install_to_purge():
    with network(1) as (workstation, machine):
        install(machine)
        check_units(machine)
        reload(machine)
        reload_with_a_credential(machine)
        mirror_with_credentials(machine)
        crash_and_hang(machine)
        load_a_plugin(workstation, machine)
        upgrade(workstation, machine)
        remove(machine)
