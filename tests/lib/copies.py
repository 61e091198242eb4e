# SPDX-License-Identifier: Apache-2.0
"""Copies of folders that are taken while their processes stand still, and put back later: what a snapshot, a backup or
a disk of yesterday does to an installation.  And databases that are made from a template, which takes a second."""
import contextlib
import os
import shutil
import signal
import subprocess
import time

from cluster import Cluster
from databases import twin
from fates import FATES, Application
from processes import poll

# How old a copy is when it is put back, and who is still there.
AGES = {
    "new": "put back at once; the application and the agents go on",
    "old": "the session went on until its mark had passed the older transactions; the agents are started anew",
    "alone": "put back at once, but the application was killed before; the agents are started anew",
}
LEASE = 5  # seconds of a session
GOES_ON = LEASE / 2  # its mark is told with each renewal, after a third of its lease


def copy_folder(source, target):
    subprocess.run(["cp", "-a", "--sparse=auto", source, target], check=True)


def descendants(pid):
    """The process and all that it has started."""
    children = subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, text=True, check=False).stdout.split()
    return [pid, *(one for child in children for one in descendants(int(child)))]


def stands_still(pid):
    """Every thread of it is stopped, or has ended."""
    states = set()
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        for task in os.listdir(f"/proc/{pid}/task"):
            with open(f"/proc/{pid}/task/{task}/stat", encoding="ascii", errors="replace") as file:
                states.add(file.read().rpartition(")")[2].split()[0])
    return states <= {"T", "Z", "X"}


class Part:
    """A part of an installation: a database or a replica of the coordinator with its folder, or an agent without
    one."""

    def __init__(self, folder, owner, start):
        """owner: gives what has signal and kill at the moment; start: starts it anew."""
        self.folder, self.owner, self.start = folder, owner, start

    def freeze(self):
        self.owner().signal(signal.SIGSTOP)
        process = getattr(self.owner(), "process", self.owner())
        poll(lambda: all(stands_still(pid) for pid in descendants(process.pid)), 30,
             f"the owner of {self.folder} stands still")

    def thaw(self):
        self.owner().signal(signal.SIGCONT)

    def kill(self):
        self.owner().kill()


def parts_of(cluster):
    """By name, in the order in which they are started."""
    def daemon(name):
        return lambda: cluster.processes[name]

    parts = {"postgres": Part(cluster.postgres.data, lambda: cluster.postgres, cluster.postgres.start),
             "mariadb": Part(cluster.mariadb.data, lambda: cluster.mariadb, cluster.mariadb.start)}
    for number in sorted(cluster.group.members):
        parts[f"replica_{number}"] = Part(cluster.group.log(number), daemon(cluster.group.name(number)),
                                          lambda number=number: cluster.group.start(number))
    for kind in cluster.agents:
        parts[f"agent_{kind}"] = Part(None, daemon(f"agent_{kind}"), lambda kind=kind: cluster.start_agent(kind))
    return parts


class Copy:
    """Of the folders of these parts, all at one moment."""

    def __init__(self, parts, where):
        self.parts = parts
        self.folders = {part: f"{where}.{index}" for index, part in enumerate(parts) if part.folder}
        for part in parts:
            part.freeze()
        for part, folder in self.folders.items():
            copy_folder(part.folder, folder)
        for part in parts:
            part.thaw()

    def put_back(self):
        """The parts are killed, and start from the copy."""
        for part in self.parts:
            part.kill()
        for part, folder in self.folders.items():
            shutil.rmtree(part.folder)
            copy_folder(folder, part.folder)
            with contextlib.suppress(FileNotFoundError):
                os.remove(os.path.join(part.folder, "postmaster.pid"))  # of a server that was running
        for part in self.parts:
            part.start()


# --- databases from a template ----------------------------------------------------------------------------------------


class Template:
    """Both databases of the bank, stopped.  Use as a context manager."""

    def __init__(self, rows=10, balance=1000):
        self.cluster = Cluster(settings={"managed": True})
        self.rows, self.balance = rows, balance

    def __enter__(self):
        self.cluster.start_databases(self.rows, self.balance)
        self.cluster.postgres.stop()
        self.cluster.mariadb.stop()
        return self

    def __exit__(self, *error):
        self.cluster.__exit__(*error)

    def give(self, cluster, options=()):
        """Makes the databases of another cluster, not started.  options: more of them for MariaDB."""
        cluster.postgres = twin(self.cluster.postgres, cluster.path("pg"))
        cluster.mariadb = twin(self.cluster.mariadb, cluster.path("my"))
        cluster.mariadb.options += options


# --- what happens to transactions while something goes back -----------------------------------------------------------


class Case:
    """Something that goes back to what a copy of it holds."""

    parts = ()  # whose folders are put back
    replicas = 1
    side = "pg"  # the database that has not heard of the decision to commit when the copy is put back
    loses = ()  # fates of transactions that a database may lack then
    all_went_back = False
    needs_operator = False  # branches stay prepared
    fates = tuple(FATES)
    log_elsewhere = False  # MariaDB's binary log is not in its data folder

    def __init__(self, cluster):
        self.cluster = cluster
        self.copy = None

    def start_databases(self):
        self.cluster.postgres.start()
        self.cluster.mariadb.start()

    def take(self):
        parts = parts_of(self.cluster)
        self.copy = Copy([parts[name] for name in parts if name in self.parts], self.cluster.path("copy"))

    def put_back(self):
        self.copy.put_back()


def lose_agent(cluster, kind):
    """The agent's machine is gone.  Another agent, with another name and an empty disk, serves its databases."""
    cluster.processes.pop(f"agent_{kind}").kill()
    successor = f"{kind}2"
    cluster.sections[successor] = cluster.agent_config(kind).split("\nrm\n")[1]
    cluster.agents = tuple(successor if one == kind else one for one in cluster.agents)
    cluster.start_agent(successor)


def lead_to_mariadb(cluster):
    """The agent's address of MariaDB leads to the server that is there now."""
    link = cluster.path("mariadb")
    os.symlink(cluster.mariadb.socket, f"{link}.new")
    os.replace(f"{link}.new", link)


def start(cluster, case, template):
    """A cluster whose agents find each database where it is at the moment; PostgreSQL may move to the folder pg2."""
    log = f"--log-bin={cluster.path('my')}/binary-log" if case.log_elsewhere else "--log-bin"
    template.give(cluster, [log, "--binlog-format=ROW", "--server-id=1"])
    cluster.settings["early_prepare"] = True  # Some fates need a prepared branch without a commit request.
    case.start_databases()
    lead_to_mariadb(cluster)
    places = {cluster.path("pg"): f"{cluster.path('pg')},{cluster.path('pg2')} target_session_attrs=read-write",
              cluster.mariadb.socket: cluster.path("mariadb")}
    for kind in cluster.agents:
        section = cluster.agent_config(kind).split("\nrm\n")[1]
        for place, moving in places.items():
            section = section.replace(place, moving)
        cluster.sections[kind] = section
    cluster.start_daemons()


def play(cluster, case, age="new"):
    """All that happens; returns the transactions that it happened to.  age: one of AGES."""
    application = Application(cluster)
    fates = [fate for fate in case.fates if fate != "later" and (fate, age) != ("unreported", "new")]
    payments = {fate: application.pay(fate) for fate in fates}
    payments["committed"].end("commit")
    payments["rolled back"].end("rollback")
    case.take()
    payments["then committed"].end("commit")
    payments["then rolled back"].end("rollback")
    more = go_on(application, GOES_ON if age == "old" else 0)
    leave_unfinished(cluster, case.side, payments)
    if age == "alone":
        application.kill()
    case.put_back()
    wake_agents(cluster, anew=age != "new")
    if "still open" in payments and age != "alone":
        payments["still open"].ask("commit")
    return [*payments.values(), *more]


def wake_agents(cluster, anew):
    """anew: they are killed and started."""
    for kind in cluster.agents:
        if anew:
            cluster.processes[f"agent_{kind}"].kill()
            cluster.start_agent(kind)
        else:
            cluster.processes[f"agent_{kind}"].signal(signal.SIGCONT)


def go_on(application, seconds):
    """Commits for so long, once at least."""
    payments = []
    end = time.monotonic() + seconds
    while not payments or time.monotonic() < end:
        payments.append(application.pay("later"))
        payments[-1].end("commit")
    return payments


def leave_unfinished(cluster, side, payments):
    """Decisions are on record that one agent does not hear, since it sleeps.  The test carries one of them out, as the
    agent would have done if it had fallen asleep just before its report.  (An agent that is restarted for this would
    have a new lock, under which the votes of the other payments no longer count.)"""
    other = cluster.mariadb if side == "pg" else cluster.postgres
    for fate in ("unreported", "half committed"):
        if fate in payments:
            cluster.processes[f"agent_{side}"].signal(signal.SIGSTOP)
            payments[fate].end("commit")
            gtrid = payments[fate].gtrid
            poll(lambda gtrid=gtrid: [gtrid] in other.rows("SELECT gtrid FROM ledger"), 30,
                 "the other database commits")
    if "unreported" in payments:
        commit = commit_in_postgres if side == "pg" else commit_in_mariadb
        commit(cluster, payments["unreported"].gtrid)


def commit_in_postgres(cluster, gtrid):
    gid = cluster.postgres.psql("-c", f"SELECT gid FROM pg_prepared_xacts WHERE gid LIKE '{gtrid}:%'")
    cluster.postgres.psql("-c", f"COMMIT PREPARED '{gid}'")


def commit_in_mariadb(cluster, gtrid):
    """Only the session that has prepared a branch can commit it, until this session has ended."""
    server = cluster.mariadb
    server.end_sessions("USER = 'txagent'")
    (format_id, _, _, xid), = [row for row in server.rows("XA RECOVER") if row[3].startswith(gtrid)]
    server.sql(f"XA COMMIT '{gtrid}', '{xid.removeprefix(gtrid)}', {format_id}")
