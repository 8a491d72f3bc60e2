"""Runs programs, and installs the linters that Debian lacks or has in another version."""
import fcntl
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Sequence
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
TOOLS = ROOT / "build-lint"

CLANG_FORMAT = "14.0.6"  # each version formats differently
RUFF = "0.17.8"
# The versions that the client libraries require.  Debian's are older.
PYTHON, NODE = "python3.15", 26
HTTPTOOLS = "httptools==0.9.0"
PYTHON_PACKAGES = [HTTPTOOLS, "pytest==9.2.0", "mypy==2.5.0", "cryptography==51.0.1"]
GO = "go1.27.5"
STATICCHECK = "v0.8.2"

Command = Sequence[str | Path]


class LintError(Exception):
    """The files could not be checked."""


def cache() -> Path:
    """Returns the directory that all clones share, like cache_dir in scripts/common.sh."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "kvstore"


def run(command: Command, cwd: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    try:
        return subprocess.run(command, cwd=cwd, env=os.environ | variables, capture_output=True,
                              text=True, errors="replace", check=False)
    except FileNotFoundError as error:
        raise LintError(f"{error.filename} is missing: run scripts/install-deps --lint") from None


def output_of(command: Command, cwd: Path, **variables: str) -> str:
    """Returns the standard output of a command that must succeed."""
    done = run(command, cwd, **variables)
    if done.returncode != 0:
        raise LintError(f"{' '.join(map(str, command))} failed:\n{done.stdout}{done.stderr}")
    return done.stdout


def installed(name: str, version: str, install: Callable[[Path], object]) -> Path:
    """Returns the folder of a tool.  Fills it first, unless it has this version."""
    folder = TOOLS / name
    stamp = folder / "installed-version"
    TOOLS.mkdir(exist_ok=True)
    with (TOOLS / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # tests that run in parallel need the same tools
        if not stamp.exists() or stamp.read_text() != version:
            print(f"Installing {name} into {folder}", file=sys.stderr)
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir()
            install(folder)
            stamp.write_text(version)
    return folder


def has_python() -> bool:
    return bool(shutil.which(PYTHON))


def has_node() -> bool:
    return bool(shutil.which("npm")) and int(output_of(["node", "-p", "parseInt(process.versions.node)"], HERE)) >= NODE


def virtual_environment(name: str, packages: list[str], interpreter: str = PYTHON) -> Path:
    def install(folder: Path) -> None:
        if not shutil.which(interpreter):
            raise LintError(f"{interpreter} is missing: install it from python.org")
        output_of([interpreter, "-m", "venv", folder], folder)
        output_of([folder / "bin/python", "-m", "pip", "install", *packages], folder)

    return installed(name, " ".join([interpreter, *packages]), install)


def clang_format() -> Path:
    return virtual_environment("clang-format", [f"clang-format=={CLANG_FORMAT}"], sys.executable) / "bin/clang-format"


def ruff() -> Path:
    return virtual_environment("ruff", [f"ruff=={RUFF}"]) / "bin/ruff"


def python() -> Path:
    return virtual_environment("python", PYTHON_PACKAGES) / "bin/python"


def node_modules() -> Path:
    def install(folder: Path) -> None:
        if not has_node():
            raise LintError(f"Node.js {NODE} is missing: install it from nodejs.org")
        for name in ("package.json", "package-lock.json"):
            shutil.copy(HERE / name, folder)
        output_of(["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund"], folder)

    return installed("npm", (HERE / "package-lock.json").read_text(), install) / "node_modules"


def go_toolchain() -> dict[str, str]:
    """Returns the variables that put the pinned go on the PATH.

    All checks use them, so that Go compiles the operator's dependencies only once.  With -trimpath,
    go vet would repeat cached findings with the paths of another clone.
    """
    def install_go(folder: Path) -> None:
        # Go publishes its releases as modules, which even Debian's Go 1.19 downloads and verifies.
        module = f"golang.org/toolchain@v0.0.1-{GO}.linux-{architecture}"
        output_of(["go", "mod", "download", "-modcacherw", module], folder, GOMODCACHE=str(folder))
        goroot = (folder / module).rename(folder / "root")
        for program in [*goroot.glob("bin/*"), *goroot.glob("pkg/tool/*/*")]:
            program.chmod(0o755)

    version, architecture, goroot = output_of(
        ["go", "env", "GOVERSION", "GOHOSTARCH", "GOROOT"], HERE).splitlines()
    if version != GO:
        goroot = str(installed("go", GO, install_go) / "root")
    return {"GOROOT": goroot, "PATH": f"{goroot}/bin:{TOOLS}/staticcheck:{os.environ['PATH']}",
            "CGO_ENABLED": "0", "GOFLAGS": "-buildvcs=false"}


def go_environment() -> dict[str, str]:
    """Like go_toolchain(), and also installs staticcheck."""
    variables = go_toolchain()
    installed("staticcheck", f"{STATICCHECK} {GO}", lambda folder: output_of(
        ["go", "install", f"honnef.co/go/tools/cmd/staticcheck@{STATICCHECK}"], folder,
        GOBIN=str(folder), **variables))
    return variables
