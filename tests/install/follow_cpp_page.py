#!/usr/bin/python3 -B
"""Goal: the code in docs/reference/cpp-library.md compiles with the installed library, and works.
Method: puts it into main(), replaces only the servers, and runs it against a real node.

Usage: follow_cpp_page.py PREFIX [PAGE]
"""
import contextlib
import queue
import re
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from harness import Cluster, Program, equal, wait_for
from harness.blocks import blocks_of

PROJECT = """cmake_minimum_required(VERSION 3.25)
project(page LANGUAGES CXX)
set(CMAKE_CXX_STANDARD 20)
add_executable(program main.cpp)
"""
FRAME = """#include <iostream>
%s
using namespace std::chrono_literals;
void use(const std::string& value) { std::cout << value << std::endl; }
void use(const kvstore::client::Change& change) { use("changed " + change.item.key); }
void use(uint64_t, const std::string&, const std::string& value) { use("was " + value); }
void report(kvstore::client::ErrorKind, const std::string& message) { use(message); }
void celebrate() { use("swapped"); }
int main(int, char** argv) {
%s
}
"""


def source_of(blocks):
    code = "\n".join(block.text for block in blocks if block.words == ["cpp"])
    include, code = re.sub(r'"http://[^"]*"', "argv[1]", code).split("\n", 1)
    # A watch does not return, so it comes last.
    return FRAME % (include, "\n".join(sorted(code.split("\n\n"), key=lambda part: "->watch(" in part)))


def main():
    prefix, *page = map(Path, sys.argv[1:])
    blocks = blocks_of((page or [prefix / "share/doc/kvstore-server" / "docs/reference/cpp-library.md"])[0].read_text())
    with tempfile.TemporaryDirectory(prefix="kvs-cpp-page.") as folder:
        Path(folder, "main.cpp").write_text(source_of(blocks))
        Path(folder, "CMakeLists.txt").write_text(PROJECT + next(b.text for b in blocks if b.words == ["cmake"]))
        subprocess.run(["cmake", "-G", "Ninja", "-B", "build", f"-DCMAKE_PREFIX_PATH={prefix}"], cwd=folder, check=True)
        subprocess.run(["cmake", "--build", "build"], cwd=folder, check=True)
        with Cluster() as (node,):
            node.http("PUT", "/api/v1/kv/config/color", "blue")
            while node.status()["revision"] < 7:  # the page's condition
                node.http("PUT", "/api/v1/kv/k", "old")
            with Program([f"{folder}/build/program", f"http://127.0.0.1:{node.http_port}"]) as program:
                equal([program.receive() for _ in range(4)], ["old", "swapped", "was x", "blue"])

                def next_change():
                    node.http("PUT", "/api/v1/kv/app/name", "v")
                    with contextlib.suppress(queue.Empty):
                        return program.receive(0.1)
                equal(wait_for("the watch", next_change), "changed app/name")
            equal([node.http("GET", f"/api/v1/kv/{key}?raw=true")[1] for key in ("k", "report")], [b"v", b"done"])


main()
