"""Runs kvstore-client and kvstore-server until they exit."""
import subprocess

from .environment import CLIENT, TIMEOUT


def run_client(node, *arguments, code=0, port=None, others=()):
    """Runs kvstore-client against `node`, then `others`."""
    ports = [port or node.http_port, *(other.http_port for other in others)]
    done = subprocess.run(
        [CLIENT, "--server=" + ",".join(f"127.0.0.1:{one}" for one in ports),
         f"--timeout={TIMEOUT}s", *map(str, arguments)],
        capture_output=True, text=True, timeout=4 * TIMEOUT, check=False)
    assert code in (done.returncode, None), done
    return done


def client(*arguments, **named):
    """Returns the stdout of run_client(), or its stderr if it must fail."""
    done = run_client(*arguments, **named)
    return done.stderr if done.returncode else done.stdout


def run_server(node, *flags, code):
    """Runs the node until it exits.  Returns its messages."""
    done = subprocess.run([*map(str, node.command()), *flags], capture_output=True, text=True,
                          timeout=TIMEOUT, check=False)
    assert done.returncode == code, done
    return done.stdout + done.stderr


def refused_start(node):
    return run_server(node, code=1)


def salvage(node, file, name, *flags, code=0):
    return run_server(node, "--salvage", file, "--salvage-keyspace", name, *flags, code=code)
