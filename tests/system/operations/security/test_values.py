# SPDX-License-Identifier: Apache-2.0
"""A card number in statements and errors reaches only the keys that may read its database, and no log."""
import concurrent.futures
import contextlib
import json
import pathlib
import time

import psycopg2
import pymysql
import pytest

import txcoord
import txcoord.psycopg2
from cluster import Cluster, poll
from enlisted import accounts
from keys import Keyed, KeyedPeer

pytestmark = pytest.mark.damages

CARD = "4111111111111111"
AGENTS = {"pg": "bank_pg", "my": "bank_my"}
STRANGERS = ("monitor", "operator")  # Their keys have no rm=.
COMMANDS = {1: ("status", "activity", "list", "in-doubt", "agents", "lock-list"),
            **dict.fromkeys(AGENTS, ("status", "activity", "branches", "waits", "examine"))}


class Site(Cluster):
    def client(self):
        return txcoord.Client(self.endpoint, key=self.network.key("shop"), keyring=self.network.keyring)

    def connect(self, rm, user="app", database="bank"):
        if rm == "bank_pg":
            return contextlib.closing(psycopg2.connect(self.postgres.conninfo(user, database),
                                                       connection_factory=txcoord.psycopg2.Connection))
        return pymysql.connect(unix_socket=self.mariadb.socket, user=user, database=database)

    def ask(self, who, where, command, **more):
        """Returns a daemon's own answer, so that no tool can have filtered it."""
        server = self.network.public[str(where) if where == 1 else f"agent_{where}"]
        peer = KeyedPeer(self.proto, self.network.endpoint(where), self.network.key(who), server)
        with peer.socket:
            reply = peer.ask("admin", "admin_reply", body=json.dumps({"command": command, **more}).encode())
        answer = json.loads(reply.body)
        assert answer["ok"], answer
        return answer

    def reasons(self, who, gtrid, **more):
        return " ".join(rollback["reason"] for where in COMMANDS
                        for rollback in self.ask(who, where, "activity", **more)["rollbacks"]
                        if rollback["gtrid"] == gtrid)

    def waits(self, who, rm):
        """Returns the waits that the agent has read after this call."""
        began = time.monotonic()

        def fresh():
            age_ms = int((time.monotonic() - began) * 1000)
            answer = self.ask(who, rm.removeprefix("bank_"), "waits", within_ms=age_ms)
            return not answer["looking"] and answer

        return poll(fresh, 30, "the agent has asked its database")["waits"]

    def leaks(self, keys=STRANGERS):
        """Lists the answers to these keys, and the files of the daemons, that have the card number."""
        answers = [(who, where, command) for who in keys for where in COMMANDS for command in COMMANDS[where]
                   if CARD in json.dumps(self.ask(who, where, command))]
        files = [file for pattern in ("txcoord*", "txcoord*/*", "agent_*", "log*/*")
                 for file in pathlib.Path(self.folder).glob(pattern) if file.is_file()]
        assert any(file.parent != pathlib.Path(self.folder) for file in files), "the coordinator's log is among them"
        return answers + [file for file in files if CARD.encode() in file.read_bytes()]


@pytest.fixture(scope="module")
def site(proto):
    keys = Keyed(1, AGENTS)
    keys.new("client", "shop", "--rm", "bank_pg,bank_my", "--names", "/cards/")
    keys.new("monitor", "monitor")
    keys.new("operator", "operator")
    keys.new("operator", "both", "--rm", "bank_pg,bank_my")
    for rm in AGENTS.values():
        keys.new("operator", rm, "--rm", rm)
    keys.write()

    with Site(network=keys, settings={"lock_timeout": "60s"}) as site:
        site.proto = proto
        site.start_databases(rows=10)
        accounts(site)
        site.postgres.psql("-c", "CREATE TABLE card (number text UNIQUE, later text UNIQUE INITIALLY DEFERRED);"
                           f"INSERT INTO card VALUES ('{CARD}', '{CARD}'); GRANT ALL ON card TO txagent, app")
        site.mariadb.sql(f"CREATE TABLE card (number varchar(20) UNIQUE); INSERT INTO card VALUES ('{CARD}')")
        site.group.start(1, "--log-level", "debug")
        for kind in AGENTS:
            site.start_agent(kind, "--log-level", "debug")
        site.wait_ready()
        yield site


def other(rm):
    return "bank_my" if rm == "bank_pg" else "bank_pg"


# --- errors

@pytest.mark.parametrize("rm, sql, description", [
    ("bank_pg", f"INSERT INTO card VALUES ('{CARD}')", "duplicate key: card_number_key"),
    ("bank_pg", f"INSERT INTO card (later) VALUES ('{CARD}')", "duplicate key: card_later_key"),
    ("bank_pg", "SELECT number::int FROM card", "a value is not valid"),
    ("bank_pg", "DO $$ BEGIN RAISE 'refused %', (SELECT number FROM card); END $$", "a routine has raised"),
    ("bank_pg", f"DO $$ BEGIN RAISE check_violation USING constraint = '{CARD}', message = 'no {CARD}'; END $$",
     "a check constraint is violated"),
    ("bank_my", f"INSERT INTO card VALUES ('{CARD}')", "duplicate key: number"),
    ("bank_my", f"SELECT FROM '{CARD}'", "syntax error"),
])
def test_the_reason_of_a_rollback_has_values_only_for_readers(site, rm, sql, description):
    with site.client() as client, pytest.raises(txcoord.Error, match=CARD), client.begin() as tx:
        tx.execute(other(rm), "UPDATE acct SET bal = bal + 1 WHERE id = 1")
        tx.execute(rm, sql)

    assert CARD in site.reasons(rm, tx.gtrid)
    assert description in site.reasons("monitor", tx.gtrid)
    assert CARD not in site.reasons(other(rm), tx.gtrid)
    assert CARD not in site.reasons(rm, tx.gtrid, values_of=""), "txgate asks so for a monitor"
    assert CARD not in site.reasons("monitor", tx.gtrid, values_of=rm), "a request cannot widen its rights"
    assert site.leaks() == []


@pytest.mark.parametrize("rm", AGENTS.values())
def test_a_program_s_own_reason_needs_the_rights_to_all_databases(site, rm):
    with site.client() as client, site.connect(rm) as connection:
        with pytest.raises((psycopg2.Error, pymysql.Error), match=CARD), client.begin() as tx:
            tx.enlist(rm, connection)
            connection.cursor().execute("UPDATE acct SET bal = %s WHERE id = 1", (f"x{CARD}",))
        poll(lambda: CARD in site.reasons("both", tx.gtrid), 30, "a reader of all databases sees the reason")

    assert CARD not in site.reasons(other(rm), tx.gtrid)
    assert site.leaks() == []


def test_the_name_of_an_entry_is_a_value(site):
    with site.client() as client, pytest.raises(txcoord.Error), client.begin() as tx:
        tx.execute("bank_pg", "UPDATE acct SET bal = bal + 1 WHERE id = 1")
        tx.put_entry("/cards/of-ann", "x", expected=77)
    assert "of-ann" in site.reasons("both", tx.gtrid)
    assert "version" in site.reasons("monitor", tx.gtrid) and "of-ann" not in site.reasons("monitor", tx.gtrid)


def test_a_missing_parameter_is_no_failed_connection(site):
    with site.client() as client, pytest.raises(txcoord.Error), client.begin() as tx:
        tx.execute("bank_pg", "SELECT $1, $2", (1,))
    assert "parameters" in site.reasons("monitor", tx.gtrid)


def test_the_report_of_a_mixed_outcome_enters_the_log_without_values(site, proto):
    shop = KeyedPeer(proto, site.network.endpoint(1), site.network.key("shop"), site.network.public["1"])
    with shop.socket:
        session = shop.ask("session_open", "session_opened", nonce=4111)
        gtrid = proto.Gtrid(cluster=session.cluster, session=session.session, n=1, mode=proto.MODE_2PC)
        error = {"code": txcoord.Code.ERM, "sqlstate": b"23505", "text": f"key ({CARD}) exists".encode()}
        shop.ask("mixed_report", "outcome", gtrid=gtrid, rm=b"bank_pg", token=1, error=error)
    assert "(duplicate key)" in site.tail("txcoord", 10000)
    assert site.leaks() == []


def test_the_search_finds_a_leak(site):
    with site.client() as client, pytest.raises(txcoord.Error), client.begin() as tx:
        tx.execute("bank_my", f"INSERT INTO card VALUES ('{CARD}')")
    planted = pathlib.Path(site.write("agent_planted.log", CARD))
    leaks = site.leaks(["both"])
    planted.unlink()
    assert ("both", "my", "activity") in leaks and planted in leaks


# --- statements

@contextlib.contextmanager
def lock_wait(site, rm, sql, **login):
    """Lets one session run this statement, and another one wait for it in the same statement."""
    with site.connect(rm, **login) as holder, site.connect(rm, **login) as waiter, \
            concurrent.futures.ThreadPoolExecutor() as threads:
        holder.cursor().execute(sql)
        waiting = threads.submit(waiter.cursor().execute, sql)
        try:
            poll(lambda: site.waits("monitor", rm), 30, "the agent sees the wait")
            yield
        finally:
            holder.rollback()
            waiting.result()
    poll(lambda: not site.waits("monitor", rm), 30, "the wait has ended")


@pytest.mark.parametrize("rm", AGENTS.values())
def test_a_waiting_statement_has_values_only_for_readers(site, rm):
    with lock_wait(site, rm, f"UPDATE card SET number = 'x{CARD}' /* x{CARD} */ WHERE number = '{CARD}'"):
        assert CARD in site.waits(rm, rm)[0]["waiter_is"]
        assert site.waits("monitor", rm)[0]["waiter_is"].endswith(": UPDATE card SET number = ? WHERE number = ?")
        assert site.leaks() == []
        assert CARD not in json.dumps(site.waits(other(rm), rm))


def test_a_statement_in_another_database_of_the_server_has_no_values(site):
    site.mariadb.sql("CREATE DATABASE payroll; CREATE TABLE payroll.pay AS SELECT 'a' AS card")
    with lock_wait(site, "bank_my", f"UPDATE pay SET card = LEFT('{CARD}', 1)", user="root", database="payroll"):
        assert CARD not in json.dumps(site.waits("both", "bank_my"))
