"""Small file systems, which a test can fill, and damaged files."""
import os
import shutil
import subprocess
import sys
from pathlib import Path

from .environment import MIB


def with_small_disks(size, *folders):
    """Returns a wrapper that runs a command with these folders as its own small file systems."""
    unshare = ["unshare", "--map-root-user", "--mount"]
    if subprocess.run([*unshare, "true"]).returncode != 0:
        print("skipped: user namespaces are forbidden")
        sys.exit(77)
    mounts = "".join(f"mkdir -p {folder}; mount -t tmpfs -o size={size} x {folder}; " for folder in folders)
    return [*unshare, "sh", "-ec", mounts + 'exec "$@"', "-"]


def use_small_disk(node):
    command = node.command
    node.command = lambda: [*with_small_disks("1g,mode=700", node.data_dir), *command()]


def small_disk(node):
    return Path(f"/proc/{node.process.pid}/root{node.data_dir}")


def fill_small_disk(node, free_mib):
    """Returns the file that takes the rest of the space."""
    filler = small_disk(node) / f"filler{free_mib}"
    with open(filler, "w") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(filler).free - free_mib * MIB)
    return filler


def flip_a_bit(node, pattern, text):
    """Changes the files in place.  Returns how many of them had the text."""
    count = 0
    for path in node.data_dir.glob(pattern):
        if path.is_file() and (offset := path.read_bytes().find(text)) >= 0:
            with open(path, "r+b") as file:
                os.pwrite(file.fileno(), bytes([text[0] ^ 1]), offset)
                os.fsync(file.fileno())
            count += 1
    return count
