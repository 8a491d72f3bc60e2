"""Goal: `backup list` and `backup prune` report and remove the right files.

Method: the destination consists of files of one byte, because these commands read only names and markers.
"""
import json
import tempfile
from pathlib import Path

from agent import client
from harness import equal

CLUSTER, OTHER = "0f3a2b1c-5d4e-4f60-8a7b-9c0d1e2f3a4b", "1f3a2b1c-5d4e-4f60-8a7b-9c0d1e2f3a4b"
OLD = ["000000000010-20260301T060000.000Z.snapshot",
       "000000000011-000000000020-20260301T070000.000Z.changes"]
NEW = ["000000000050-20260301T120000.000Z.snapshot",
       "000000000045-000000000060-20260301T123000.500Z.changes",
       "000000000050-000000000060-20260301T120000.000Z.verified"]


def create(root, *paths):
    for path in paths:
        (root / path).parent.mkdir(exist_ok=True)
        (root / path).write_text("x")


def test_list():
    with tempfile.TemporaryDirectory() as folder:
        assert "has no backups" in client("backup", "list", "--from", folder, code=1)
        create(Path(folder), *(f"{CLUSTER}/{name}" for name in OLD + NEW), "notes.txt")
        equal(client("backup", "list", env={"KVSTORE_BACKUP": folder}), f"""\
Cluster {CLUSTER}: 2 bases (2 bytes), 2 change files (2 bytes)

Every moment of these periods can be restored:
FROM                      UNTIL                     REVISIONS
2026-03-01T06:00:00.000Z  2026-03-01T07:00:00.000Z  10..20
2026-03-01T12:00:00.000Z  2026-03-01T12:30:00.500Z  50..60

BASE                      REVISION  SIZE     VERIFIED
2026-03-01T06:00:00.000Z  10        1 bytes  no
2026-03-01T12:00:00.000Z  50        1 bytes  up to revision 60

These files are not part of a backup, and are ignored:
notes.txt
""")
    assert "rclone:REMOTE:PATH" in client("backup", "list", "--from", "s3://bucket", code=2)


def test_prune_keeps_the_files_of_other_backups() -> None:
    def pruned(*flags: str) -> int:
        return len(json.loads(client(*prune, *flags, "--dry-run", "--format", "json"))["files"])

    with tempfile.TemporaryDirectory() as folder:
        root, prune = Path(folder), ["backup", "prune", "--from", folder, "--keep", "last=1"]
        create(root, *(f"{CLUSTER}/{name}" for name in OLD + NEW))
        (root / CLUSTER / "archive.owner").write_text('{"format":1,"keep":"last=2"}')
        equal(pruned(), 2)
        (root / CLUSTER / "default.owner").write_text('{"format":1,"keep":"last=1"}')
        equal([pruned(), pruned("--name=default"), pruned("--name=archive")], [0, 0, 2])
        for keeps_all in '{"format":1}', "damaged":
            (root / CLUSTER / "default.owner").write_text(keeps_all)
            equal(pruned("--name=archive"), 0)
        assert "archive, default" in client(*prune, "--name=typo", code=5)


def test_prune():
    with tempfile.TemporaryDirectory() as folder:
        root, prune = Path(folder), ["backup", "prune", "--from", folder, "--keep"]
        kept = [*(f"{CLUSTER}/{name}" for name in NEW), f"{CLUSTER}/{OLD[0]}.copy", f"{OTHER}/{OLD[0]}"]
        obsolete = [f"{CLUSTER}/{name}" for name in OLD]
        create(root, *kept, *obsolete)
        assert "invalid rule 'yearly=1'" in client(*prune, "last=1,yearly=1", code=2)
        prune.append("last=1")
        equal(client(*prune, "--cluster", OTHER), "OK removed 0 files (0 bytes)\n")
        equal(json.loads(client(*prune, "--dry-run", "--format", "json")),
              {"removed": False, "files": obsolete})
        equal(client(*prune), "OK removed 2 files (2 bytes)\n")
        equal(sorted(str(path.relative_to(root)) for path in root.glob("*/*")), sorted(kept))
