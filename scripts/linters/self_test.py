"""Goal: each linter reports a finding in a new file, and none in an old file, even a moved one.

Method: plants findings in a scratch repository with a unity build, and lints it.
"""
import os
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import history
from main import lint
from tools import LintError, output_of

CMAKE = """cmake_minimum_required(VERSION 3.25)
project(scratch CXX)
option(BUILD_TESTING "" ON)
file(GLOB sources src/*.cpp)
add_library(scratch ${sources})
target_include_directories(scratch PRIVATE include)
target_compile_definitions(scratch PRIVATE FLAG="a b")
target_compile_options(scratch PRIVATE -Werror -Wno-subobject-linkage -fno-gnu-unique)
"""


def bad_cpp(name):
    return f"inline double {name}(int a, int b) {{ return 1.0 * (a / b); }}\n"


def bad_go(name):
    return f'package p\n\nimport "fmt"\n\nfunc {name}() {{ fmt.Printf("%d", "{name}") }}\n'


# Every old file has findings.
OLD = {
    ".gitignore": "/build/\n",
    "CMakeLists.txt": CMAKE,
    "include/old.hpp": "#pragma once\n" + bad_cpp("old_header"),
    "src/old.cpp": '#include "old.hpp"\n' + bad_cpp("old_source"),
    "old.py": "import os\ndef untyped(x): return x\nwrong: int = ''\n",
    "old.js": "export function untyped(x) { return x + unknown; }\n",
    "go/go.mod": "module scratch\n\ngo 1.26\n",
    "go/old.go": bad_go("old"),
}
CLEAN = {
    "src/clean.cpp": '#include "old.hpp"\nconst char* clean() { return FLAG; }\n',
    "clean.py": "import old\ndef f() -> None:\n    old.untyped(1)\n",
    "clean.js": 'import { untyped } from "./old.js";\nuntyped(document?.title);\n',
    "clean.ts": "export const pid: number = process.pid;\n",
    "tests/untyped.py": "def f(x):\n    return x\n",
    "tests/untyped.js": "export function f(x) { return x; }\n",
    "go/clean.go": "package p\n",
}
# The file, its text, the tool, and the finding.
PLANTED = [
    ("src/new.cpp", bad_cpp("new_source"), "clang-tidy", "bugprone-integer-division"),
    ("src/null.cpp", "int null() { int* p = nullptr; return *p; }\n", "clang-tidy", "NullDereference"),
    ("include/used.hpp", "static_assert(FLAG[0]);\n" + bad_cpp("used"), "clang-tidy", "integer-division"),
    ("include/unused.hpp", bad_cpp("unused"), "clang-tidy", "bugprone-integer-division"),
    ("unbuilt.c", "int f(int a) { return a == a; }\n", "clang-tidy", "misc-redundant-expression"),
    ("broken.cpp", '#include "missing.hpp"\n', "clang-tidy", "file not found"),
    ("tests/new_test.py", "import sys\n", "ruff", "F401"),
    ("script", "#!/usr/bin/env python3\nprint(unknown)\n", "ruff", "F821"),
    ("a/run", "#!/usr/bin/python3 -B\nnumber: int = ''\n", "mypy", "assignment"),
    ("c/run.py", "from itertools import batched\nprint(batched)\n", "mypy", "attr-defined"),
    ("b/run.py", "def f(x):\n    return x + 1\n", "mypy", "no-untyped-def"),
    ("tests/new.js", "unknown();\n", "eslint", "no-undef"),
    ("unused.ts", "const unused: number = 1;\n", "eslint", "no-unused-vars"),
    ("types.js", "export const x = (1).toUpperCase();\n", "tsc", "TS2339"),
    ("types.ts", "export const x: number = '';\n", "tsc", "TS2322"),
    ("go/vet.go", bad_go("Vet"), "go vet", "wrong type"),
    ("go/sub/static.go", "package sub\n\nfunc unused() {}\n", "staticcheck", "U1000"),
]


def lines(word):
    return "".join(f"{word} = {number}\n" for number in range(20))


class SelfTest(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kvs lint "))).resolve()
        cache = self.enterContext(tempfile.TemporaryDirectory(prefix="kvs lint cache "))
        self.enterContext(mock.patch.dict(os.environ, XDG_CACHE_HOME=cache))
        self.git("init")
        self.write(OLD | {f"{name}.txt": lines(name) for name in "abcde"})
        self.base = self.commit()

    def git(self, *arguments):
        return output_of(["git", "-c", "user.name=test", "-c", "user.email=test@example.org", *arguments],
                         self.root, GIT_CONFIG_GLOBAL=os.devnull).strip()

    def write(self, files):
        for name, text in files.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)

    def move(self, old, new, added="// changed\n"):
        self.write({new: (self.root / old).read_text() + added})
        (self.root / old).unlink()

    def commit(self):
        self.git("add", "--all")
        self.git("commit", "--message=test")
        return self.git("rev-parse", "HEAD")

    def configure(self):
        output_of(["cmake", "-G", "Ninja", "-B", "build", "-DCMAKE_UNITY_BUILD=ON",
                   "-DCMAKE_EXPORT_COMPILE_COMMANDS=ON"], self.root)

    def lint(self):
        results = {}
        for tool, findings in lint(self.root, self.root / "build", self.base, [self.root]):
            results[tool] = results.get(tool, "") + findings
        return results

    def test_planted_findings_are_reported(self):
        self.write({name: text for name, text, *_ in PLANTED[::2]})
        self.commit()
        self.write({name: text for name, text, *_ in PLANTED[1::2]})
        self.write({"src/old.cpp": OLD["src/old.cpp"] + '#include "used.hpp"\n'})
        self.configure()
        results = self.lint()
        for name, _, tool, finding in PLANTED:
            with self.subTest(name):
                self.assertRegex(results[tool], rf"\b{name.removeprefix('go/')}\b(.*|\n.*){finding}")
        self.assertNotRegex("".join(results.values()), r"\bold\.")

    def test_old_files_and_clean_files_pass(self):
        self.write(CLEAN)
        self.move("src/old.cpp", "src/moved.cpp")
        self.configure()
        self.assertEqual(self.lint(), {tool: "" for _, _, tool, _ in PLANTED})

    def test_a_unit_that_passed_is_parsed_again_after_its_header_changes(self):
        self.write({"src/new.cpp": '#include "old.hpp"\ndouble half(Number a) { return 1.0 * (a / 2); }\n',
                    "include/old.hpp": "using Number = double;\n"})
        self.configure()
        self.assertEqual(self.lint(), {"clang-tidy": ""})
        self.write({"include/old.hpp": "using Number = int;\n"})
        for _ in range(2):
            self.assertIn("integer-division", self.lint()["clang-tidy"])

    def test_moved_files_stay_old(self):
        self.move("a.txt", "rewritten.txt")
        self.write({"b.txt": lines("other")})
        (self.root / "c.txt").unlink()
        self.commit()
        self.write({"rewritten.txt": lines("again"), "a.txt": lines("new"), "copy.txt": lines("e"),
                    "returned.txt": lines("c") + "changed\n"})
        self.move("b.txt", "rewritten first.txt")
        self.commit()
        self.move("d.txt", "not added.txt")
        self.write({"untracked.txt": lines("untracked"), "build/ignored.txt": lines("ignored")})
        self.assertEqual(history.new_files(self.root, self.base),
                         [self.root / "a.txt", self.root / "untracked.txt"])

    def test_nothing_passes_unchecked(self):
        self.write({"src/new.cpp": "int f();\n"})
        self.assertRaisesRegex(LintError, "scripts/build --tests", self.lint)
        self.assertRaisesRegex(LintError, "unshallow", history.new_files, self.root, "0" * 40)
        self.configure()
        with (mock.patch.object(history, "new_files", return_value=[self.root / "src/new.cpp"]),
              mock.patch.dict(os.environ, PATH=str(self.root))):
            self.assertRaisesRegex(LintError, "clang-tidy.* is missing", self.lint)


if __name__ == "__main__":
    unittest.main()
