# SPDX-License-Identifier: Apache-2.0
"""Runs load.ts, and compares its answers with the rows."""
import subprocess
from pathlib import Path

from cluster import poll


def prepared(cluster):
    return cluster.postgres.prepared() + cluster.mariadb.prepared()


class Load:
    """One process of load.ts, or of another program with the same arguments."""

    def __init__(self, cluster, project, orm, job, *mode, program="load.ts"):
        self.orders_between_kills = 300 if mode else 30
        self.job, self.log = job, Path(cluster.write(f"{job}.orders", ""))
        gateways = {"TXGATE": f"{cluster.gate.url},{cluster.other_gate.url}"}
        self.process = subprocess.Popen(["node", program, orm, job, self.log, *mode], cwd=project,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        env=cluster.environment() | gateways)

    def ends(self):
        return dict(line.split() for line in self.log.read_text("ascii").splitlines())

    def books_more(self):
        def committed():
            assert self.process.poll() is None, "the program has died"
            return list(self.ends().values()).count("committed")

        goal = committed() + self.orders_between_kills
        poll(lambda: committed() >= goal, 120, "more orders are booked")

    def stop(self):
        self.process.kill()
        self.process.communicate()


def check_orders(cluster, load):
    """An order without a line was under way when its program was killed."""
    query = f"SELECT step FROM work WHERE job = '{load.job}' ORDER BY step"
    in_pg, in_my = ([row[0] for row in server.rows(query)] for server in (cluster.postgres, cluster.mariadb))
    booked = set(in_pg)
    assert in_pg == in_my and len(booked) == len(in_pg), "an order is torn or doubled"
    for step, end in load.ends().items():
        assert end in (("committed",) if step in booked else ("rolled_back", "rejected")), "a false answer"


def check_hooks(cluster, load):
    """Each answer has had its hook.  A killed program may lack both, or only the answer."""
    booked = {row[0] for row in cluster.postgres.rows(f"SELECT step FROM work WHERE job = '{load.job}'")}
    hooks = [line.split() for line in Path(f"{load.log}.hooks").read_text("ascii").splitlines()]
    assert len(dict(hooks)) == len(hooks), "a hook has run twice"
    assert all((end == "committed") == (step in booked) for step, end in hooks), "a false hook"
    answered = {step for step, end in load.ends().items() if end in ("committed", "rejected")}
    assert answered <= dict(hooks).keys(), "a hook is missing"
