"""Builds and starts programs that use the libraries of this tree."""
import atexit
import functools
import hashlib
import json
import os
import shutil
import sys
import tempfile
from pathlib import Path

from harness import BUILD, ROOT, Program

sys.path.append(str(ROOT / "scripts/linters"))
import tools

BINDINGS = ROOT / "bindings"
DRIVERS = Path(__file__).with_name("drivers")
PATIENCE = 600  # seconds


def sources(language):
    return sorted(file for file in (BINDINGS / language).rglob("*") if file.is_file()
                  and not {"node_modules", "dist", "__pycache__"} & set(file.parts))


def needs(*languages):
    """Skips the test on a machine whose Python or Node.js is too old for the library."""
    if "python" in languages and not tools.has_python():
        print(f"skipped: needs {tools.PYTHON}")
        sys.exit(77)
    if {"typescript", "javascript"} & {*languages} and not tools.has_node():
        print(f"skipped: needs Node.js {tools.NODE}")
        sys.exit(77)


@functools.cache
def variables():
    """Returns what puts Go and the server on the PATH."""
    go = tools.go_toolchain()
    return go | {"PATH": f"{BUILD}/bin:{go['PATH']}", "PYTHONUNBUFFERED": "1", "PYTHONDONTWRITEBYTECODE": "",
                 "PYTHONPYCACHEPREFIX": str(BUILD.resolve() / "tests/pycache")}


def run(folder, *command, **more):
    return tools.output_of(command, folder, **variables() | more)


def tsc(folder, *arguments):
    modules = tools.node_modules()
    run(folder, modules / ".bin/tsc", "--typeRoots", modules / "@types", *arguments)


def compile_typescript(folder, *arguments):
    tsc(folder, "--strict", "--module", "nodenext", "--target", "es2022", "--types", "node", *arguments)


def typescript_package():
    needs("typescript")

    def build(folder):
        shutil.copytree(BINDINGS / "typescript", folder / "bindings/typescript", ignore=shutil.ignore_patterns("dist"))
        shutil.copy(ROOT / "package.json", folder)
        (folder / "node_modules").symlink_to(tools.node_modules())
        run(folder, "npm", "run", "prepare")
        (folder / "node_modules").unlink()

    digest = hashlib.sha256(b"".join(map(Path.read_bytes, [ROOT / "package.json", *sources("typescript")]))).hexdigest()
    return tools.installed("kvstore-client", digest, build)


def build(language, text, folder):
    """Returns the command for a program with this text."""
    needs(language)
    folder.mkdir()
    if language == "python":
        (folder / "main.py").write_text(text)
        return ["env", f"PYTHONPATH={BINDINGS}/python", tools.python(), "-Werror", folder / "main.py"]
    if language == "go":
        (folder / "main.go").write_text(text)
        (folder / "go.mod").write_text(
            (DRIVERS / "go/go.mod").read_text().replace("../../../../bindings/go", f'"{BINDINGS}/go"'))
        run(folder, "go", "build", "-o", "main")
        return [folder / "main"]
    shutil.copytree(typescript_package(), folder / "node_modules/kvstore-client")
    (folder / ("main.mts" if language == "typescript" else "main.mjs")).write_text(text)
    if language == "typescript":
        compile_typescript(folder, "--skipLibCheck", "main.mts")  # packages_test.py checks the declarations
    return ["node", folder / "main.mjs"]


def environment(**settings):
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("KVSTORE_")}
    return inherited | variables() | {f"KVSTORE_{name}": str(value) for name, value in settings.items()}


@functools.cache
def driver_command(language):
    if language == "cpp":
        return [BUILD / "bin/library_driver"]
    if language == "asyncio":
        return ["env", "KVS_ASYNCIO=1", *driver_command("python")]
    kind, name = {"python": ("python", "driver.py"), "go": ("go", "go/main.go"),
                  "typescript": ("javascript", "driver.mjs")}[language]
    atexit.register(shutil.rmtree, folder := Path(tempfile.mkdtemp(prefix="kvs-driver.")))
    return build(kind, (DRIVERS / name).read_text(), folder / language)


class Driver(Program):
    """A client of one library.  `settings` become its variables KVSTORE_*."""

    def __init__(self, language, timeout=15, **settings):
        command = ["prlimit", "--nofile=1024", *driver_command(language), timeout]
        super().__init__(command, env=environment(**settings))

    def start(self, call, **arguments):
        defaults = {"key": "", "value": "", "revision": 0, "count": 0, "ttl": 600}
        self.send(json.dumps(defaults | arguments | {"call": call}))

    def finish(self, timeout=PATIENCE):
        return json.loads(self.receive(timeout))

    def result(self, timeout=PATIENCE):
        outcome = self.finish(timeout)
        assert "returns" in outcome, outcome
        return outcome["returns"]

    def call(self, call, **arguments):
        self.start(call, **arguments)
        return self.result()
