"""Builds the latest release from the Git history, for old-programs and rolling-upgrade."""
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COMMIT = "13035e6c"
SOURCE = ROOT / "build-releases" / COMMIT


def run(*command, **arguments):
    """Returns the output of a command.  Exits with that output if the command fails."""
    command = [str(word) for word in command]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          check=False, **arguments)
    if done.returncode != 0:
        sys.exit(f"{done.stdout}\n{' '.join(command)}: exit status {done.returncode}")
    return done.stdout


def unpack():
    found = subprocess.run(["git", "-C", ROOT, "cat-file", "-e", COMMIT], check=False)
    if found.returncode != 0:
        sys.exit(f"commit {COMMIT} is missing: use a clone with history (git fetch --unshallow)")
    partial, archive = SOURCE.with_suffix(".partial"), SOURCE.with_suffix(".tar")
    partial.mkdir(parents=True, exist_ok=True)
    run("git", "-C", ROOT, "archive", "--output", archive, COMMIT)
    run("tar", "-xf", archive, "-C", partial)
    archive.unlink()
    partial.rename(SOURCE)


def build(*targets):
    """Returns the build directory, which is kept for later runs."""
    if not SOURCE.exists():
        unpack()
    print(f"building {', '.join(targets)} of {COMMIT} in {SOURCE}", flush=True)
    run("cmake", "--preset", "release", cwd=SOURCE)
    run("cmake", "--build", SOURCE / "build", "--target", *targets)
    return SOURCE / "build"
