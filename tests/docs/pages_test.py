"""Goal: the commands in each page work as written, and print what the page shows.

Method: runs the page's blocks with real programs.  README.md has the conventions.
"""
from page import run_page


def test_backup():
    run_page("docs/backup.md")


def test_data_model():
    run_page("docs/data-model.md")


def test_from_consul():
    run_page("docs/from-consul.md")


def test_datacenters():
    run_page("docs/datacenters.md")


def test_back_to_etcd():
    run_page("docs/back-to-etcd.md")


def test_from_etcd():
    run_page("docs/from-etcd.md")


def test_keyspaces():
    run_page("docs/keyspaces.md")


def test_load():
    run_page("docs/load.md")


def test_self_repair():
    run_page("docs/self-repair.md")


def test_operations():
    run_page("docs/operations.md")


def test_readme():
    run_page("README.md")


def test_read_replicas():
    run_page("docs/read-replicas.md")


def test_sizing():
    run_page("docs/sizing.md")


def test_cli():
    run_page("docs/cli.md")


def test_troubleshooting():
    run_page("docs/troubleshooting.md")


def test_security():
    run_page("docs/security.md")


def test_disaster_recovery():
    run_page("docs/disaster-recovery.md")
