"""Finds the code blocks of a Markdown page, and compares output with what the page shows."""
import dataclasses
import re
import textwrap

from .environment import ROOT

_BLOCK = re.compile(r"^ *```(?P<fence>[^\n]*)\n(?P<code>.*?)^ *```$"
                    r"|^ *<!-- (?P<kind>run|output)\b(?P<hidden>.*?)-->", re.M | re.S)
_NUMBER = r"\b[0-9a-f]{8,}\b|\d+(?:[.,]\d+)*"


@dataclasses.dataclass
class Block:
    words: list  # of the fence, such as ["bash", "run"]
    text: str
    line: int  # of the first line of the text
    hidden: bool

    @property
    def is_run(self):
        return self.words[:2] == ["bash", "run"]

    @property
    def is_output(self):
        return self.words in (["text", "output"], ["text", "sample"])


def pages():
    """Returns the pages whose commands must be tested, relative to the top of the tree."""
    return [str(path.relative_to(ROOT))
            for pattern in ("README*.md", "docs/**/*.md") for path in sorted(ROOT.glob(pattern))]


def blocks_of(text):
    blocks = []
    for found in _BLOCK.finditer(text):
        hidden = found["kind"] is not None
        group = "hidden" if hidden else "code"
        fence = {"run": "bash run", "output": "text output", None: found["fence"]}[found["kind"]]
        blocks.append(Block(fence.split(), textwrap.dedent(found[group]),
                            text.count("\n", 0, found.start(group)) + 1, hidden))
    return blocks


def _pattern(line, any_numbers):
    """Returns the regular expression for a line that a page shows."""
    pattern = ""
    for part in re.split(rf"( *\.\.\. *|\s+|{_NUMBER})", line):
        if part.strip() == "...":
            pattern += ".*?"
        elif part.isspace():
            pattern += r"[ \t]+"
        elif any_numbers and re.fullmatch(_NUMBER, part):
            pattern += f"(?:{_NUMBER})"
        else:
            pattern += re.escape(part)
    not_inside_a_word = r"(?!(?<=\w)\w)"
    return not_inside_a_word + pattern + not_inside_a_word


def missing_line(shown, output):
    """Returns the first line of the block `shown` that is not in `output` in order, or None."""
    position = 0
    for line in map(str.strip, shown.text.splitlines()):
        if line in ("", "..."):
            continue
        found = re.compile(_pattern(line, "sample" in shown.words)).search(output, position)
        if not found:
            return line
        position = found.end()
    return None
