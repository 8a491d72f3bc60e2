"""Goal: the console stays small, and its vendored files are unchanged.

Method: reads the source files.
"""
import hashlib

from harness import ROOT, equal

UI = ROOT / "plugins/api-http/ui"
OWN_BYTES_MAX = 232 * 1024


def test_size_and_checksums():
    own = [file for file in UI.rglob("*") if file.is_file() and file.suffix != ".md"
           and "vendor" not in file.relative_to(UI).parts]
    size = sum(file.stat().st_size for file in own)
    assert 0 < size <= OWN_BYTES_MAX, f"the console has {size} bytes, the limit is {OWN_BYTES_MAX}"

    folders = sorted((UI / "vendor").iterdir())
    equal([folder.name for folder in folders], ["codemirror-6", "uplot-1.6.32"])
    for folder in folders:
        sums = folder / "SHA256SUMS"
        equal({(hashlib.sha256(file.read_bytes()).hexdigest(), file.name)
               for file in folder.iterdir() if file != sums},
              {tuple(line.split()) for line in sums.read_text().splitlines()})
