"""Goal: the packages follow Debian's policy, and their documents are complete.

Method: runs lintian, and reads the unpacked packages.
"""
import re
import tempfile
from pathlib import Path

from harness import BUILD, ROOT, equal
from machines import PACKAGES, follow, package, shell


def test_lintian_finds_nothing():
    print(shell(f"lintian --allow-root --fail-on error,warning '{PACKAGES}'/*.deb"))


def test_documents_are_complete():
    with tempfile.TemporaryDirectory(prefix="kvs-files.") as folder:
        for name in ("server", "client"):
            shell(f"dpkg-deb --extract '{package(name)}' {folder}")
        share = Path(folder, "usr/share")
        documents = share / "doc/kvstore-server"
        equal(*({path.name for path in (top / "docs").iterdir()} for top in (documents, ROOT)))

        manual = shell(f"MANWIDTH=200 man --local-file {share}/man/man1/kvstore-client.1.gz")
        for pattern in (r"kvstore-client member add \[OPTIONS\] NAME ADDRESS\s+Add a node to the cluster",
                        r"\n +--learner Excludes: --host-only\s+Keep the node",
                        r"kvstore-client cert rotate-ca "):
            assert re.search(pattern, manual), pattern

        equal(shell(f"""source {share}/bash-completion/completions/kvstore-client
                        complete -p kvstore-client""").split()[-1], "kvstore-client")
        assert (share / "zsh/vendor-completions/_kvstore-client").read_text().startswith("#compdef ")
        equal(shell(f"""fish --no-config -c 'source {share}/fish/vendor_completions.d/kvstore-client.fish
                        complete -C "kvstore-client mem"'""").split()[0], "member")

        notice = (documents / "copyright").read_text()
        for vendored in ROOT.glob("plugins/**/vendor/*/LICENSE"):
            holders = re.findall(r"Copyright \([cC]\) (.*)", vendored.read_text())
            assert holders and all(holder in notice for holder in holders), \
                f"add {vendored.parent} to deploy/debian/copyright"


def test_debug_symbols_match_the_program():
    with tempfile.TemporaryDirectory(prefix="kvs-files.") as folder:
        shell(f"dpkg-deb --extract '{package('client')}' {folder}")
        kind = shell(f"file {folder}/usr/bin/kvstore-client")
    assert kind.endswith(", stripped\n"), kind
    build_id = re.search(r"BuildID\[\w+\]=(\w\w)(\w+)", kind).expand(r"\1/\2.debug")
    assert build_id in shell(f"dpkg-deb --contents '{PACKAGES}'/kvstore-client-dbgsym_*.ddeb")


def test_built_programs_load_no_library_from_the_working_directory():
    with tempfile.TemporaryDirectory(prefix="kvs-files.") as folder:
        for name in "libstdc++.so.6", "libleveldb.so.1d":
            Path(folder, name).write_text("not a library")
        for program in "server", "client", "etcd", "plugin-check":
            shell(f"'{BUILD.resolve()}/bin/kvstore-{program}' --help", cwd=folder)
        assert "on LevelDB" in shell(f"'{BUILD.resolve()}/bin/kvstore-server' --list-plugins", cwd=folder)


def test_install_from_source():
    with tempfile.TemporaryDirectory(prefix="kvs-files.") as folder:
        Path(folder, "build").symlink_to(BUILD.resolve())
        follow("docs/start/install.md", __file__, lambda script: shell(f"HOME={folder}\n{script}", cwd=folder))
