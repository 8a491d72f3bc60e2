"""The pages of the programs' commands and flags, from their --help."""
import dataclasses
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

from .markdown import paragraphs, table

TEXT_COLUMN = 30  # where CLI11 begins the text of a list item

CLIENT = """# Commands of kvstore-client

These come from `--help`, which also says which options need or exclude each other. [Connections and output](client.md) applies to all commands, and has the exit codes.
Durations and sizes have [units](input-formats.md)."""

SERVERS = """# Flags of the servers

These come from `--help`. A name in brackets is the variable for that flag. [Settings](settings.md) has the keys for `--set`."""


@dataclasses.dataclass
class Help:
    summary: str
    usage: str
    lists: dict[str, list[tuple[str, str]]]  # the names and texts of the items, by heading
    notes: str


def items_of(text: str) -> Iterator[tuple[str, str]]:
    for item in re.split(r"\n(?!   )", text.rstrip("\n")):
        first, _, second = item.partition("\n")  # a long name has a line of its own
        name, meaning = (first, second) if second else (first[:TEXT_COLUMN], first[TEXT_COLUMN:])
        if not second and name[-1] != " ":  # no text
            name, meaning = first, ""
        yield name.strip(), " ".join(meaning.split())


def read_help(program: Path, words: list[str]) -> Help:
    text = subprocess.check_output([program, *words, "--help"], text=True)
    summary, usage, rest = re.split(r"^Usage: (.*)\n", text, maxsplit=1, flags=re.M)
    a_list = re.compile(r"^([A-Z].*):\n((?:  .*\n)+)", re.M)
    lists = {heading: list(items_of(items)) for heading, items in a_list.findall(rest)}
    notes = re.sub(r"Exit codes: 0 done.*", "", a_list.sub("", rest), flags=re.S)
    return Help(summary.strip(), usage, lists, re.sub(r"\n{3,}", "\n\n", notes).strip())


def option_row(name: str, meaning: str) -> list[str]:
    """Keeps only what all versions of CLI11 print, in whatever form."""
    flag, _, details = re.split(r" (?:Needs|Excludes):", name)[0].partition(" ")
    meaning = meaning.replace("; a number without a unit is in seconds", "").rstrip(".")
    facts = [meaning] if meaning else []
    if "REQUIRED" in details and flag.startswith("-"):
        facts.append("Required")
    if default := re.search(r"(?:^|[A-Z\]}])(?:=(?![A-Z])(\S+)| \[([^\sA-Z.]\S*)\])", details):
        facts.append(f"Default: `{default[1] or default[2]}`")
        details = details.replace(default[0].lstrip("ABCDEFGHIJKLMNOPQRSTUVWXYZ]}"), "", 1)
    if variable := re.search(r"\(Env:(\w+)\)", details):
        facts.append(f"Variable: `{variable[1]}`")
    value = details.partition(" ")[0].removesuffix(":INT")
    if choices := re.search(r"\{(.*)\}", value):
        value = choices[1].replace(",", "|")
    elif not flag.startswith("-") or value == "REQUIRED" or value.startswith("("):
        value = ""
    return [f"`{flag.replace(',', ', ')} {value}".rstrip() + "`", ". ".join(facts).replace("<", "&lt;") + "." * bool(facts)]


def options_of(items: list[tuple[str, str]]) -> str:
    return table(["option", "meaning"], (option_row(*item) for item in items if not item[0].startswith("-h,")))


def text_block(text: str) -> str:
    return f"```text\n{text}\n```" if text else ""


def subcommands_of(command: Help) -> list[tuple[str, str]]:
    return [(names.split(",")[0], summary) for heading, items in command.lists.items() if heading.startswith("Subcommands")
            for names, summary in items]


def sections_of(program: Path, words: list[str]) -> Iterator[str]:
    command = read_help(program, words)
    yield f"{'#' * min(len(words) + 1, 3)} {' '.join(words)}"
    yield command.summary + "."
    if not subcommands_of(command):
        yield text_block(command.usage)
    yield options_of(command.lists.get("Positionals", []) + command.lists["Options"])
    for heading, items in command.lists.items():
        if heading not in ("Positionals", "Options", "Subcommands"):
            yield from (heading + ":", options_of(items))
    yield text_block(command.notes)
    for name, _ in subcommands_of(command):
        yield from sections_of(program, [*words, name])


def client_page(programs: Path) -> str:
    program = programs / "kvstore-client"
    top = read_help(program, [])
    parts = [CLIENT, table(["command", "purpose"], ([f"[`{name}`](#{name})", text] for name, text in subcommands_of(top))),
             "## Global options", options_of(top.lists["Options"])]
    for name, _ in subcommands_of(top):
        parts += sections_of(program, [name])
    return paragraphs(parts)


def servers_page(programs: Path) -> str:
    parts = [SERVERS]
    for name in "kvstore-server", "kvstore-etcd":
        server = read_help(programs / name, [])
        parts += [f"## {name}", text_block(server.notes)]
        for heading, items in server.lists.items():
            parts += ["" if heading == "Options" else f"### {heading}", options_of(items)]
    return paragraphs(parts)
