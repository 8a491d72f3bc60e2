"""Runs kvstore-client against a new server."""
import contextlib
import json
import os
import select
import shlex
import subprocess

from harness import BUILD, TIMEOUT, Cluster, Program, equal, spawn


class Cli:
    def __init__(self, cluster, protocol):
        self.node, self.dir, self.protocol = cluster[0], cluster.dir, protocol
        self.err = ""  # standard error of the last call

    def command(self, line):
        port = getattr(self.node, self.protocol + "_port")
        return [BUILD.resolve() / "bin/kvstore-client", "--server", f"127.0.0.1:{port}",
                "--protocol", self.protocol, "--timeout", f"{TIMEOUT}s", *shlex.split(line)]

    def __call__(self, line, code=0, input=b""):
        """Returns standard output."""
        done = subprocess.run(self.command(line), cwd=self.dir, input=input, capture_output=True,
                              timeout=4 * TIMEOUT)
        assert done.returncode == code, f"{line}: exit code {done.returncode}, {done.stderr}"
        self.err = done.stderr.decode()
        return done.stdout.decode()

    def each(self, *lines):
        for line in lines:
            self(line)

    def documents(self, line):
        return [json.loads(text) for text in self(line + " --format json").splitlines()]

    def fill(self, values):
        lines = (json.dumps({"key": key, "text": text}) for key, text in values.items())
        self("import -", input="\n".join(lines).encode())

    def revision(self):
        return json.loads(self("list --count --format json"))["revision"]

    def state(self):
        """Returns all items, without their revisions."""
        return [[item.get(name) for name in ("key", "key_base64", "value", "lease", "ttl_ms")]
                for item in self.documents("list --all")]

    def start(self, line):
        return Program(self.command(line), cwd=self.dir)

    def on_terminal(self, line, code=0, answer=None, term="dumb"):
        """Returns what the terminal shows.  Types the result of `answer()` at a question."""
        terminal, device = os.openpty()
        process = spawn(self.command(line), cwd=self.dir, env=os.environ | {"TERM": term},
                        stdin=device, stdout=device, stderr=device)
        os.close(device)
        text = b""
        with contextlib.suppress(OSError):  # EIO is the end of the output
            while select.select([terminal], [], [], TIMEOUT)[0]:
                text += os.read(terminal, 4096)
                if text.endswith(b"[y/N] "):
                    os.write(terminal, answer() + b"\n")
        os.close(terminal)
        equal(process.wait(TIMEOUT), code)
        return text.decode().replace("\r\n", "\n")


@contextlib.contextmanager
def server(protocol="http", settings=None):
    with Cluster(settings=settings) as cluster:
        yield Cli(cluster, protocol)
