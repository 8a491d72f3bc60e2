"""Finds the files of a git working tree that are new since a commit."""
import os
import tempfile
from pathlib import Path

from tools import LintError, output_of


def new_files(root: Path, base: str) -> list[Path]:
    """Returns the files, committed or not, that are neither a file of `base` nor a copy of one."""
    with tempfile.TemporaryDirectory() as folder:
        def git(*arguments: str) -> list[str]:
            text = output_of(["git", *arguments], root, GIT_INDEX_FILE=f"{folder}/index")
            return text.replace("\n", "\0").split("\0")[:-1]

        def follow(old: set[str], *commits: str) -> set[str]:
            """Applies the moves and deletions between two commits, or since one, to `old`."""
            words = iter(git("diff", "-z", "--name-status", "-M", "-l0", "--diff-filter=RD",
                             *commits, "--"))
            moves = {next(words): next(words) if status[0] == "R" else "" for status in words}
            return {moves.get(name, name) for name in old}

        try:
            entries = [line.split(" ", 1) for line in
                       git("ls-tree", "-rz", "--format=%(objectname) %(path)", base)]
        except LintError as error:
            raise LintError(f"commit {base} is not in the history; in a shallow clone, run "
                            f"'git fetch --unshallow'\n{error}") from None
        # With a private index, git also sees the moves that have not been added.
        git("read-tree", "HEAD")
        git("add", "--intent-to-add", "--all")

        # Single commits show a move even if other commits have rewritten the file.
        old = at_base = {name for _, name in entries}
        previous = base
        for commit in git("rev-list", "--reverse", "--first-parent", f"{base}..HEAD"):
            old, previous = follow(old, previous, commit), commit
        old = follow(old, previous)
        # The whole difference shows a file that one commit deleted and another added elsewhere.
        old |= follow(at_base, base) - at_base

        names = [name for name in git("ls-files", "-z") if name not in old
                 and (root / name).is_file() and not os.path.islink(root / name)]
        old_contents = {blob for blob, _ in entries}
        return [root / name for name, blob in zip(names, git("hash-object", "--", *names), strict=True)
                if blob not in old_contents]
