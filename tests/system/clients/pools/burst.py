# SPDX-License-Identifier: Apache-2.0
"""A burst of transfers, for each language.

A program of a burst has the environment of an adapter (contract.py), and the arguments COUNT CALLERS SECONDS.  It has
joining pools of ten connections.  So many callers start at once, and share the transfers.  Transfer n takes 1 from the
account n % 1000 in PostgreSQL, and then gives it to the same account in MariaDB, within a time-out of SECONDS.  At its
end, the program prints one line:

    {"committed": 7998, "seconds": 4.2, "errors": {"the text of an error": 2}}
"""
import json
import os
import statistics
import subprocess
import threading

import shop


def total(database):
    return int(database.rows("SELECT sum(bal) FROM acct")[0][0])


def run(cluster, command, count, callers, seconds=600):
    """Returns the program's line, with its peak memory in "MiB".  Checks that the databases agree with it."""
    before = total(cluster.postgres), total(cluster.mariadb)
    with subprocess.Popen([*command, str(count), str(callers), str(seconds)], stdout=subprocess.PIPE,
                          env=cluster.environment(), cwd=cluster.folder) as child:
        line = child.stdout.read()
        _, status, usage = os.wait4(child.pid, 0)
    assert status == 0
    report = json.loads(line) | {"MiB": usage.ru_maxrss // 1024}

    moved = report["committed"]
    assert (total(cluster.postgres), total(cluster.mariadb)) == (before[0] - moved, before[1] + moved)
    assert moved + sum(report["errors"].values()) == count
    return report


class Neighbour:
    """Another program with the same key at the same gateway.  It commits small transactions while the block runs."""

    def __init__(self, cluster):
        self.gate, self.statuses, self.stop = cluster.gate, [], threading.Event()
        self.thread = threading.Thread(target=self._work)

    def _send(self, method, path, body):
        headers = {"Authorization": f"Bearer {self.gate.key}", "Content-Type": "application/json"}
        answer = shop.send(self.gate.port, method, path, body, headers)
        self.statuses.append(answer.status)
        return answer.body

    def _work(self):
        while not self.statuses or not self.stop.wait(0.2):
            path = f"/v1/transactions/{self._send('POST', '/v1/transactions', {}).get('id')}"
            self._send("PUT", f"{path}/statements/1", {"rm": "bank_pg", "sql": "SELECT 1"})
            self._send("POST", f"{path}/commit", {})

    def __enter__(self):
        self.thread.start()

    def __exit__(self, error, *unused):
        self.stop.set()
        self.thread.join()
        assert error or set(self.statuses) == {200, 201}


def check_all_commit(cluster, command, count):
    with Neighbour(cluster):
        report = run(cluster, command, count, count)
    assert report["errors"] == {}
    return report


def check_late_ones_fail_clearly(cluster, command, count, seconds, clear):
    """clear: the words of the errors that tell of a time-out."""
    with Neighbour(cluster):
        report = run(cluster, command, count, count, seconds)
    assert report["committed"] > 0
    assert [text for text in report["errors"] if not any(word in text for word in clear)] == []
    return report


def measure(cluster, command, count=8000, rounds=3):
    """Returns a line that compares a burst with ten steady callers, in alternating rounds."""
    pairs = [(run(cluster, command, count, 10), check_all_commit(cluster, command, count)) for _ in range(rounds)]
    ratios = sorted(steady["seconds"] / burst["seconds"] for steady, burst in pairs)
    return (f"{count} at once: {statistics.median(ratios):.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f}) of the throughput "
            f"of ten callers, in {pairs[-1][1]['seconds']:.1f} s and {pairs[-1][1]['MiB']} MiB "
            f"(ten callers: {pairs[-1][0]['MiB']} MiB)")
