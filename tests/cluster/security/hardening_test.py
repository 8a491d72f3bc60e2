"""Goal: the systemd unit is valid and strict, and the server keeps secret options to itself.

Method: runs systemd-analyze on the unit, and the server with a plugin that has a secret option.
"""
import json
import os
import re
import tempfile
from pathlib import Path

from at_rest import SECRET_OPTION, Key, run
from harness import BUILD, ROOT, Cluster, equal

SERVER = BUILD / "bin/kvstore-server"
UNIT = ROOT / "deploy/kvstore-server.service"


def test_the_unit_is_valid_and_strict():
    with tempfile.TemporaryDirectory() as folder:
        unit = Path(folder, UNIT.name)
        unit.write_text(UNIT.read_text().replace("=kvstore-server ", f'="{SERVER.absolute()}" '))
        done = run("systemd-analyze", "verify", "--man=no", unit, text=True)
        assert done.returncode == 0 and UNIT.name not in done.stderr, done
    done = run("systemd-analyze", "security", "--offline=true", "--threshold=13", UNIT, text=True)
    print(re.search(r"Overall exposure level.*", done.stdout)[0])
    assert done.returncode == 0, done.stdout


def test_root_gets_a_warning():
    with Cluster() as cluster:
        cluster[0].stop()
        equal("running as root" in cluster[0].log(), os.geteuid() == 0)


def test_secret_options_are_hidden():
    def server(options, *flags, plugin=SECRET_OPTION.path, status=0, **environment):
        with tempfile.NamedTemporaryFile("w") as file:
            json.dump({"node_id": "n", "log": {"plugin": plugin, "options": options}}, file)
            file.flush()
            done = run(SERVER, "--config", file.name, *flags, text=True,
                       env=os.environ | SECRET_OPTION.environment | environment)
        assert done.returncode == status and "hunter2" not in done.stdout + done.stderr, done
        return json.loads(done.stdout)["log"]["options"] if status == 0 else done.stderr

    login, hidden = {"user": "u", "password": "hunter2"}, {"user": "u", "password": "***"}
    equal(server(login, "--print-config"), hidden)
    equal(server({"password": "hunter2"}, "--print-config", "--set=log.options.user=u"), hidden)
    equal(server({"user": "u"}, "--print-config",
                 KVSTORE_SET="log.options.password=hunter2"), hidden)
    equal(server(login, "--print-config", plugin="missing"), {"user": "***", "password": "***"})
    for bad in (["hunter2"], "hunter2" * 10):
        error = server({"password": bad}, status=2)
        assert '/log/options/password: the secret value "***"' in error, error
    for flag in ("log.options.password=hunter2", "storage.options.password=hunter2",
                 f"log.options={json.dumps(login)}"):
        error = server({}, "--check-config", "--set", flag, status=2)
        assert "/log/options/password is a secret" in error, error


def test_a_key_in_place_of_its_source_is_not_shown():
    key = Key()
    done = run(SERVER, "--node-id=n", "--print-config", f"--set=encryption.key={key.text}",
               text=True)
    assert "not the key itself" in done.stderr, done
    assert key.text[:8] not in done.stdout + done.stderr, done
