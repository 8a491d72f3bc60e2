"""Goal: docs/reference/troubleshooting.md quotes real messages, word for word.

Method: provoke.sh causes the errors on real nodes.  The few that need a race, an overload or another
version are looked up in the source.
"""
import re

from harness.blocks import ROOT, Block, blocks_of, missing_line
from page import run_text

NOT_PROVOKED = {
    "the outcome of the write is unknown": "core/node/requests/proposal_table.cpp",
    "the write was not committed in time": "core/node/requests/proposal_table.cpp",
    "the disk of": "core/node/requests/disk_reserve.cpp",
    "too many writes": "core/runtime/engine/engine_txn.cpp",
    "too many reads": "core/runtime/engine/engine_read.cpp",
    "the client read the changes": "plugins/api-http/handlers/watch_stream.cpp",
    "this request needs feature level": "core/node/requests/level_check.cpp",
}


def source_of(message):
    """Returns the file of a message that is not provoked, with its string literals joined."""
    for start, file in NOT_PROVOKED.items():
        if message.startswith(start):
            return re.sub(r'"\s+"', "", (ROOT / file).read_text())
    return None


def test_are_real():
    script = (ROOT / "tests/docs/provoke.sh").read_text()
    output = run_text("provoke.sh", f"```bash run\n{script}```\n")
    quoted = [line for block in blocks_of((ROOT / "docs/reference/troubleshooting.md").read_text())
              if block.words == ["text"] for line in block.text.splitlines()]
    assert len(quoted) > 40
    wrong = [line for line in quoted
             if missing_line(Block(["text", "sample"], line, 0, False), source_of(line) or output)]
    assert not wrong, "no program printed:\n" + "\n".join(wrong)
