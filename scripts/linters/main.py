"""Runs each linter on the new files of its language.  See README.md."""
import functools
import hashlib
import json
import os
import re
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

import history
import tools
import units
from tools import HERE, LintError

BASE = "13035e6c"

# The first line of a finding, such as "a.cpp:1:2: warning: ..." or "a.ts(1,2): error ...".
FINDING = re.compile(r"^(?=\S)(?!.*: note: )(.+?)(?::\d+(?::\d+)?|\(\d+,\d+\)): ", re.M)
TEST = re.compile(r"(^|/)tests?/|(^|/)(test_[^/]*|conftest\.py)$|[_.]test\.\w+$")


@dataclass
class Job:
    tool: str
    command: tools.Command
    cwd: Path
    variables: dict[str, str] = field(default_factory=dict)
    stamp: Callable[[], Path] | None = None  # the file that exists if the current input has passed


def groups(files: Iterable[Path], key: Callable[[Path], Path]) -> dict[Path, list[Path]]:
    result: dict[Path, list[Path]] = {}
    for file in files:
        result.setdefault(key(file), []).append(file)
    return result


def is_python(file: Path) -> bool:
    with file.open("rb") as stream:
        return file.suffix in (".py", ".pyi") or bool(re.match(rb"#!.*\bpython", stream.readline(200)))


def go_module(file: Path) -> Path:
    for folder in file.parents:
        if (folder / "go.mod").exists():
            return folder
    raise LintError(f"{file} is not in a Go module: add a go.mod")


@dataclass
class Linters:
    root: Path
    build: Path
    files: list[Path]
    scratch: Path

    def with_suffix(self, *suffixes: str) -> list[Path]:
        return [file for file in self.files if file.suffix in suffixes]

    def without_tests(self, files: list[Path]) -> list[Path]:
        return [file for file in files if not TEST.search(str(file.relative_to(self.root)))]

    def c_and_cpp(self) -> Iterator[Job]:
        if not (files := self.with_suffix(*units.SOURCES, *units.HEADERS)):
            return
        config = HERE / "clang-tidy.yml"
        checker = tools.output_of(["clang-tidy-22", "--version"], HERE) + config.read_text()
        stamps = tools.cache() / "clang-tidy" / hashlib.sha256(checker.encode()).hexdigest()
        stamps.mkdir(parents=True, exist_ok=True)

        def stamp(target: units.Target, sources: list[Path]) -> Path:
            return stamps / units.fingerprint(self.root, target, sources, files)
        for number, (target, sources) in enumerate(units.plan(self.root, self.build, files).items()):
            # The static analyzer examines included sources only in a file with this name.
            unit = self.scratch / f"UnifiedSource{number}{target.suffix}"
            unit.write_text("".join(f'#include "{source}"\n' for source in sources))
            yield Job("clang-tidy", ["clang-tidy-22", "--quiet", f"--config-file={config}",
                                     unit, "--", *target.flags, "-fno-caret-diagnostics"], self.root,
                      stamp=functools.partial(stamp, target, sources))

    def python(self) -> Iterator[Job]:
        if not (files := list(filter(is_python, self.files))):
            return
        yield Job("ruff", [tools.ruff(), "check", "--quiet", "--no-cache", "--output-format=concise",
                           "--config", HERE / "ruff.toml", *files], self.root)
        # Folders are checked apart, because modules in different folders may have the same name.
        for number, group in enumerate(groups(self.without_tests(files), lambda f: f.parent).values()):
            mypy: list[str | Path] = [tools.python(), "-m", "mypy"]
            # Scripts run on Debian 12's Python.  mypy does not search beside one whose name lacks ".py".
            if not group[0].with_name("py.typed").exists():
                mypy = ["env", f"MYPYPATH={group[0].parent}", *mypy, "--python-version=3.11"]
            yield Job("mypy", [*mypy, "--config-file", HERE / "mypy.ini",
                               f"--cache-dir={self.scratch}/mypy{number}", *group], self.root)

    def javascript(self) -> Iterator[Job]:
        if not (files := self.with_suffix(".js", ".mjs", ".cjs", ".ts", ".mts", ".cts")):
            return
        modules = tools.node_modules()
        # The configuration finds its imports only beside node_modules.
        config = shutil.copy(HERE / "eslint.config.mjs", modules.parent)
        yield Job("eslint", [modules / ".bin/eslint", "--max-warnings=0", "--config", config, *files],
                  self.root)
        if sources := self.without_tests(files):
            project = self.scratch / "tsconfig.json"
            project.write_text(json.dumps({
                "extends": str(HERE / "tsconfig.json"), "files": list(map(str, sources)),
                "compilerOptions": {"typeRoots": [str(modules / "@types")]}}))
            yield Job("tsc", [modules / ".bin/tsc", "--pretty", "false", "--project", project], self.root)

    def go(self) -> Iterator[Job]:
        for module, files in groups(self.with_suffix(".go"), go_module).items():
            packages = sorted({file.parent for file in files})
            variables = tools.go_environment()
            yield Job("go vet", ["go", "vet", *packages], module, variables)
            yield Job("staticcheck", ["staticcheck", *packages], module, variables)

    def findings(self, job: Job) -> str:
        """Runs a job and returns its findings in new files, or all its output if it broke."""
        stamp = job.stamp() if job.stamp else None
        if stamp and stamp.exists():
            return ""
        done = tools.run(job.command, job.cwd, **job.variables)
        output = done.stdout + done.stderr
        starts = list(FINDING.finditer(output))
        # clang-tidy fails only if it cannot compile.  The others also fail for a finding.
        if done.returncode != 0 and (job.tool == "clang-tidy" or not starts):
            return output or f"exit status {done.returncode}\n"
        ends = [*(start.start() for start in starts), len(output)][1:]
        found = "".join(output[start.start():end] for start, end in zip(starts, ends, strict=True)
                        if (file := (job.cwd / start[1]).resolve()) in self.files or not file.exists())
        if stamp and job.stamp and not found and job.stamp() == stamp:  # a file may have been edited meanwhile
            stamp.touch()
        return found


def lint(root: Path, build: Path, base: str, paths: list[Path]) -> Iterator[tuple[str, str]]:
    """Yields the tool and the findings of each job for the new files below `paths`."""
    files = [file for file in history.new_files(root, base)
             if any(map(file.is_relative_to, paths)) and "vendor" not in file.relative_to(root).parts]
    with tempfile.TemporaryDirectory() as scratch, ThreadPoolExecutor(os.cpu_count()) as pool:
        linters = Linters(root, build, files, Path(scratch))
        jobs = [*linters.c_and_cpp(), *linters.python(), *linters.javascript(), *linters.go()]
        yield from zip((job.tool for job in jobs), pool.map(linters.findings, jobs), strict=True)


def main() -> None:
    build = Path(os.environ.get("KVS_BUILD", tools.ROOT / "build")).resolve()
    passed: dict[str, bool] = {}
    try:
        paths = [Path(name).resolve(strict=True) for name in sys.argv[1:]]
        for tool, findings in lint(tools.ROOT, build, BASE, paths or [tools.ROOT]):
            print(findings, end="", flush=True)
            passed[tool] = passed.get(tool, True) and not findings
    except (LintError, OSError) as error:
        sys.exit(f"scripts/lint: {error}")
    print(", ".join(f"{tool}: {'ok' if ok else 'FAILED'}" for tool, ok in passed.items())
          or "no new files to lint")
    sys.exit(0 if all(passed.values()) else 1)


if __name__ == "__main__":
    main()
