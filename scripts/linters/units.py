"""Plans the translation units that clang-tidy parses to see the new C and C++ files.

The build compiles each target as one unity file.  Parsing headers takes most of the time, so the
units here are also one for each target, but they have only the sources that are needed.
"""
import functools
import hashlib
import json
import os
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tools import LintError

SOURCES = (".c", ".cpp")
HEADERS = (".h", ".hpp")
# For files that the build does not compile, such as programs that use an installed tree.
PUBLIC_INCLUDES = ("core/abi/include", "core/sdk/include", "client/include")


@dataclass(frozen=True)
class Target:
    name: str
    suffix: str  # of its sources
    flags: tuple[str, ...]


@functools.cache
def includes_of(file: Path) -> list[str]:
    return re.findall(r'^\s*#\s*include\s*["<](.+?)[">]', file.read_text(errors="replace"), re.M)


@functools.cache
def included_files(file: Path, folders: tuple[str, ...]) -> list[Path]:
    found = []
    for name in includes_of(file):
        paths = (os.path.normpath(os.path.join(folder, name)) for folder in (str(file.parent), *folders))
        found += [Path(path) for path in paths if os.path.isfile(path)][:1]
    return found


def reachable(source: Path, target: Target) -> set[Path]:
    """Returns the source and the files of this project that it includes, also indirectly."""
    flags = "\n".join(target.flags)
    folders = tuple(re.findall(r"^(?:-I|-isystem\n)(.+)", flags, re.M))
    seen, pending = set(), [source]
    while pending:
        if (file := pending.pop()) not in seen:
            seen.add(file)
            pending += included_files(file, folders)
    return seen


def fingerprint(root: Path, target: Target, sources: list[Path], checked: list[Path]) -> str:
    """Returns a hash of what decides a unit's findings.  It is the same in every clone."""
    files = sorted(set().union(*(reachable(source, target) for source in sources)))
    words = [*target.flags, *sources, *files, *sorted(set(files).intersection(checked))]
    digest = hashlib.sha256("\n".join(map(str, words)).replace(str(root), "").encode())
    for file in files:
        digest.update(hashlib.sha256(file.read_bytes()).digest())
    return digest.hexdigest()


def built_sources(build: Path) -> Iterator[tuple[Path, Target]]:
    database = build / "compile_commands.json"
    if not database.exists() or "BUILD_TESTING:BOOL=ON" not in (build / "CMakeCache.txt").read_text():
        raise LintError(f"{build} has no build with the tests: run scripts/build --tests")
    for entry in json.loads(database.read_text()):
        file, words = Path(entry["file"]), shlex.split(entry["command"])
        output = words.index("-o")
        # gcc's options for warnings and code generation are unknown to clang, or do not matter.
        flags = tuple(word for word in words[1:output] if not word.startswith(("-W", "-f")))
        target = Target(words[output + 1].partition(".dir/")[0], file.suffix, flags)
        for source in included_files(file, ()) if file.parent.name == "Unity" else [file]:
            if not source.is_relative_to(build):
                yield source, target


def alone(root: Path, file: Path) -> Target:
    # Only the standard headers of C++ have no suffix.
    is_c = file.suffix in (".c", ".h") and all("." in name for name in includes_of(file))
    suffix, standard = (".c", "c23") if is_c else (".cpp", "c++23")
    return Target(str(file), suffix,
                  (f"-std={standard}", *(f"-I{root / folder}" for folder in PUBLIC_INCLUDES)))


def plan(root: Path, build: Path, files: list[Path]) -> dict[Target, list[Path]]:
    """Returns the files to include in each unit, so that each of `files` is in at least one."""
    targets = dict(built_sources(build))
    targets |= {file: alone(root, file) for file in files
                if file.suffix in SOURCES and file not in targets}
    units: dict[Target, list[Path]] = {}
    unseen = set(files)
    # A header is checked inside a source that includes it: a new one if possible, or a short one.
    for source in sorted(targets, key=lambda file: (file not in files, file.stat().st_size)):
        if unseen and (seen := unseen & reachable(source, targets[source])):
            units.setdefault(targets[source], []).append(source)
            unseen -= seen
    return units | {alone(root, header): [header] for header in sorted(unseen)}
