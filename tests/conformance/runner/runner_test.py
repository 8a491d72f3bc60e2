"""Goal: the command line, the reports and the exit statuses of kvstore-plugin-check are as its
README says, case names are stable, and no process or file outlives the program.

Method: runs the program on a good log and on the sabotaged wrapper around it.
Arguments: PROGRAM GOOD_LOG WRAPPER, then those of unittest.  REWRITE=1 updates cases.txt.
"""
import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
import unittest

PROGRAM, GOOD, WRAPPER = sys.argv[1:4]
KINDS = ["log", "state", "transport", "api"]
CONFIG = '{"segment_bytes": 65536}'
GOLDEN = pathlib.Path(__file__).with_name("cases.txt")


def environment(fault=""):
    return dict(os.environ, KVS_WRAPPED=GOOD, KVS_SABOTAGE=fault)


def check(*arguments, fault=""):
    return subprocess.run([PROGRAM, *arguments], env=environment(fault), text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def listed(*arguments):
    """Returns (name, level, sentence) for each case."""
    result = check(*arguments, "--list")
    assert result.returncode == 0, result.stdout
    return [tuple(line.split(None, 2)) for line in result.stdout.splitlines()]


def names(*arguments):
    return [row[0] for row in listed(*arguments)]


def read_or_empty(path):
    try:
        return path.read_text(errors="replace")
    except OSError:  # the process has ended
        return ""


def wait_until(condition):
    while not condition():  # CTest has the time limit
        time.sleep(0.01)


class Base(unittest.TestCase):
    def setUp(self):
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.dir = pathlib.Path(scratch.name)

    def expect(self, result, status, *texts):
        self.assertEqual(result.returncode, status, result.stdout)
        for text in texts:
            self.assertIn(text, result.stdout)

    def other_file(self):
        path = self.dir / "other"
        path.write_text("precious")
        return path

    def report(self, *arguments, fault=""):
        path = self.dir / "report.json"
        result = check("log", WRAPPER, "--config", CONFIG, "--json", path, *arguments, fault=fault)
        return result, json.loads(path.read_text())


class Listing(Base):
    def test_names_and_levels_are_stable(self):
        text = "".join(f"{kind} {level} {name}\n"
                       for kind in KINDS for name, level, _ in sorted(listed(kind)))
        if os.environ.get("REWRITE"):
            GOLDEN.write_text(text)
        self.maxDiff = None
        self.assertEqual(GOLDEN.read_text(), text, "if this is intended, run it with REWRITE=1")

    def test_each_case_has_a_unique_name_and_a_sentence(self):
        for kind in KINDS:
            rows = listed(kind)
            self.assertEqual(len(rows), len({row[0] for row in rows}))
            for name, _, sentence in rows:
                self.assertRegex(name, r"^[a-z0-9]+(-[a-z0-9]+)+$")
                self.assertTrue(sentence.endswith("."), name)

    def test_filters(self):
        self.assertEqual(names("log", "--include", "^log-(append|new)", "--exclude", "thousand"),
                         ["log-new-is-empty", "log-append-one"])
        self.assertEqual(names("state", "--case", "iter-seek", "--case", "iter-bounds"),
                         ["iter-bounds", "iter-seek"])
        self.assertIn("log-fault-loop", names("log"))
        self.assertNotIn("log-fault-loop", names("log", "--memory"))


class Arguments(Base):
    def test_help(self):
        self.expect(check("--help"), 0, "--include", "Exit status", "SHOULD")

    def test_bad_input_is_named(self):
        for arguments, text in [
            ([], "KIND is missing"),
            (["logs", GOOD], "invalid KIND 'logs'"),
            (["log"], "PLUGIN is missing"),
            (["log", GOOD, "--fast"], "--fast"),
            (["log", "absent.so"], "absent.so: no such file"),
            (["log", __file__], "is not a shared object"),
            (["state", GOOD], "does not offer kvstore.state/1"),
            (["log", GOOD, "--config", "[1]"], "'[1]' is not a JSON object"),
            (["log", GOOD, "--config", '{"colour": 1}'], "colour"),
            (["log", GOOD, "--include", "("], "invalid regular expression '('"),
            (["log", GOOD, "--include", "^iter-"], "'^iter-' leaves no case"),
            (["log", GOOD, "--exclude", "."], "'.' leaves no case"),
            (["log", GOOD, "--case", "iter-seek"], "has no case 'iter-seek'"),
            (["log", GOOD, "--jobs", "0"], "invalid value '0'"),
            (["log", GOOD, "--seed", "1x"], "invalid value '1x'"),
            (["log", GOOD, "--dir", self.dir / "absent"], "cannot create a directory"),
            (["log", GOOD, "--json", self.dir / "absent/r.json"], "--json: cannot write"),
            (["log", GOOD, "--json", "--strict"], "--json needs a file name"),
            (["log", GOOD, "--json", self.other_file()], "exists and is not a report"),
            (["log", GOOD, "--in-process"], "exactly one --case"),
            (["log", GOOD, "--get-command", "true"], "need KIND api"),
            (["api", GOOD, "--memory"], "needs KIND log or state"),
        ]:
            with self.subTest(arguments):
                self.expect(check(*arguments), 2, text)


class Reports(Base):
    def test_json(self):
        result, report = self.report("--seed", "7", "--include", "new-is|truncate-pos|speed",
                                     fault="truncates-one-too-late")
        self.expect(result, 1, "MUST    1 passed, 1 failed, 0 skipped", "Result: FAILED")
        good, bad, speed = report.pop("cases")
        self.assertEqual(report.pop("plugin")["path"], os.path.realpath(WRAPPER))
        self.assertEqual(report, {
            "format": 1, "kind": "log", "seed": 7, "strict": False, "passed": False, "error": None,
            "summary": {"MUST": {"pass": 1, "fail": 1, "skip": 0},
                        "SHOULD": {"pass": 0, "fail": 0, "skip": 0},
                        "PERF": {"pass": 1, "fail": 0, "skip": 0}}})
        self.assertEqual(list(good), ["name", "level", "sentence", "result", "message", "output",
                                      "figures", "seconds", "repeat"])
        self.assertEqual((good["result"], bad["result"]), ("pass", "fail"))
        self.assertEqual(list(speed["figures"][0]), ["name", "value", "unit"])
        self.expect(result, 1, bad["sentence"], bad["message"], bad["repeat"],
                    speed["figures"][0]["name"])

    def test_the_printed_command_repeats_a_random_case(self):
        fault = "truncates-one-too-late"
        failed = self.report("--case", "log-random-operations", fault=fault)[1]["cases"][0]
        for extra in ["", " --in-process"]:
            again = subprocess.run(failed["repeat"] + extra, shell=True, env=environment(fault),
                                   text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
            self.expect(again, 1, failed["message"])

    def test_a_failed_should_fails_only_a_strict_run(self):
        arguments = ["--case", "errors-have-messages"]
        result, report = self.report(*arguments, fault="gives-no-messages")
        self.expect(result, 0, "WARN  SHOULD", "passed, with warnings")
        self.assertEqual((report["passed"], report["cases"][0]["result"]), (True, "fail"))
        result, report = self.report(*arguments, "--strict", fault="gives-no-messages")
        self.expect(result, 1, "FAIL  SHOULD")
        self.assertFalse(report["passed"])

    def test_a_skip_has_a_reason(self):
        result, report = self.report("--case", "open-with-empty-config", "--strict",
                                     fault="requires-options")
        self.expect(result, 0, "SKIP  MUST", "requires options", "0 passed, 0 failed, 1 skipped")
        self.assertEqual(report["cases"][0]["result"], "skip")

    def test_a_crash_in_load(self):
        result, report = self.report(fault="crashes-in-load")
        self.expect(result, 2, "crashed with signal 6", "load()")
        self.assertIn("load()", report["error"])
        self.assertEqual((report["passed"], report["plugin"], report["cases"]), (False, None, []))


class Cleanup(Base):
    def test_directories_are_removed_or_kept(self):
        arguments = ["log", WRAPPER, "--config", CONFIG, "--case", "log-append-one", "--dir", self.dir]
        self.expect(check(*arguments, fault="crashes"), 1)
        self.assertEqual(list(self.dir.iterdir()), [])
        self.expect(check(*arguments, "--keep-dirs"), 0, str(self.dir.resolve()))
        self.assertEqual(len(list(self.dir.glob("*/log-append-one/log/ENGINE"))), 1)

    def processes(self):
        """Returns the command lines that name this test's directory.  A zombie has none."""
        lines = map(read_or_empty, pathlib.Path("/proc").glob("[0-9]*/cmdline"))
        return [line for line in lines if str(self.dir) in line]

    def start_hanging(self):
        """Starts the program, and waits until two workers and a child of each one hang."""
        runner = subprocess.Popen(
            [PROGRAM, "log", WRAPPER, "--config", CONFIG, "--include", "^log-append", "--jobs", "2",
             "--dir", self.dir], env=environment("forks-and-hangs"), stdout=subprocess.DEVNULL)
        self.addCleanup(runner.kill)
        wait_until(lambda: len(self.processes()) == 5)
        return runner

    def test_ctrl_c_leaves_nothing(self):
        runner = self.start_hanging()
        runner.send_signal(signal.SIGINT)
        self.assertEqual(runner.wait(), 128 + signal.SIGINT)
        self.assertEqual((self.processes(), list(self.dir.iterdir())), ([], []))

    def test_no_process_survives_a_kill(self):
        runner = self.start_hanging()
        runner.kill()
        runner.wait()
        wait_until(lambda: not self.processes())


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1] + sys.argv[4:])
