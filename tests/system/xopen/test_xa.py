#!/usr/bin/env python3
"""A resource manager with an XA switch beside a MariaDB: applications that live and that are killed at each call.

usage: tests/system/xopen/test_xa.py [PATTERN]   from the build folder
"""
import os
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from cases import check, run  # noqa: E402
from cluster import Cluster, poll  # noqa: E402

AMOUNT = 5


class Purse:
    """The resource manager's folder."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.folder = cluster.path("purse")
        self.switch = os.path.join(cluster.build, "tests/lib/.libs/txc_file_xa.so")
        os.mkdir(self.folder)

    def section(self):
        return f"""    purse
        plugin = xa
        switch = "{self.switch}"
        symbol = file_xa
        open_info = "{self.folder}"
"""

    def sum(self):
        path = os.path.join(self.folder, "committed")
        if not os.path.exists(path):
            return 0
        with open(path, encoding="ascii") as file:
            return sum(int(line.split()[1]) for line in file)

    def prepared(self):
        return len([name for name in os.listdir(self.folder) if name.startswith("prepared.")])

    def mixed(self):
        return len([name for name in os.listdir(self.folder) if name.startswith("mixed.")])

    def transfer(self, how="", **environment):
        """The application's exit status (below 0: killed) and what it said."""
        program = os.path.join(self.cluster.build, "tests/system/xopen/xa_transfer")
        real = os.path.join(self.cluster.build, "tests/system/xopen/.libs/xa_transfer")
        done = subprocess.run([real if os.path.exists(real) else program, self.cluster.endpoint, self.switch, self.folder,
                               str(AMOUNT), how], capture_output=True, text=True, timeout=60, check=False,
                              env=self.cluster.environment() | environment)
        return done.returncode, done.stdout + done.stderr


def balance(cluster):
    return int(cluster.mariadb.sql("SELECT bal FROM acct WHERE id = 1"))


def clean(cluster, purse):
    poll(lambda: purse.prepared() + cluster.mariadb.prepared() == 0, 60, "no branch waits any more")
    # What an application that was killed has begun holds its locks until its session lapses.
    poll(lambda: not [branch for branch in cluster.ask_agent("my", "branches").get("branches", ["?"])
                      if branch["state"] in ("active", "rolling back")], 60, "no branch is open any more")


def both(cluster, purse, before, moved):
    """Both sides alike; moved: True, False, None: either."""
    clean(cluster, purse)
    after = (purse.sum(), balance(cluster))
    wanted = (before[0] + AMOUNT, before[1] - AMOUNT)
    check("both sides alike", after in ((wanted,) if moved else (before,) if moved is False else (wanted, before)),
          f"{before} -> {after}")
    return after == wanted


def now(cluster, purse):
    return purse.sum(), balance(cluster)


def it_commits(cluster, purse):
    before = now(cluster, purse)
    code, text = purse.transfer()
    check("it is told", code == 0 and "TXC_OK" in text, text)
    both(cluster, purse, before, True)


def it_rolls_back(cluster, purse):
    before = now(cluster, purse)
    code, text = purse.transfer("rollback")
    check("it is told", code in (0, 1), text)
    both(cluster, purse, before, False)


def alone_it_commits_in_one_phase(cluster, purse):
    before = now(cluster, purse)
    code, text = purse.transfer("alone")
    check("it is told", code == 0, text)
    check("committed", now(cluster, purse) == (before[0] + AMOUNT, before[1]), now(cluster, purse))


def alone_it_may_end_mixed(cluster, purse):
    before = now(cluster, purse)
    code, text = purse.transfer("alone", FILE_XA_MIX="1")
    check("it is told", code == 1 and "TXC_MIXED" in text, text)
    check("half of it", now(cluster, purse) == (before[0] + AMOUNT // 2, before[1]), now(cluster, purse))
    check("it was to forget that", purse.mixed() == 0)


def one_that_wrote_nothing_takes_no_part(cluster, purse):
    before = now(cluster, purse)
    code, text = purse.transfer("read")
    check("it is told", code == 0, text)
    clean(cluster, purse)
    check("MariaDB alone", now(cluster, purse) == (before[0], before[1] - AMOUNT), now(cluster, purse))


def its_no_rolls_back_all(cluster, purse):
    before = now(cluster, purse)
    code, text = purse.transfer(FILE_XA_REFUSE="1")
    check("it is told why", code == 1 and "TXC_ROLLED_BACK" in text and "XA_RBINTEGRITY" in text, text)
    both(cluster, purse, before, False)


def a_commit_that_it_could_not_keep_is_never_told_committed(cluster, purse):
    before = now(cluster, purse)
    code, text = purse.transfer(FILE_XA_BREAK="1")
    check("a heuristic is told", code == 1 and ("TXC_HAZARD" in text or "TXC_MIXED" in text), text)
    clean(cluster, purse)
    check("MariaDB alone", now(cluster, purse) == (before[0], before[1] - AMOUNT), now(cluster, purse))


def killed_before_prepare(cluster, purse):
    before = now(cluster, purse)
    code, text = purse.transfer(FILE_XA_DIE="before.prepare")
    check("it was killed", code == -9, text)
    both(cluster, purse, before, False)


def killed_behind_prepare(cluster, purse):
    before = now(cluster, purse)
    code, text = purse.transfer(FILE_XA_DIE="after.prepare")
    check("it was killed", code == -9, text)
    both(cluster, purse, before, None)


def killed_before_commit(cluster, purse):
    before = now(cluster, purse)
    code, text = purse.transfer(FILE_XA_DIE="before.commit")
    check("it was killed", code == -9, text)
    both(cluster, purse, before, True)


def killed_in_commit(cluster, purse):
    before = now(cluster, purse)
    code, text = purse.transfer(FILE_XA_DIE="in.commit")
    check("it was killed", code == -9, text)
    both(cluster, purse, before, True)


def an_agent_that_was_away_finds_what_is_prepared(cluster, purse):
    before = now(cluster, purse)
    cluster.processes["agent_xa"].stop()
    cluster.restart("agent_xa", "--crash-at", "work.before.COMMIT:1")
    cluster.wait_ready()
    child_code, text = None, ""
    try:
        child_code, text = purse.transfer(FILE_XA_DIE="before.commit")
    finally:
        poll(lambda: not cluster.processes["agent_xa"].running(), 60, "the agent dies")
        cluster.restart("agent_xa")
        cluster.wait_ready()
    check("the application ended or was killed", child_code in (-9, 0, 1), text)
    both(cluster, purse, before, None)


def statements_are_not_run_at_its_agent(cluster, purse):
    code, out, err = cluster.txsql("\\begin 20s", "@purse SELECT 1;", "\\rollback")
    check("it is refused", code != 0 and "cannot run statements at an XA resource manager" in out + err, out + err)
    clean(cluster, purse)


def main():
    with Cluster(agents=("my", "xa"), settings={"lease": "8s"}) as cluster:
        purse = Purse(cluster)
        cluster.sections["xa"] = purse.section()
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        cases = [it_commits, it_rolls_back, alone_it_commits_in_one_phase, alone_it_may_end_mixed,
                 one_that_wrote_nothing_takes_no_part, its_no_rolls_back_all, a_commit_that_it_could_not_keep_is_never_told_committed,
                 killed_before_prepare, killed_behind_prepare, killed_before_commit, killed_in_commit,
                 an_agent_that_was_away_finds_what_is_prepared, statements_are_not_run_at_its_agent]
        return run(cases, cluster, purse, pattern=sys.argv[1] if len(sys.argv) > 1 else None)


if __name__ == "__main__":
    sys.exit(main())
