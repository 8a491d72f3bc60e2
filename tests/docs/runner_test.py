"""Goal: the runner fails for every kind of wrong page, and leaves no process behind.

Method: runs small pages that need no server.
"""
import contextlib
import fcntl
import io
import tempfile

from page import run_text


def page(commands, fence="", shown=None, kind="output"):
    return (f"```bash run {fence}\n{commands}\n```\n" +
            ("" if shown is None else f"```text {kind}\n{shown}\n```\n"))


def error_of(text):
    try:
        with contextlib.redirect_stdout(io.StringIO()):
            run_text("page", text)
    except AssertionError as error:
        return str(error)
    return None


def test_accepts_correct_pages():
    text = ("<!-- run A=1 -->\n" + page("echo $A; echo a   b c d", shown="1\na b ... d") +
            page("echo api=http", shown="api=") +
            page("echo id 0123abcd took 12.5 ms", shown="id ffff0000 took 3 ms", kind="sample") +
            page("echo no; false; echo yes", "fails", "no") +
            page("echo up; sleep 1000", "background", "up") + "<!-- run ctrl_c -->\n" +
            "1. In a list:\n\n   ```bash run\n   cat <<END\n   x\n   END\n   ```\n<!-- output x -->\n")
    assert error_of(text) is None, error_of(text)


def test_rejects_wrong_pages():
    failed, differs = "the block failed", "does not have the line"
    server = "python3 -m http.server -b 127.0.0.1 80 & retry curl http://127.0.0.1/\n"
    for text, expected in [
        (page("false\ntrue"), "page:2: " + failed),
        (page("false | cat"), failed),
        (page(server + "curl http://127.0.0.1/missing"), failed),
        (page("KVS_PATIENCE=0; retry prints a echo b"), failed),
        ("<!-- run\nfalse\n-->", failed),
        (page("echo a", "fails", "a"), failed),
        (page("false", "fails"), "needs an output"),
        (page("true", "later"), "unknown fence"),
        (page("echo code 17", shown="code 1"), differs),
        (page("echo b; echo a", shown="a\nb"), differs),
        (page("echo code none", shown="code 1", kind="sample"), differs),
        (page("echo a") + page("echo b") + "<!-- output a -->", differs),
        ("```bash\ntrue\n```\n", "no block to run"),
    ]:
        assert expected in (error_of(text) or "no error"), (text, error_of(text))


def test_ends_all_processes():
    with tempfile.NamedTemporaryFile() as lock:
        assert error_of(page(f"exec 9>{lock.name}; flock 9; setsid sleep 1000 &")) is None
        fcntl.flock(lock, fcntl.LOCK_EX)  # waits while the process lives
