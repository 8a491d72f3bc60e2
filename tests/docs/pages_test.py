"""Goal: the commands in each page work as written, and print what the page shows.

Method: runs the page's blocks with real programs.  README.md has the conventions.
"""
from page import run_page


def test_readme():
    run_page("README.md")


def test_http_api():
    run_page("docs/develop/http-api.md")


def test_back_to_etcd():
    run_page("docs/operate/back-to-etcd.md")


def test_backup():
    run_page("docs/operate/backup.md")


def test_cluster():
    run_page("docs/operate/cluster.md")


def test_from_consul():
    run_page("docs/operate/from-consul.md")


def test_from_etcd():
    run_page("docs/operate/from-etcd.md")


def test_keyspaces():
    run_page("docs/operate/keyspaces.md")


def test_load():
    run_page("docs/operate/load.md")


def test_read_replicas():
    run_page("docs/operate/read-replicas.md")


def test_recovery():
    run_page("docs/operate/recovery.md")


def test_security():
    run_page("docs/operate/security.md")


def test_self_repair():
    run_page("docs/operate/self-repair.md")


def test_sizing():
    run_page("docs/operate/sizing.md")


def test_standby():
    run_page("docs/operate/standby.md")


def test_storage_engines():
    run_page("docs/operate/storage-engines.md")


def test_reference_etcd():
    run_page("docs/reference/etcd.md")


def test_reference_recovery():
    run_page("docs/reference/recovery.md")


def test_reference_routes():
    run_page("docs/reference/routes.md")


def test_reference_runbook():
    run_page("docs/reference/runbook.md")


def test_run_the_daemon():
    run_page("docs/start/run-the-daemon.md")
