"""Goal: a backup agent continues if its cluster was a standby only between two of its checks.

Method: the agent is frozen during a failover, a rejoin and a switch back.
"""
import signal

from backup.agent import Agent
from harness import Cluster, wait_for
from mirrors import Mirror, await_copy, copy_once, mirror, put, status


def test_a_failover_may_lose_the_last_status():
    with Cluster() as primary, Cluster() as standby, Agent(primary, primary.dir / "backup") as agent:
        agent.wait_log("stored a base")
        copy_once(primary, standby)
        copied = status(standby)["head"]["revision"]
        wait_for("later statuses", lambda: status(primary)["head"]["revision"] > copied + 1)
        agent.process.send_signal(signal.SIGSTOP)
        mirror("promote", None, standby, "--yes")
        mirror("rejoin", standby, primary, f"--output={primary.dir}/lost")
        with Mirror(standby, primary):
            await_copy(standby, primary)
            mirror("switch", standby, primary)
        agent.process.send_signal(signal.SIGCONT)
        agent.wait_log("stored a base (gap)")
        agent.wait_saved(put(primary, "key")["revision"])
