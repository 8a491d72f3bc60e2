"""Goal: programs report their version and commit, and the status shows who holds the feature level.

Method: real programs are asked.  cmake/KvsCommit.cmake is tested in a small project of its own, in
each kind of source tree.
"""
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from harness import BUILD, CLIENT, ROOT, Cluster, equal

PROJECT = """cmake_minimum_required(VERSION 3.25)
project(probe CXX)
include(cmake/KvsCommit.cmake)
add_executable(probe probe.cpp)
target_link_libraries(probe kvstore_commit)
"""
PROBE = '#include <cstdio>\n#include "base/commit.hpp"\nint main() { puts(kvstore::source_commit()); }'


def run(*command, cwd=None):
    return subprocess.check_output(command, cwd=cwd, text=True).strip()


def test_programs_and_plugins_agree():
    version = re.search(r"project\(kvstore VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text())[1]
    with Cluster() as (server,):
        node = server.status()["node"]
    equal({node["version"]} | {plugin["version"] for plugin in node["plugins"]}, {version})
    assert re.fullmatch(r"[0-9a-f]{40}|unknown", node["commit"]), node
    for program in "kvstore-server", "kvstore-client", "kvstore-plugin-check":
        line = re.sub(r", ABI \S+", "", run(BUILD / "bin" / program, "--version"))
        equal(line, f"{program} {version} (commit {node['commit']})")


def test_every_member_reports_a_hold():
    cluster = Cluster(3)
    cluster[1].flags.append("--hold-feature-level")
    with cluster:
        for node in cluster.nodes:
            client = [CLIENT, "--server", f"127.0.0.1:{node.http_port}"]
            run(*client, "put", "key", "value")
            run(*client, "get", "key")
            level = node.status()["members"][0]["feature_level_max"]
            for way in client, [client[0], "--protocol", "grpc", "--server", node.address]:
                row = run(*way, "feature-level", "status").split()[-3:]
                equal(row, [str(level)] * 2 + ["node2"])
            equal(run(*client, "feature-level", "raise"), f"OK feature level {level} (was {level})")


def test_the_commit_is_right_in_every_kind_of_tree():
    with tempfile.TemporaryDirectory() as name:
        tree = Path(name) / "a tree"
        for file in ".gitattributes", "cmake/KvsCommit.cmake", "core/base/commit.hpp":
            (tree / file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / file, tree / file)
        # In an archive of this project, the placeholder has been replaced.
        script = tree / "cmake/KvsCommit.cmake"
        script.write_text(re.sub(r"\[\[[0-9a-f]{40}\]\]", "[[$Format:%H$]]", script.read_text()))
        (tree / "CMakeLists.txt").write_text(PROJECT)
        (tree / "probe.cpp").write_text(PROBE)

        def git(*arguments):
            return run("git", "-c", "user.name=test", "-c", "user.email=test@kvstore.invalid",
                       *arguments, cwd=tree)

        def commit():
            git("commit", "-q", "--allow-empty", "--message", "test")
            return git("rev-parse", "HEAD")

        def build(source):
            """Returns the reported commit and the compiled files."""
            if not (source / "build").exists():
                run("cmake", "-G", "Ninja", "-B", "build", cwd=source)
            compiled = re.findall(r"Building .*/(\S+)\.o", run("ninja", cwd=source / "build"))
            return run(source / "build/probe"), compiled

        git("init", "-q")
        git("add", ".")
        first = commit()
        equal(build(tree)[0], first)
        equal(build(tree), (first, []))
        second = commit()
        equal(build(tree), (second, ["commit.cpp"]))

        # These lie inside a checkout of another commit.
        git("worktree", "add", "-q", "--detach", "worktree")
        git("clone", "-q", "--depth=1", tree.as_uri(), "shallow")
        git("archive", "--prefix=archive/", "--output=archive.tar", "HEAD")
        run("tar", "-xf", "archive.tar", cwd=tree)
        shutil.copytree(tree / "shallow", tree / "plain", ignore=shutil.ignore_patterns(".git"))
        commit()
        equal([build(tree / kind)[0] for kind in ("worktree", "shallow", "archive", "plain")],
              [second, second, second, "unknown"])
