"""Pieces of Markdown."""
from collections.abc import Iterable, Sequence


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Returns a table, or nothing if there are no rows."""
    def line(cells: Sequence[str]) -> str:
        return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |"

    lines = [line(row) for row in rows]
    return "\n".join([line(header), "|---" * len(header) + "|", *lines]) if lines else ""


def paragraphs(parts: Iterable[str]) -> str:
    """Joins the parts that are not empty."""
    return "\n\n".join(part.strip("\n") for part in parts if part.strip()) + "\n"
