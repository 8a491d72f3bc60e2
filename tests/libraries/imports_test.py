"""Goal: the files of the Python and the TypeScript library do not import each other in a cycle.

Method: sorts the files by their imports, including those of types and those inside functions.
It reads them as text, because the harness's Python cannot parse the library's newer syntax.
"""
import re
from graphlib import TopologicalSorter

from languages import BINDINGS


def check(files: str, statement: str) -> None:
    """The group in `statement` is the imported file.  It is empty for a Python package itself."""
    imports = {file.stem: [name or "__init__" for name in re.findall(statement, file.read_text(), re.M)]
               for file in BINDINGS.glob(files)}
    assert any(imports.values()), f"found no imports in {files}"
    TopologicalSorter(imports).prepare()  # its error lists the files of a cycle


def test_python() -> None:
    check("python/kvstore/*.py", r"^\s*(?:from|import) (?:\.|kvstore\b\.?)(\w*)")


def test_typescript() -> None:
    check("typescript/src/*.ts", r"""\b(?:from|import)[\s(]*["']\./(.+?)\.js["']""")
