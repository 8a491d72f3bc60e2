"""Booted Debian systems for the package tests, and the commands of the pages.  See README.md."""
import contextlib
import ctypes
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from harness import BUILD, ROOT, spawn, wait_for
from harness.blocks import blocks_of, missing_line

PACKAGES = BUILD.resolve() / "packages"
DEBIAN = BUILD.resolve() / "tests/package/debian"
BIN = Path(__file__).resolve().parent / "bin"
PATIENCE = 240  # seconds, for one command or condition

# A busy test machine must not cause elections or timeouts that a reader would not see.
SETTINGS = "raft.election_timeout_ms=2000;raft.disk_stall_ms=60000;limits.request_timeout_ms=60000"


def need_root():
    if os.geteuid() != 0:
        print("skipped: needs root")
        sys.exit(77)


def shell(script, ok=True, prefix=(), **arguments):
    """Runs a bash script and returns both of its outputs.  With ok=None, it may fail or succeed."""
    # Background jobs may keep the output open, so it is not a pipe.
    with tempfile.TemporaryFile("a+", errors="replace") as output:
        process = spawn([*prefix, "bash", "-euo", "pipefail", "-s"], stdin=subprocess.PIPE, text=True,
                        stdout=output, stderr=output, **arguments)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.communicate(f"{{\n{script}\n}} </dev/null\n", timeout=PATIENCE)
        status = process.poll()
        process.kill()
        output.seek(0)
        text = output.read()
    assert status is not None and ok in (None, status == 0), \
        f"exit status {status}:\n{script}\n--- output\n{text[-6000:]}"
    return text


def follow(page, test, run, section="", then=None):
    """Passes the blocks for the file `test` to `run` as one script, and checks the output.

    They are those of `page`, and of the page `then`.
    """
    text = "".join((ROOT / each).read_text() for each in (page, then) if each)
    text = text[text.index(section):].split("\n## ")[0] if section else text
    script, shown, mine = "", [], False
    for block in blocks_of(text):
        if block.words[:1] == ["bash"]:
            mine = f"test=tests/package/{Path(test).name}" in block.words
            script += block.text if mine else ""
        elif block.is_output and mine:
            shown.append(block)
    assert script, f"{page} has no block for {test}"
    output = run(script)
    print(output)
    for block in shown:
        assert not (line := missing_line(block, output)), f"{page}: the output does not have: {line}"


def package(name):
    file, = PACKAGES.glob(f"kvstore-{name}_*.deb")
    return file


def higher_version(name, folder):
    """Writes a copy of a package with a higher version to the folder."""
    folder.mkdir(exist_ok=True)
    shell(f"""dpkg-deb --raw-extract '{package(name)}' {name}
              sed -i '/^Version:/s/$/+next/' {name}/DEBIAN/control
              dpkg-deb -Znone --build {name} .
              rm -r {name}""", cwd=folder)


def isolate():
    """Moves this process to its own network and mounts."""
    new_network, new_mounts = 0x40000000, 0x20000
    assert ctypes.CDLL(None).unshare(new_network | new_mounts) == 0, "cannot create namespaces"
    shell("mount --make-rprivate / && ip link set lo up")


def own_cgroups():
    """Returns the directories of this process in the hierarchies that systemd uses."""
    top = Path("/sys/fs/cgroup")
    mounts = {"": top} if (top / "cgroup.procs").exists() else {
        "": top / "unified", "name=systemd": top / "systemd"}
    entries = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    return [mounts[name] / path.lstrip("/") for _, name, path in entries
            if name in mounts and mounts[name].exists()]


class Machine:
    """A booted copy of DEBIAN with the name nodeN and the address 10.0.0.N.  Its disk is in memory."""

    def __init__(self, number, folder):
        self.name, self._number, self._folder = f"node{number}", number, folder
        self._console = folder / f"{self.name}.console"
        # Two systemds in one cgroup would take each other's services for their own.
        self._cgroups = [parent / f"{folder.name}-{self.name}" for parent in own_cgroups()]
        for cgroup in self._cgroups:
            cgroup.mkdir()
        root = folder / f"{self.name}.root"
        root.mkdir()
        enter = "".join(f"echo $$ >{cgroup}/cgroup.procs\n" for cgroup in self._cgroups)
        with open(self._console, "w") as console:
            self._nspawn = spawn(["sh", "-ec", f"""{enter}
                mount -t tmpfs tmpfs {root} && cd {root} && mkdir changes work merged
                mount -t overlay -o lowerdir='{DEBIAN}',upperdir=changes,workdir=work overlay merged
                cp /etc/hosts merged/etc/hosts && echo {self.name} >merged/etc/hostname
                exec systemd-nspawn --register=no --keep-unit --boot --directory={root}/merged \\
                  --machine={self.name} --network-bridge=lan --link-journal=no --resolv-conf=off \\
                  --console=pipe -- systemd.setenv='KVSTORE_SET={SETTINGS}'"""],
                stdin=subprocess.DEVNULL, stdout=console, stderr=console)

    def _find_init(self):
        assert self._nspawn.poll() is None, self._console.read_text()
        children = Path(f"/proc/{self._nspawn.pid}/task/{self._nspawn.pid}/children").read_text()
        return next((pid for pid in children.split()
                     if Path(f"/proc/{pid}/root/run/systemd/private").exists()
                     and Path(f"/proc/{pid}/comm").read_text() == "systemd\n"), None)

    def wait_for_boot(self):
        self._init = wait_for(f"{self.name} to boot", self._find_init, PATIENCE)
        self.root = Path(f"/proc/{self._init}/root")
        (self._folder / self.name).symlink_to(self.root.parent)
        shell(f"ip address add 10.0.0.{self._number}/24 dev host0 && ip link set host0 up",
              prefix=["nsenter", "--net", "--target", self._init])
        self.wait_until("systemctl is-active multi-user.target")

    def run(self, script, ok=True):
        return shell(script, ok, [BIN / "ssh", self.name], env=os.environ | {"KVS_MACHINES": str(self._folder)})

    def wait_until(self, condition):
        self.run(f"until {condition}; do sleep 0.1; done")

    def show(self, name, unit="kvstore-server"):
        return self.run(f"systemctl show --value --property={name} {unit}").strip()

    def close(self, failed):
        if failed and hasattr(self, "root"):
            print(f"--- journal of {self.name}\n", self.run("journalctl -n 60 -o short-precise", ok=None))
        for cgroup in self._cgroups:
            wait_for(f"the end of {self.name}", lambda: self._remove(cgroup), PATIENCE)

    def _remove(self, cgroup):
        """Kills the machine's processes.  Raises OSError until all have ended."""
        for folder, _, _ in os.walk(cgroup, topdown=False):
            for pid in Path(folder, "cgroup.procs").read_text().split():
                os.kill(int(pid), signal.SIGKILL)
            self._nspawn.poll()
            os.rmdir(folder)
        return True


class Workstation:
    """An empty directory with the packages in build/packages.  bin/ is on the PATH."""

    def __init__(self, folder):
        self.dir = folder / "work"
        (self.dir / "build").mkdir(parents=True)
        (self.dir / "build/packages").symlink_to(PACKAGES)
        environment = {key: value for key, value in os.environ.items()
                       if not key.startswith("KVSTORE_") and "proxy" not in key.lower()}
        self._environment = environment | {
            "PATH": f"{BIN}:{ROOT}/tests/docs/bin:{os.environ['PATH']}:/usr/sbin", "HOME": str(folder),
            "KVS_BUILD": str(BUILD.resolve()), "KVS_PATIENCE": "60", "KVS_MACHINES": str(folder),
            "KVS_DOCKER": str(folder)}

    def run(self, script, ok=True, prefix=()):
        return shell(script, ok, prefix, cwd=self.dir, env=self._environment)


@contextlib.contextmanager
def network(count):
    """Returns a workstation and `count` machines.  They reach each other by name, and nothing else."""
    need_root()
    isolate()
    folder = Path(tempfile.mkdtemp(prefix="kvs-package."))
    hosts = "".join(f"10.0.0.{n} node{n}\n" for n in range(1, count + 1))
    (folder / "hosts").write_text(f"127.0.0.1 localhost\n{hosts}")
    # systemd-nspawn keeps state by the machine's name in /run.
    shell(f"""mount --bind {folder}/hosts /etc/hosts && mount -t tmpfs tmpfs /run
              ip link add lan type bridge && ip address add 10.0.0.254/24 dev lan && ip link set lan up""")
    machines, failed = [], True
    try:
        for number in range(1, count + 1):
            machines.append(Machine(number, folder))
        for machine in machines:
            machine.wait_for_boot()
        yield Workstation(folder), *machines
        failed = False
    finally:
        for machine in machines:
            machine.close(failed)
        shell(f"umount --lazy /etc/hosts /run {folder}/*.root", ok=None)
        shutil.rmtree(folder)
