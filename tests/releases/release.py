"""Takes the release from the Git history, and builds it."""
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COMMIT = "73092767"


def run(*command, **arguments):
    """Returns the output of a command.  Exits with that output if the command fails."""
    command = [str(word) for word in command]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          check=False, **arguments)
    if done.returncode != 0:
        sys.exit(f"{done.stdout}\n{' '.join(command)}: exit status {done.returncode}")
    return done.stdout


def source(commit):
    """Returns the source tree, which is kept for later runs."""
    folder = ROOT / "build-releases" / commit
    if folder.exists():
        return folder
    found = subprocess.run(["git", "-C", ROOT, "cat-file", "-e", commit], check=False)
    if found.returncode != 0:
        sys.exit(f"commit {commit} is missing: use a clone with history (git fetch --unshallow)")
    partial, archive = folder.with_suffix(".partial"), folder.with_suffix(".tar")
    partial.mkdir(parents=True, exist_ok=True)
    run("git", "-C", ROOT, "archive", "--output", archive, commit)
    run("tar", "-xf", archive, "-C", partial)
    archive.unlink()
    return partial.rename(folder)


def build(commit, *targets, optimised=True):
    """Returns the build directory."""
    folder = source(commit) / ("build" if optimised else "build-unoptimised")
    print(f"building {', '.join(targets)} of {commit} in {folder}", flush=True)
    # The releases need Debian's own compiler.  They treat warnings as errors, and Debian 13's has new ones.
    run("cmake", "--preset", "release", "-B", folder, "-DCMAKE_C_FLAGS=-w", "-DCMAKE_CXX_FLAGS=-w",
        "-DCMAKE_C_COMPILER=/usr/bin/gcc", "-DCMAKE_CXX_COMPILER=/usr/bin/g++",
        *([] if optimised else ["-DCMAKE_BUILD_TYPE=None"]), cwd=source(commit))
    run("cmake", "--build", folder, "--target", *targets)
    return folder
