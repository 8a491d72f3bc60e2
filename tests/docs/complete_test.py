"""Goal: no command in the documentation is untested, and no page, alert or health check is left out.
The manual stays short, and its generated pages are current.

Method: compares the text of the pages with the tests, the alert rules, the source and --help.
"""
import functools
import os
import re
import subprocess
from pathlib import Path

from harness.blocks import ROOT, blocks_of, pages
from page import BUILD

GUIDES = {"start", "develop", "operate"}
SHELLS = {"bash", "sh", "shell", "console", "zsh"}
COMMAND = re.compile(r"^\s*(\$ |sudo |curl |kvstore-\w+ |etcdctl |systemctl |scripts/)", re.M)

# tests/bare runs these.
FIRST_COMMANDS = ["git clone REPOSITORY_URL kvstore && cd kvstore\nscripts/run-cluster\n", "scripts/test\n"]


def read(name):
    return (ROOT / name).read_text()


def prose(name):
    return re.sub(r"^ *```.*?^ *```$|<!--.*?-->", "", read(name), flags=re.M | re.S)


def headings(name):
    return re.findall(r"^#+ .*", prose(name), re.M)


def require_none(problems):
    problems = list(problems)
    assert not problems, "\n" + "\n".join(problems)


def why_untested(page, block):
    language, kind = (block.words + ["", ""])[:2]
    kind, _, path = kind.partition("=")
    if language not in SHELLS:
        return language == "" and COMMAND.search(block.text) and "commands need the fence 'bash run'"
    if block.is_run:
        return f'run_page("{page}")' not in read("tests/docs/pages_test.py") and "no case in pages_test.py"
    if kind == "test":
        return page.split("/")[-1] not in read(path) and f"{path} does not name this page"
    if kind == "copy":
        copied = [each for each in blocks_of(read(path)) if each.words[:1] == ["bash"]]
        return not any(block.text in each.text for each in copied) and f"{path} has other commands"
    return block.text not in FIRST_COMMANDS and "no test runs this block: see tests/docs/README.md"


def test_every_block_is_tested():
    require_none(f"{page}:{block.line}: {why}" for page in pages() if page != "README_zh.md"
                 for block in blocks_of(read(page)) if (why := why_untested(page, block)))


@functools.cache
def help_of(program, *commands):
    return subprocess.run([BUILD / "bin" / program, *commands, "--help"], check=True,
                          capture_output=True, text=True).stdout


def unknown_words(program, *words):
    """Yields the subcommands and options of a command line that --help does not list."""
    commands, text = [], help_of(program)
    for word in words[:words.index("--")] if "--" in words else words:
        listed = help_of(program, *commands).partition("\nSubcommands")[2]
        if word.startswith("--"):
            if not re.search(rf"{word.split('=')[0]}(?![\w-])", text):
                yield word
        elif listed and re.fullmatch(r"[a-z-]+", word):
            if not re.search(rf"^  {word}\b", listed, re.M):
                yield word
                return
            commands.append(word)
            text += help_of(program, *commands)


def test_commands_in_sentences_exist():
    commands = [(page, command) for page in pages()
                for command in re.findall(r"`(kvstore-(?:client|server) [^`]*)`", prose(page))]
    table = read("docs/operate/from-consul.md").split("| `consul` | `kvstore-client` |")[1].split("\n\n")[0]
    commands += [("docs/operate/from-consul.md", "kvstore-client " + command) for row in table.splitlines()[1:]
                 for command in re.findall(r"`([^`]*)`", row.split("|")[2])]
    assert len(commands) > 30
    require_none(f"{page}: '{command}' has the unknown word {word}" for page, command in commands
                 for word in unknown_words(*command.split()))


def links_of(page):
    """Returns the files that a page links to, relative to the top of the tree."""
    return {os.path.normpath(Path(page).parent / target) for target in re.findall(r"\]\(([^):#]+)[)#]", prose(page))}


def test_every_page_is_listed():
    def index_of(page):
        folder = Path(page).parent
        if page.endswith("/README.md"):
            return "docs/README.md"
        return "README.md" if folder.name in GUIDES else f"{folder}/README.md"

    manual = [page for page in pages() if page.count("/") == 2 and "/images/" not in page]
    require_none(f"{index_of(page)} does not list {page}" for page in manual if page not in links_of(index_of(page)))


def runbook(chapter):
    """Returns the names of the sections of a chapter of runbook.md."""
    text = prose("docs/reference/runbook.md").split(f"\n## {chapter}\n")[1].split("\n## ")[0]
    return {section.split("\n")[0].strip("`") for section in text.split("\n### ")[1:]}


def test_alerts():
    rules = dict(rule.split("\n", 1) for rule in read("deploy/alerts.yml").split("- alert: ")[1:])
    require_none(f"{name} is only in one of alerts.yml and runbook.md"
                 for name in rules.keys() ^ runbook("Alerts"))
    require_none(f"{name} does not name its section in the annotation 'runbook'"
                 for name, rule in rules.items()
                 if not re.search(rf"runbook: docs/reference/runbook\.md#{name.lower()}$", rule, re.M))


def test_health_checks():
    checks = {*re.findall(r'\b(?:report|warn)\("(\w+)"', read("core/node/status/health.cpp") + read("core/controller/controller.cpp")),
              *re.findall(r'\["checks"\]\["(\w+)"\] =', read("core/runtime/engine/engine_control.cpp"))}
    require_none(f"{name} is only in one of the source and runbook.md"
                 for name in checks ^ runbook("Health checks"))


def test_translation():
    def parts(name):
        return {"blocks": [(block.words, block.text) for block in blocks_of(read(name))],
                "headings": [heading.split()[0] for heading in headings(name)],
                "links": re.findall(r"\]\((.*?)\)", prose(name))[1:],  # the first is the other language
                "list items and rows": re.findall(r"^[*|]", prose(name), re.M)}

    english, chinese = parts("README.md"), parts("README_zh.md")
    require_none(f"the {kind} differ" for kind in english if english[kind] != chinese[kind])
    assert [text for words, text in english["blocks"] if words == ["bash"]] == FIRST_COMMANDS


def test_generated_pages_are_current():
    subprocess.run([ROOT / "scripts/make-reference", "--check"], check=True, env=os.environ | {"KVS_BUILD": str(BUILD)})


def test_the_manual_is_short():
    words = {page: len(read(page).split()) for page in pages()
             if page.startswith("docs/") and not read(page).startswith("<!-- Generated")}
    assert sum(words.values()) <= 40_000, sum(words.values())
    guides = sum(count for page, count in words.items() if Path(page).parent.name in GUIDES)
    assert 0 < guides <= 20_000, guides


def test_users_need_no_source():
    require_none(f"{page} links to {target}" for page in pages() if "/internals/" not in page
                 for target in links_of(page) if target.endswith((".cpp", ".hpp")))


def test_spelling_is_american():
    british = re.compile(r"\b(?:behaviour|colour|honour|licence|grey|towards|cancell(?:ed|ing)|\w+(?:[ao]l|[nr])is(?:ed|ing|ation))\w*", re.I)
    require_none(f"{page} has '{word}'" for page in pages() for word in british.findall(re.sub(r"`[^`]*`", "", prose(page))))
