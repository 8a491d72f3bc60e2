"""Keys, files and processes for the tests of encryption at rest and of secrets."""
import base64
import os
import subprocess
import tempfile
from pathlib import Path
from types import SimpleNamespace

from harness import BUILD, TIMEOUT

PLUGINS = BUILD / "lib/kvstore/plugins"
# A log plugin with the secret option "password", see secret_option.cpp.
SECRET_OPTION = SimpleNamespace(path=str(BUILD / "tests/plugins/secret-option.so"),
                                environment={"KVS_WRAPPED": str(PLUGINS / "log-file.so")})
_folder = tempfile.TemporaryDirectory(prefix="kvs-keys.")


class Key:
    """A master key in a private file."""

    def __init__(self):
        self.bytes = os.urandom(32)
        self.text = base64.b64encode(self.bytes).decode()
        descriptor, self.path = tempfile.mkstemp(dir=_folder.name)
        with open(descriptor, "w") as file:
            print(self.text, file=file)
        self.source = f"file:{self.path}"


def files(folder):
    """Returns the content of each file by its path.  The ballast is large and has no data."""
    found = {}
    for path in Path(folder).rglob("*"):
        if path.is_file():
            found[path] = b"" if path.name == "ballast" else path.read_bytes()
    return found


def containing(folder, secret):
    return [path for path, content in files(folder).items() if secret in content]


def run(*command, **arguments):
    return subprocess.run([*map(str, command)], capture_output=True, timeout=TIMEOUT, **arguments)


def refusal(node, *flags, status=1):
    """Starts a node that must fail, and returns its output."""
    done = run(*node.command(), *flags, text=True)
    assert done.returncode == status, done
    return done.stdout + done.stderr
