# SPDX-License-Identifier: Apache-2.0
"""No transaction commits before a semi-synchronous replica has it (plugins/mysql/recovery/replicas.c).

In each test the replica freezes, so that a prepare waits.  Then something else than the replica ends that wait.
"""
import contextlib
import re
import signal
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor, wait

import psycopg2
import pymysql
import pytest

import txcoord
import txcoord.psycopg2
from cluster import Cluster, balances, poll
from databases import MariaDb, free_port
from enlisted import accounts
from outages import BINARY_LOG, MY, PG, query
from programs import from_conda, mariadb_of_debian

pytestmark = pytest.mark.damages

CHANGE = "UPDATE acct SET bal = bal + 1 WHERE id = 1"
FOR_EVER = 4294967295
GTIDS = ["--gtid-mode=ON", "--enforce-gtid-consistency=ON"]
PLUGINS_OF_MYSQL = [*GTIDS, "--plugin-load-add=semisync_source.so", "--plugin-load-add=semisync_replica.so"]
SERVERS = {"mariadb": lambda: None, "mariadb_11_8": lambda: mariadb_of_debian("trixie"),
           "mysql_8_4": lambda: f"{from_conda('mysql-server=8.4')}/bin/mysqld"}


class Pair(Cluster):
    """A cluster whose MariaDB or MySQL has a semi-synchronous replica."""

    def __init__(self, server="mariadb", failover="synchronous_failover"):
        self.is_mysql, self.failover = server.startswith("mysql"), failover
        self.prefix = "rpl_semi_sync_source" if self.is_mysql else "rpl_semi_sync_master"
        options = [*BINARY_LOG, *(PLUGINS_OF_MYSQL if self.is_mysql else []), f"--{self.prefix}-timeout={FOR_EVER}",
                   f"--{self.prefix}-wait-point=AFTER_SYNC", "--skip-slave-start",
                   f"--rpl-semi-sync-{'replica' if self.is_mysql else 'slave'}-enabled=1"]
        super().__init__(settings={"mysqld": SERVERS[server](), "mariadb": options})
        self.replica = self.client = self.pool = self.stack = None

    def agent_config(self, kind):
        config = re.sub(r" *accept = \w+_failover\n", "", super().agent_config(kind))
        return config + (f"        accept = {self.failover}\n" if kind == "my" else "")

    def __enter__(self):
        with contextlib.ExitStack() as self.stack:
            super().__enter__()
            self.stack.push(super().__exit__)
            self.start_databases(rows=2, balance=0)
            accounts(self)
            self.replica = self.mariadb.replica(self.path("replica"))
            self.stack.callback(self.replica.kill)
            self.mariadb.options.append(f"--{self.prefix}-enabled=1")
            self.set("enabled", 1)
            poll(lambda: self.counter("clients"), 30, "the replica connects")
            self.start_daemons()
            self.client = self.stack.enter_context(txcoord.Client(self.endpoint))
            self.pool = self.stack.enter_context(ThreadPoolExecutor())
            self.stack.callback(lambda: self.mariadb.kill())  # A call may still wait for the replica.
            self.stack = self.stack.pop_all()
        return self

    def __exit__(self, *error):
        self.stack.__exit__(*error)

    def set(self, name, value):
        self.mariadb.sql(f"SET GLOBAL {self.prefix}_{name} = {value}")

    def counter(self, name):
        return int(self.mariadb.rows(f"SHOW GLOBAL STATUS LIKE '{self.prefix}_{name}'")[0][1])

    def waiting(self):
        """Returns the sessions that wait for the replica.  All later writes wait behind them."""
        sql = "SELECT ID FROM information_schema.PROCESSLIST WHERE STATE LIKE '%semi-sync ACK%'"
        return self.mariadb.sql(sql).split()

    def runs(self, words):
        return f"\t{words} " in self.mariadb.sql("SELECT ID, INFO FROM information_schema.PROCESSLIST")

    def start(self, commit):
        """Returns a future for the error of a commit, or for None."""
        def call():
            try:
                return commit(self)
            except (txcoord.Error, pymysql.Error) as error:
                return error

        return self.pool.submit(call)

    def freeze_replica(self):
        """The replica then has all earlier transactions."""
        def is_swept():
            return not self.mariadb.markers("committed") and not self.mariadb.markers("one-phase")

        poll(is_swept, 30, "the markers are swept")
        self.replica.process.suspend()

    def fail_over(self):
        """The replica has not read what was sent to it since it froze."""
        self.mariadb.kill()
        self.replica.kill()
        self.replica.start()
        self.replica.sql("START REPLICA SQL_THREAD")
        poll(lambda: "has read all relay log" in self.replica.sql("SHOW PROCESSLIST"), 30, "the relay log is applied")
        self.replica.sql("STOP REPLICA; RESET REPLICA ALL")
        self.mariadb = self.replica
        self.failover = "asynchronous_failover"  # The new primary has no replica.
        self.start_agent("my")
        self.wait_ready()
        poll(lambda: not self.postgres.prepared() and not self.mariadb.prepared(), 60, "nothing is prepared")


# --- the ways to commit


def through_agents(pair, rms=(PG, MY), **options):
    with contextlib.closing(pair.client.begin(timeout=30, **options)) as tx:
        for rm in rms:
            tx.execute(rm, CHANGE)
        tx.commit()


def enlisted(pair):
    connections = {PG: psycopg2.connect(pair.postgres.conninfo("app"), connection_factory=txcoord.psycopg2.Connection),
                   MY: pymysql.connect(unix_socket=pair.mariadb.socket, database="bank", user="app")}
    with (contextlib.closing(connections[PG]), contextlib.closing(connections[MY]),
          contextlib.closing(pair.client.begin(timeout=30)) as tx):
        for rm, connection in connections.items():
            tx.enlist(rm, connection)
            query(connection, CHANGE)
        tx.commit()


# --- what ends a wait


@contextlib.contextmanager
def killing(pair, kind):
    """Meanwhile, each wait for the replica is killed, also those of the agent."""
    def kill():
        with pymysql.connect(unix_socket=pair.mariadb.socket, user="root") as administrator:
            while not is_over.wait(0.02):
                for session in pair.waiting():
                    with contextlib.suppress(pymysql.OperationalError):  # The session has just ended.
                        query(administrator, f"KILL {kind} {session}")

    is_over = threading.Event()
    with ThreadPoolExecutor() as pool:
        killer = pool.submit(kill)
        try:
            yield
        finally:
            is_over.set()
            killer.result()


def kill_query(pair):
    return killing(pair, "QUERY")


def kill_session(pair):
    return killing(pair, "CONNECTION")


def restart(pair):
    """MariaDB has the branch only after its wait, which a shutdown ends.  MySQL finds it in the log after a crash."""
    if pair.is_mysql:
        pair.mariadb.kill()
    else:
        pair.mariadb.stop()
    pair.mariadb.start()
    return contextlib.nullcontext() if pair.is_mysql else kill_query(pair)


@contextlib.contextmanager
def switch_off_and_on(pair):
    pair.mariadb.sql(f"SET GLOBAL {pair.prefix}_enabled = 0; SET GLOBAL {pair.prefix}_enabled = 1")
    yield


@contextlib.contextmanager
def switch_off(pair):
    pair.set("enabled", 0)
    yield


def interrupt_a_transfer(pair, commit, fault):
    """Returns the balances after a failover.  One transfer has committed before."""
    def is_decided():
        return call.done() or pair.runs("XA COMMIT") or pair.runs("XA ROLLBACK")

    commit(pair)
    pair.freeze_replica()
    call = pair.start(commit)
    poll(lambda: pair.runs("XA PREPARE") and pair.waiting(), 30, "the prepare waits")
    assert pair.mariadb.prepared() == 0, "the server lists a branch only after its wait"
    with fault(pair):
        poll(is_decided, 60, "the transaction is decided")
    pair.fail_over()
    print(call.result())
    return balances(pair)


def writes_of_the_agent(pair):
    return int(pair.mariadb.sql("SELECT holder FROM txcoord_branch WHERE rm = 0"))


def case(server, commit, fault, is_in_gate=False):
    marks = [] if is_in_gate else [pytest.mark.slow if server == "mariadb" else pytest.mark.environment("durability")]
    return pytest.param(server, commit, fault, marks=marks, id=f"{server}-{commit.__name__}-{fault.__name__}")


# No KILL ends a wait of MySQL.
@pytest.mark.parametrize("server, commit, fault", [
    case("mariadb", enlisted, kill_session, is_in_gate=True), case("mariadb", enlisted, kill_query),
    case("mariadb", through_agents, kill_session), case("mariadb", through_agents, kill_query),
    case("mariadb", through_agents, restart), case("mariadb", enlisted, restart),
    case("mariadb", enlisted, switch_off_and_on), case("mariadb", through_agents, switch_off),
    case("mariadb_11_8", enlisted, kill_query), case("mariadb_11_8", through_agents, kill_session),
    case("mysql_8_4", through_agents, restart), case("mysql_8_4", enlisted, restart),
    case("mysql_8_4", enlisted, switch_off_and_on)])
def test_a_prepare_that_no_replica_has_is_not_committed(server, commit, fault):
    with Pair(server) as pair:
        assert interrupt_a_transfer(pair, commit, fault) == (1, 1)


@pytest.mark.slow
def test_control_without_the_barrier_the_transaction_is_mixed():
    with Pair(failover="asynchronous_failover") as pair:
        assert interrupt_a_transfer(pair, enlisted, kill_query) == (2, 1)


@pytest.mark.environment("durability")
def test_a_commit_in_one_phase_is_settled_only_when_a_replica_has_it():
    """MariaDB with a binary log has no such commit."""
    with Pair("mysql_8_4") as pair:
        through_agents(pair)
        pair.freeze_replica()
        with (pymysql.connect(unix_socket=pair.mariadb.socket, database="bank", user="app") as connection,
              contextlib.closing(pair.client.begin(timeout=60)) as tx):
            tx.enlist(MY, connection)
            query(connection, CHANGE)
            call = pair.start(lambda _: tx.commit(wait=60))
            poll(lambda: pair.runs("XA COMMIT") and pair.waiting(), 30, "the commit waits")
            pair.mariadb.kill()
            pair.mariadb.options.append(f"--{pair.prefix}-enabled=0")
            pair.mariadb.start()
            assert balances(pair) == (1, 2), "the server has completed the commit"
            before = writes_of_the_agent(pair)
            poll(lambda: call.done() or writes_of_the_agent(pair) > before + 2, 60, "the agent reads the marker again")
            assert not call.done()

            pair.replica.signal(signal.SIGCONT)
            pair.set("enabled", 1)
            pair.replica.sql("STOP REPLICA; START REPLICA")
            assert call.result() is None


@pytest.mark.slow
def test_a_participant_acts_only_on_a_row_that_a_replica_has():
    def readings():
        return int(pair.mariadb.sql("SELECT COALESCE(MAX(readings), 0) FROM txcoord_participant"))

    with Pair() as pair:
        through_agents(pair, mode="3pc")
        poll(lambda: pair.mariadb.sql("SELECT COUNT(*) FROM txcoord_participant") == "0", 30, "the row is deleted")
        pair.freeze_replica()
        call = pair.start(lambda _: through_agents(pair, mode="3pc"))
        with kill_query(pair):
            poll(lambda: readings() > 1, 20, "the agent doubts its row, and reads it again")
        pair.replica.signal(signal.SIGCONT)
        assert isinstance(call.result(), txcoord.Error)
        poll(lambda: not pair.postgres.prepared() and not pair.mariadb.prepared(), 60, "nothing is prepared")
        assert balances(pair) == (1, 1)


# --- the usual case


@pytest.mark.slow
def test_a_long_wait_for_the_replica_is_only_a_pause():
    with Pair() as pair:
        through_agents(pair)
        pair.freeze_replica()
        call = pair.start(through_agents)
        poll(lambda: pair.runs("XA PREPARE") and pair.waiting(), 30, "the prepare waits")
        with kill_query(pair):
            assert not wait([call], 8).done
        pair.replica.signal(signal.SIGCONT)
        assert call.result() is None and balances(pair) == (2, 2)


@pytest.mark.slow
def test_the_barrier_writes_only_if_the_counters_prove_nothing():
    def writes_for(n_transfers):
        before = writes_of_the_agent(pair)
        for _ in range(n_transfers):
            through_agents(pair)
        return writes_of_the_agent(pair) - before

    with Pair() as pair:
        assert writes_for(30) <= 10 and writes_of_the_agent(pair) > 0
        for change in f"SET GLOBAL {pair.prefix}_enabled = 0; SET GLOBAL {pair.prefix}_enabled = 1", "FLUSH STATUS":
            writes_for(30)
            before = writes_of_the_agent(pair)
            pair.mariadb.sql(change)
            poll(lambda: not pair.start(through_agents).result(), 30, "a transfer commits")
            assert writes_of_the_agent(pair) > before, change

        pair.replica.sql("STOP REPLICA")
        call = pair.start(through_agents)
        poll(pair.waiting, 30, "a write waits")
        pair.replica.sql("START REPLICA")
        assert call.result() is None, "a restart of the replica fails no call"


# --- Group Replication


@pytest.mark.environment("durability")
def test_a_group_needs_no_barrier_because_no_member_lists_a_branch_without_a_majority():
    def prepare():
        with pymysql.connect(unix_socket=primary.socket, user="root", database="bank") as session:
            for sql in "XA START 'a'", "INSERT INTO kept VALUES (1)", "XA END 'a'", "XA PREPARE 'a'":
                query(session, sql)

    def preparing(command="%"):
        return primary.sql("SELECT ID FROM information_schema.PROCESSLIST "
                           f"WHERE INFO LIKE 'XA PREPARE%' AND COMMAND LIKE '{command}'")

    addresses = [f"127.0.0.1:{free_port()}" for _ in range(2)]
    with Cluster() as cluster, ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
        primary, secondary = members = [MariaDb(cluster.path(f"my{number}"), [
            *BINARY_LOG, *GTIDS, f"--server-id={number}", "--skip-networking=0", "--bind-address=127.0.0.1",
            f"--port={free_port()}", "--report-host=127.0.0.1", "--plugin-load-add=group_replication.so",
            "--group-replication-start-on-boot=OFF", f"--group-replication-group-name={uuid.UUID(int=1)}",
            f"--group-replication-group-seeds={addresses[0]}", f"--group-replication-local-address={address}",
            "--group-replication-ip-allowlist=127.0.0.1"], program=SERVERS["mysql_8_4"]())
            for number, address in enumerate(addresses, 1)]
        for member in members:
            member.start()
            stack.callback(member.kill)
        primary.sql("SET GLOBAL group_replication_bootstrap_group = ON; START GROUP_REPLICATION; CREATE DATABASE bank; "
                    "CREATE TABLE bank.kept (id INT PRIMARY KEY)", database=None)
        secondary.sql("START GROUP_REPLICATION USER = 'root'", database=None)
        online = "SELECT COUNT(*) FROM performance_schema.replication_group_members WHERE MEMBER_STATE = 'ONLINE'"
        poll(lambda: primary.sql(online) == "2", 90, "both members are online")

        secondary.process.suspend()
        call = pool.submit(prepare)
        session = poll(preparing, 30, "the prepare waits")
        poll(lambda: primary.sql(online) == "1", 60, "the primary misses the other member")
        primary.sql(f"KILL QUERY {session}; KILL {session}")
        assert isinstance(call.exception(), pymysql.OperationalError)
        assert preparing("Killed") == session and primary.prepared() == 0

        primary.kill()
        primary.start()
        assert primary.prepared() == 0
