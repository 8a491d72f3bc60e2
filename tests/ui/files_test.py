"""Goal: the vendored files of the console are unchanged.

Method: reads the source files.
"""
import hashlib

from harness import ROOT, equal

UI = ROOT / "plugins/api-http/ui"


def test_checksums():
    folders = sorted((UI / "vendor").iterdir())
    assert folders
    for folder in folders:
        sums = folder / "SHA256SUMS"
        equal({(hashlib.sha256(file.read_bytes()).hexdigest(), file.name)
               for file in folder.iterdir() if file != sums},
              {tuple(line.split()) for line in sums.read_text().splitlines()})
