# SPDX-License-Identifier: Apache-2.0
"""Tests doc/internals/commit.md on real servers: a fault strikes right after an answer, which must stay true.

The tests need root.  Each test records the cells of the table that conftest.py prints.
"""
import contextlib
import functools
import threading
from concurrent.futures import ThreadPoolExecutor, wait

import psycopg2
import pymysql
import pytest

import txcoord
from cluster import poll
from enlisted import MixedBank
from outages import (BINARY_LOG, INSERT, LAST, MY, ENTRIES, PATHS, PG, SERVER_OF, Site, lost_after, lost_after_stall,
                     on_own_connections, query, through_agents)
from programs import from_conda, mariadb_of_debian

pytestmark = [pytest.mark.environment("durability"), pytest.mark.disk, pytest.mark.timing]

SERVERS = {"mariadb_10_11": lambda: mariadb_of_debian("bookworm"),
           "mariadb_11_8": lambda: mariadb_of_debian("trixie"),
           "mysql_8_4": lambda: f"{from_conda('mysql-server=8.4')}/bin/mysqld"}
each_fault = pytest.mark.parametrize("fault", ["kill", "cut_power"])
each_database = pytest.mark.parametrize("rm", [PG, MY])
PREPARED = {PG: "SELECT gid FROM pg_prepared_xacts", MY: "XA RECOVER"}


@pytest.fixture(scope="module", params=[pytest.param(name, marks=pytest.mark.xdist_group(name))
                                        for server in SERVERS for name in (server, f"{server}_replicated")])
def site(request):
    """A replicated site has a binary log, and a replica of each database."""
    server, suffix, _ = request.param.partition("_replicated")
    gtids = ["--gtid-mode=ON", "--enforce-gtid-consistency=ON"] if server.startswith("mysql") else []
    with Site(mysqld=SERVERS[server](), mariadb=BINARY_LOG + gtids if suffix else [],
              postgres=["wal_retrieve_retry_interval=200ms"]) as site:
        site.columns = {PG: f"postgresql{suffix}", LAST: f"postgresql{suffix}", MY: request.param, ENTRIES: "log"}
        yield site.start(followers=bool(suffix), synchronous=True)


def compare_followers(site):
    """Fails unless each replica becomes equal to its primary."""
    def is_equal(rm, follower):
        assert rm == PG or follower.replication_error() == 0
        return {int(number) for number, in follower.rows("SELECT id FROM kept")} == site.kept(rm)

    for rm, follower in site.followers.items():
        if rm == MY:
            follower.sql("STOP REPLICA; START REPLICA")  # The replica would connect again only after a minute.
        poll(functools.partial(is_equal, rm, follower), 60, f"the replica of {rm} equals its primary")


@pytest.fixture
def judge(site, record_property):
    def judge(row, fault, lost):
        for rm, count in lost.items():
            record_property("cell", (f"{row}, {fault}", site.columns[rm], count))
        compare_followers(site)
        assert not any(lost.values())
        assert site.cluster.txctl("damage")[0] == 0
    return judge


# --- answers to callers


@each_fault
@pytest.mark.parametrize("path", PATHS)
def test_a_commit_survives(site, judge, path, fault):
    judge(path, fault, lost_after(site, path, fault))


@each_database
def test_an_outcome_that_the_agent_reads_survives(site, judge, rm):
    judge("stalled_commit", "cut_power", {rm: lost_after_stall(site, rm)})


@each_database
def test_a_branch_is_not_listed_as_prepared_before_it_is_on_disk(site, judge, rm):
    """After a lost answer, the agent votes yes for a branch that the server lists."""
    name = SERVER_OF[rm]
    with site.connect(rm) as connection, site.connect(rm, administrator=True) as observer, ThreadPoolExecutor() as pool:
        connection.set_session(autocommit=True) if rm == PG else connection.autocommit(True)
        work = INSERT(next(site.numbers))
        for sql in ["BEGIN", work] if rm == PG else ["XA START 'stalled'", work, "XA END 'stalled'"]:
            query(connection, sql)
        query(observer, PREPARED[rm])  # The first query of a session can need the disk.
        with site.disks[name].stalled():
            prepare = pool.submit(query, connection, f"{'PREPARE TRANSACTION' if rm == PG else 'XA PREPARE'} 'stalled'")
            assert wait([prepare], timeout=2).not_done
            listed = query(observer, PREPARED[rm])
        prepare.result()
        assert query(observer, PREPARED[rm])
        query(connection, f"{'ROLLBACK PREPARED' if rm == PG else 'XA ROLLBACK'} 'stalled'")
    judge("stalled_prepare", "listed", {rm: len(listed)})


# --- txcoord's own writes


def agent_of(rm):
    return rm.replace("bank", "agent")


def until_crash(point, **options):
    """Returns a function that commits, and returns as soon as the agent has died at this crash point."""
    def write(site, rm, pool):
        site.cluster.restart(agent_of(rm), "--crash-at", point)
        pool.submit(through_agents(PG, MY, **options), site, next(site.numbers))
        site.cluster.processes[agent_of(rm)].child.wait(60)
    return write


def refuse(site, rm, _):
    """Commits on a connection that the server has ended, so that the agent must rule the commit out."""
    with site.connect(rm) as connection, contextlib.closing(site.client.begin()) as tx:
        tx.enlist(rm, connection)
        query(connection, INSERT(next(site.numbers)))
        site.servers[SERVER_OF[rm]].end_sessions("app" if rm == PG else "USER = 'app'")
        with pytest.raises(txcoord.RolledBack):
            tx.commit()


def of_table(sql):
    return {PG: sql, MY: sql.replace("txcoord.", "txcoord_")}


PARTICIPANTS = "SELECT session, n, attempted FROM txcoord.participant"
WRITES = {
    "vote": (until_crash("work.after.PREPARE:1"), PREPARED),
    "participant_row": (until_crash("work.after.WRITE_ROWS:1", mode="3pc"), of_table(PARTICIPANTS)),
    "pre_commit": (until_crash("work.after.WRITE_ROWS:2", mode="3pc"), of_table(PARTICIPANTS)),
    "cursor": (until_crash("work.after.SWEEP:1"), of_table("SELECT round, slot FROM txcoord.swept")),
    "refused_row": (refuse, of_table("SELECT session, n FROM txcoord.branch WHERE state = 'refused'")),
}


def rows_lost_after(site, kind, rm, fault):
    """Returns the number of rows that the write has made, and how many of them the fault has taken back."""
    write, queries = WRITES[kind]
    poll(lambda: not site.rows(rm, of_table(PARTICIPANTS)[rm]), 60, "the rows of earlier commits are gone")
    before = site.rows(rm, queries[rm])
    with ThreadPoolExecutor() as pool:
        write(site, rm, pool)
        written = site.rows(rm, queries[rm]) - before
        getattr(site, fault)([SERVER_OF[rm], agent_of(rm)])
        site.restart([SERVER_OF[rm]])
        lost = written - site.rows(rm, queries[rm])
        site.restart([agent_of(rm)])
    site.await_recovery()
    return len(written), len(lost)


@each_fault
@each_database
@pytest.mark.parametrize("kind", WRITES)
def test_a_write_of_the_agent_survives(site, judge, kind, rm, fault):
    written, lost = rows_lost_after(site, kind, rm, fault)
    assert written == 1
    judge(kind, fault, {rm: lost})


# --- the control


@pytest.mark.parametrize("server", [pytest.param(name, marks=pytest.mark.xdist_group(f"control_{name}"))
                                    for name in SERVERS])
def test_servers_without_fsync_lose(server, record_property):
    hasty = ["--innodb-flush-log-at-trx-commit=0", "--innodb-flush-log-at-timeout=2700"]
    accepted = {"accept_pg": ["fsync", "asynchronous_failover"],  # Each loss would otherwise need consent.
                "accept_my": ["innodb_flush_log_at_trx_commit", "asynchronous_failover"]}
    with Site(mysqld=SERVERS[server](), mariadb=hasty, postgres=["fsync=off"], **accepted) as site:
        site.start()
        for path in "plain", "one_branch", "one_own_connection":
            for disk in site.disks.values():
                disk.flush()
            lost = lost_after(site, path, "cut_power")
            record_property("cell", (f"~ control: {path}, cut_power", "postgresql", lost[PG]))
            record_property("cell", (f"~ control: {path}, cut_power", server, lost[MY]))
            assert lost[PG] > 0 and lost[MY] > 0
        site.disks["postgres"].flush()
        assert rows_lost_after(site, "refused_row", PG, "cut_power") == (1, 1)


# --- under load


def commit_until(site, stop, commit, promised):
    while not stop.is_set():
        number = next(site.numbers)
        try:
            promised += [(rm, number) for rm in commit(site, number)]
        except (txcoord.Error, psycopg2.Error, pymysql.Error):
            stop.wait(0.05)  # The server needs the processor for its start.


def commit_in_turn(site, stop, promised):
    """Adds the paths that the bank's load lacks, or does not book in its ledgers.

    Appends each acknowledged write to `promised`.  Returns the resource managers of each number, also of failed ones.
    """
    ways, tried = {commit: () for commit in sum(PATHS.values(), [])}, {}
    while not stop.is_set():
        for commit in ways:
            number = next(site.numbers)
            tried[number] = commit
            with contextlib.suppress(txcoord.Error, psycopg2.Error, pymysql.Error):
                ways[commit] = commit(site, number)
                promised += [(rm, number) for rm in ways[commit]]
    assert all(ways.values()), "each way has committed at least once"
    return {number: ways[commit] for number, commit in tried.items()}


@each_fault
@each_database
def test_commits_survive_a_fault_in_the_middle_of_a_load(site, judge, rm, fault):
    stop, promised = threading.Event(), []
    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(commit_until, site, stop, commit, promised)
                   for commit in 2 * [through_agents(PG, MY), on_own_connections(rm)]]
        try:
            for _ in range(3):
                wanted = len(promised) + 50
                poll(lambda: len(promised) >= wanted, 120, "the load commits")
                getattr(site, fault)([SERVER_OF[rm]])
                site.restart([SERVER_OF[rm]])
        finally:
            stop.set()
        for writer in writers:
            writer.result()
    site.await_recovery()
    judge("under_load", fault, {rm: len({number for where, number in promised if where == rm} - site.kept(rm))})


@pytest.mark.hunt(minutes=6, rounds=20)
@pytest.mark.parametrize("replicas", [pytest.param(n, marks=pytest.mark.xdist_group(f"load_{n}")) for n in (1, 3)])
def test_power_cuts_under_load(replicas, rounds, rng, record_property):
    with Site(replicas=replicas, mariadb=BINARY_LOG) as site, ThreadPoolExecutor() as pool:
        bank, stop, promised = MixedBank(site.start().cluster, 8), threading.Event(), []
        bank.start_load()
        turns = pool.submit(commit_in_turn, site, stop, promised)
        try:
            for cut in range(rounds or 5):
                wanted = len(promised) + rng.randrange(10, 40)
                bank.await_progress(50, 120)
                poll(lambda: len(promised) >= wanted or turns.done(), 120, "the other paths commit")
                victims = rng.sample(sorted(site.disks), rng.choice([1, 2])) if cut % 2 else site.everything()
                site.cut_power(victims)
                site.restart(victims)
        finally:
            stop.set()
        tried = turns.result()
        bank.stop_load()
        site.await_recovery()
        assert not bank.violations()
        bank.check_money()
        kept = {rm: site.kept(rm) for rm in (PG, MY, LAST, ENTRIES)}
        assert not [(rm, number) for rm, number in promised if number not in kept[rm]]
        assert not [number for number, rms in tried.items() if len({number in kept[rm] for rm in rms}) > 1]
        assert site.cluster.txctl("damage")[0] == 0
        assert [site.cluster.txctl("lost", rm)[0] for rm in (PG, MY, LAST)] == [0, 0, 0]
        record_property("line", f"{replicas} replicas, {rounds or 5} power cuts: none of {bank.count()} transfers "
                                f"and {len(promised)} other writes is lost or torn")
