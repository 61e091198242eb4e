# SPDX-License-Identifier: Apache-2.0
"""What a test must not leave in a cluster that later tests share.

Such a leftover makes some later test fail, and only in some orders and timings.  So conftest.py fails the test that has
left it.
"""
import contextlib
import json

from processes import Failure, is_stopped, poll

PATIENCE = 30  # seconds for the branches of a test's last transactions to end


def _runs(process):
    return process and process.running() and not is_stopped(process.pid)


def armed(cluster):
    """Names the daemons that can still reach a crash point."""
    return {f"{name} is armed" for name, process in cluster.processes.items()
            if _runs(process) and "--crash-at" in process.arguments}


def prepared(cluster):
    found = set()
    for name, server in ("PostgreSQL", cluster.postgres), ("MariaDB", cluster.mariadb):
        with contextlib.suppress(Failure):  # Some tests have given the administrator a password.
            if server and _runs(server.process) and server.prepared():
                found.add(f"{name} has a prepared branch")
    return found


def damage(cluster):
    """Returns the entries of txctl damage, if the cluster's own coordinator runs and answers."""
    if not any(_runs(cluster.processes.get(cluster.group.name(number))) for number in cluster.group.formatted):
        return []
    output = cluster.txctl("--timeout=2s", "--json", "damage")[1]
    return json.loads(output or "{}").get("damage", [])


def acknowledge_damage(cluster):
    """Also awaits a sweep, because a restarted agent would otherwise hold the database that lacks a commit."""
    for rm in cluster.rms() if damage(cluster) else ():
        cluster.txctl("--timeout=5s", "lost", rm)
    if entries := damage(cluster):
        cluster.txctl("acknowledge", "--yes", str(max(entry["number"] for entry in entries)))


def find_new(cluster, patience=PATIENCE):
    """Describes the leftovers that the previous call has not found, so that only one test is blamed for each."""
    found = prepared(cluster)
    if found - cluster.leftovers:
        with contextlib.suppress(Failure):
            poll(lambda: not prepared(cluster), patience, "the branches end")
            found = set()
    found |= armed(cluster) | {f"the damage {entry['number']} is open" for entry in damage(cluster)}
    known, cluster.leftovers = cluster.leftovers, found
    return sorted(found - known)
