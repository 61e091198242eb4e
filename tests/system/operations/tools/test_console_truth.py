# SPDX-License-Identifier: Apache-2.0
"""In a real browser, the console gives the reasons that the program has got, blames only what is known to be at fault,
and keeps the row that an operator moves to in sight.  The coordinator has three replicas."""
import contextlib
import json
import re
import signal
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import psycopg2
import pymysql
import pytest

import golang
import jvm
import nodejs
import txcoord
import txcoord.psycopg2
from browser import PHONE, WIDE, Tab, chromium, key_link, open_tab  # noqa: F401
from cluster import Cluster, poll
from ecosystem import call
from keys import Keyed
from programs import from_conda
from shop import Gateway, send

# flake8 takes the use of an imported fixture for a second definition.
# flake8: noqa: F811

pytestmark = pytest.mark.slow

Opener = Callable[..., Tab]
UPDATE = "UPDATE acct SET bal = bal + 1 WHERE id = 1"
BREAKS_CHECK = "INSERT INTO stock VALUES (-4111)"
LONG = "счёт " * 47
RAISES = {"bank_pg": f"DO $$ BEGIN RAISE EXCEPTION '{LONG}'; END $$",
          "bank_my": "CALL refuse()"}
CUT = r"(счёт ){20,}(с|сч|счё|счёт)?\.\.\."


def create_tables(cluster: Cluster) -> None:
    table = "CREATE TABLE stock (n int, CONSTRAINT enough CHECK (n >= 0))"
    cluster.postgres.psql("-c", f"{table}; GRANT ALL ON stock TO PUBLIC")
    cluster.mariadb.sql(f"{table}; CREATE TABLE other (n int)")


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with jvm.jdbc_cluster(rows=10, replicas=3, settings={"lease": "60s", "lock_timeout": "600s"}) as cluster:
        create_tables(cluster)
        cluster.postgres.psql("-c", "CREATE ROLE dev LOGIN SUPERUSER")
        cluster.postgres.install(app="dev")
        with connect_my(cluster) as root:
            root.cursor().execute(f"CREATE PROCEDURE refuse() SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = '{LONG}'")
            root.cursor().execute("GRANT EXECUTE ON PROCEDURE refuse TO app@localhost")

        # The server of MariaDB has a second database, whose agent sees the same waits.
        cluster.mariadb.sql("CREATE DATABASE next")
        cluster.mariadb.install("next")
        section = cluster.agent_config("my").partition("\nrm\n")[2]
        cluster.sections |= {"my": section + section.replace("bank_my", "next_my").replace("= bank", "= next")}
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def gate(cluster: Cluster) -> Gateway:
    return Gateway(cluster).start()


@pytest.fixture(scope="module")
def keys(gate: Gateway) -> dict[str, str]:
    return {"reader": gate.new_key("operator", "anna", "--rm", "bank_pg,bank_my,next_my"),
            "monitor": gate.new_key("monitor", "watcher")}


@pytest.fixture
def tab(open_tab: Opener, gate: Gateway, keys: dict[str, str]) -> Tab:
    tab = open_tab(key_link(gate.url, keys["reader"]))
    tab.says("Databases")
    return tab


@pytest.fixture
def client(cluster: Cluster) -> Iterator[txcoord.Client]:
    with txcoord.Client(cluster.endpoint) as client:
        yield client


def connect_my(cluster: Cluster, user: str = "root", **options: Any) -> Any:
    return pymysql.connect(unix_socket=cluster.mariadb.socket, user=user, database="bank", **options)


def connect(cluster: Cluster, rm: str, user: str = "app") -> Any:
    if rm == "bank_my":
        return connect_my(cluster, user)
    return contextlib.closing(psycopg2.connect(cluster.postgres.conninfo(user),
                                               connection_factory=txcoord.psycopg2.Connection))


def shows_reason(tab: Tab, gtrid: str, reason: str, rm: str = "") -> None:
    """`reason` is a regular expression."""
    tab.go(f"tx/{gtrid}").says(rf"The report of its rollback .* …\S+ {rm + ' ' if rm else '.*'}{reason}", within="main")


# --- reasons


def fail_after_savepoint(client: txcoord.Client, rm: str) -> tuple[str, str, str]:
    """Returns the id, the reason that the program has got, and its database."""
    with pytest.raises(txcoord.RolledBack) as raised, client.begin() as tx:
        tx.savepoint(rm, "sp")
        pytest.raises(txcoord.Error, tx.execute, rm, BREAKS_CHECK)
    assert "enough" in raised.value.text
    return tx.gtrid, re.escape(raised.value.text), rm


def time_out(client: txcoord.Client, first: str, second: str) -> tuple[str, str, str]:
    with pytest.raises(txcoord.Error, match="time-out") as raised, client.begin(timeout=3) as tx:
        tx.execute(first, UPDATE)
        tx.execute(second, "SELECT pg_sleep(60)" if second == "bank_pg" else "SELECT SLEEP(60)")
    return tx.gtrid, re.escape(raised.value.text), second


def fail_at_length(client: txcoord.Client, rm: str) -> tuple[str, str, str]:
    with pytest.raises(txcoord.Error, match=CUT) as raised, client.begin() as tx:
        tx.execute(rm, RAISES[rm])
    return tx.gtrid, re.escape(raised.value.text), rm


def fail_on_own_connection(cluster: Cluster, client: txcoord.Client, rm: str) -> tuple[str, str, str]:
    with connect(cluster, rm) as connection, client.begin() as tx:
        tx.enlist(rm, connection)
        try:
            connection.cursor().execute(RAISES[rm])
        except (psycopg2.Error, pymysql.Error):
            tx.rollback()
    return tx.gtrid, CUT, rm


def fail_in_each_way(cluster: Cluster, client: txcoord.Client) -> list[tuple[str, str, str]]:
    return [failure for rm, other in (("bank_pg", "bank_my"), ("bank_my", "bank_pg"))
            for failure in (fail_after_savepoint(client, rm), fail_at_length(client, rm),
                            fail_on_own_connection(cluster, client, rm), time_out(client, other, rm))]


def test_the_reasons_are_those_of_the_program_across_a_change_of_leader(cluster: Cluster, client: txcoord.Client,
                                                                        tab: Tab) -> None:
    before = fail_in_each_way(cluster, client)
    for failure in before:
        shows_reason(tab, *failure)

    leader = cluster.group.leader()
    cluster.group.kill(leader)
    try:
        meanwhile = fail_after_savepoint(client, "bank_pg")  # Its notice goes to the dead leader.
        with client.begin() as tx:
            tx.execute("bank_pg", UPDATE)
            tx.execute("bank_my", UPDATE)
        after = fail_in_each_way(cluster, client)
        tab.go("cluster").says(f"replica {leader}: it does not answer")
        for failure in *after, meanwhile, *before:
            shows_reason(tab, *failure)
        tab.go("rollbacks").picture("reasons")
    finally:
        cluster.group.start(leader)
    cluster.wait_ready()


def test_a_handle_that_is_closed_after_an_error_has_that_reason(client: txcoord.Client, tab: Tab) -> None:
    tx = client.begin()
    tx.savepoint("bank_pg", "sp")
    pytest.raises(txcoord.Error, tx.execute, "bank_pg", BREAKS_CHECK)
    tx.close()
    shows_reason(tab, tx.gtrid, "new row .* violates check constraint", "bank_pg")


def test_an_error_that_was_undone_is_no_reason(client: txcoord.Client, tab: Tab) -> None:
    with client.begin() as tx:
        tx.savepoint("bank_pg", "sp")
        pytest.raises(txcoord.Error, tx.execute, "bank_pg", BREAKS_CHECK)
        tx.rollback_to("bank_pg", "sp")
        tx.rollback()
    shows_reason(tab, tx.gtrid, "the application has rolled the transaction back")


def test_a_monitor_gets_the_meaning_of_a_reason_without_its_values(cluster: Cluster, client: txcoord.Client,
                                                                   gate: Gateway, keys: dict[str, str],
                                                                   open_tab: Opener) -> None:
    tab = open_tab(key_link(gate.url, keys["monitor"]))
    shows_reason(tab, fail_after_savepoint(client, "bank_pg")[0], "a check constraint is violated: enough", "bank_pg")
    for rm in RAISES:
        shows_reason(tab, fail_on_own_connection(cluster, client, rm)[0], "a routine has raised an error")
    reasons = " ".join(one["reason"] for one in gate.console("/api/cluster", keys["monitor"])["rollbacks"])
    assert "-4111" not in reasons and "счёт" not in reasons


@pytest.mark.parametrize("rm", RAISES)
def test_txsql_and_the_http_api_mark_the_cut(cluster: Cluster, gate: Gateway, rm: str) -> None:
    assert re.search(CUT, cluster.txsql(f"@{rm} {RAISES[rm]};")[2])

    headers = {"Authorization": f"Bearer {gate.key}", "Content-Type": "application/json"}
    gtrid = send(gate.port, "POST", "/v1/transactions", {}, headers).body["id"]
    answer = send(gate.port, "PUT", f"/v1/transactions/{gtrid}/statements/1", {"rm": rm, "sql": RAISES[rm]}, headers)
    assert re.search(CUT + "$", answer.body["detail"]), answer


def test_a_refusal_of_txgate_is_the_reason(gate: Gateway, tab: Tab) -> None:
    headers = {"Authorization": f"Bearer {gate.key}", "Content-Type": "application/json"}
    gtrid = send(gate.port, "POST", "/v1/transactions", {}, headers).body["id"]
    send(gate.port, "PUT", f"/v1/transactions/{gtrid}/statements/1", {"rm": "bank_pg", "sql": UPDATE}, headers)
    answer = send(gate.port, "POST", f"/v1/transactions/{gtrid}/commit", {"statements": 2}, headers)
    shows_reason(tab, gtrid, re.escape(answer.body["detail"]))
    assert answer.body["code"] == "TXC_ECOUNT"


# Each program runs its argument in PostgreSQL, on its own connection, and prints the id of the transaction.
GO = """package main
import ("context"; "database/sql"; "fmt"; "os"; _ "github.com/lib/pq"; "txcoord")
func main() {
    pool, _ := sql.Open("postgres", os.Getenv("PG_DSN"))
    client := txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY"), Name: "in go"}
    client.Run(context.Background(), func(tx *txcoord.Tx) error {
        conn, _ := tx.Conn(context.Background(), "bank_pg", pool)
        _, err := conn.ExecContext(context.Background(), os.Args[1])
        fmt.Println(tx.ID())
        return err
    })
}
"""
NODE = """import pg from "pg";
import { joining, run } from "txcoord";
const pool = joining("bank_pg", new pg.Pool({ host: "127.0.0.1", user: "app", database: "bank" }));
await run(async ({ id }) => { console.log(id); await pool.query(process.argv[2]); }).catch(() => {});
await pool.end();
"""
JAVA = """public class Fails {
    public static void main(String[] arguments) throws Exception {
        var pool = new org.postgresql.ds.PGSimpleDataSource();
        pool.setUrl(System.getProperty("test.postgres"));
        try (var manager = new txcoord.TxcTransactionManager(System.getProperty("test.coordinator"))) {
            var source = manager.dataSource("bank_pg", pool);
            manager.begin();
            try (var connection = source.getConnection(); var statement = connection.createStatement()) {
                statement.execute(arguments[0]);
            } catch (java.sql.SQLException e) {
                System.out.println(manager.getTransaction());
                manager.rollback();
            }
        }
    }
}
"""


def program_in(language: str, cluster: Cluster, directory: Path) -> list[str]:
    file, text = {"go": ("fails.go", GO), "node": ("fails.mjs", NODE), "java": ("Fails.java", JAVA)}[language]
    source = directory / file
    source.write_text(text, encoding="ascii")
    if language == "go":
        return [str(golang.build(directory / "fails", source))]
    if language == "node":
        return nodejs.command(directory, source)
    return jvm.java(jvm.javac(directory, [source], "postgresql"), "Fails", properties=cluster.properties)


@pytest.mark.parametrize("language", ["go", "node", "java"])
def test_the_reason_in_each_language(cluster: Cluster, gate: Gateway, keys: dict[str, str], tab: Tab, open_tab: Opener,
                                     tmp_path: Path, language: str) -> None:
    said = call(*program_in(language, cluster, tmp_path), RAISES["bank_pg"], LC_ALL="C.UTF-8",
                PG_DSN=f"{cluster.postgres.conninfo('app')} sslmode=disable",
                **cluster.environment() | gate.environment())
    gtrid = re.search(r"txc-[\w.]+", said)[0]
    shows_reason(tab, gtrid, rf"{CUT} \[P0001\]")
    shows_reason(open_tab(key_link(gate.url, keys["monitor"])), gtrid, "a routine has raised an error")


# --- who blocks


@contextlib.contextmanager
def waiting(client: txcoord.Client, rm: str, sql: str, release: Callable[[], None]) -> Iterator[txcoord.Transaction]:
    with client.begin(timeout=600, name="checkout") as tx:
        thread = threading.Thread(target=tx.execute, args=(rm, sql))
        thread.start()
        try:
            yield tx
        finally:
            release()
            thread.join()


@contextlib.contextmanager
def behind_lock_tables(cluster: Cluster, client: txcoord.Client, mode: str = "WRITE", earlier: str = "",
                       autocommit: bool = False) -> Iterator[tuple[int, int]]:
    """Returns the numbers of a session that is not in the way, and of the one that is."""
    with connect_my(cluster) as bystander, connect_my(cluster, autocommit=autocommit) as holder:
        bystander.cursor().execute(earlier or "INSERT INTO other VALUES (1)")
        holder.cursor().execute(f"LOCK TABLES acct {mode}")
        with waiting(client, "bank_my", UPDATE, lambda: holder.cursor().execute("UNLOCK TABLES")):
            yield bystander.thread_id(), holder.thread_id()


def test_in_mariadb_the_holder_of_lock_tables_is_a_guess_without_a_kill(cluster: Cluster, client: txcoord.Client,
                                                                   tab: Tab) -> None:
    with behind_lock_tables(cluster, client) as (bystander, holder):
        page = tab.go("waits").says("1 wait for locks", f"a guess session {holder},", "MariaDB does not tell",
                                    within="main")
        tab.picture("guess")
        printed = poll(lambda: "may have it" in (said := cluster.txctl("waits")[1]) and said, 60, "txctl shows it")
        assert re.search(f"may have it: +session {holder},.*\n +a guess:", printed)
        for text in page, printed:
            assert not re.search(f"KILL|ROOT BLOCKER|root blocker session|session {bystander}\\b", text), text


def test_a_wait_without_any_suspect_is_shown(cluster: Cluster, client: txcoord.Client, tab: Tab) -> None:
    with behind_lock_tables(cluster, client, autocommit=True) as (bystander, _):
        page = tab.go("waits").says("1 wait for locks", "an unknown session", "metadata_lock_info", within="main")
        assert not re.search(f"KILL|prepared|session {bystander}\\b", page)
        poll(lambda: "a session that is not known" in cluster.txctl("waits")[1], 60, "txctl shows it")


def test_the_holder_of_a_row_is_known(cluster: Cluster, client: txcoord.Client, tab: Tab) -> None:
    with connect_my(cluster) as holder:
        holder.cursor().execute(UPDATE)
        with waiting(client, "bank_my", UPDATE, holder.rollback):
            page = tab.go("waits").says("1 wait for locks", f"root blocker .* KILL {holder.thread_id()};")
            assert "guess" not in page


@pytest.mark.environment
def test_mysql_names_only_the_holder_of_a_conflicting_lock() -> None:
    settings = {"mysqld": f"{from_conda('mysql-server=8.4')}/bin/mysqld", "lock_timeout": "600s"}
    with Cluster(agents=("my",), settings=settings) as cluster:
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        with (txcoord.Client(cluster.endpoint) as client,
              behind_lock_tables(cluster, client, "READ", earlier="SELECT * FROM acct") as (_, holder)):
            waits = poll(lambda: json.loads(cluster.txctl("--json", "waits")[1])["waits"], 60, "the wait is listed")
            assert [(one.get("command"), one.get("guess")) for one in waits] == [(f"KILL {holder};", None)]


@pytest.mark.parametrize("rm, user", [("bank_pg", "app"), ("bank_pg", "dev"), ("bank_my", "app")])
def test_a_transaction_on_its_own_connection_has_its_id_and_name(cluster: Cluster, client: txcoord.Client, tab: Tab,
                                                                 rm: str, user: str) -> None:
    with connect(cluster, rm, user) as connection, client.begin(name="month end", timeout=600) as holder:
        holder.enlist(rm, connection)
        connection.cursor().execute(UPDATE)
        with waiting(client, rm, UPDATE, holder.rollback):
            page = tab.go("waits").says("1 wait for locks", f"root blocker month end {holder.gtrid}", within="main")
            assert not re.search("no global transaction|KILL|pg_terminate", page)
            assert re.search(rf"has the lock: {holder.gtrid}.* \(month end\)", cluster.txctl("waits")[1])
            if user != "dev":  # The agent does not watch a superuser's sessions, because it cannot end them.
                poll(lambda: "(month end)" in cluster.txctl("list")[1], 60, "the open transaction has its name")


# --- daemons that die


@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGSTOP])
def test_an_agent_that_dies_is_named_and_txgate_is_not(cluster: Cluster, tab: Tab, how: signal.Signals) -> None:
    tab.page.evaluate("""() => {
        window.banners = new Set();
        const banner = document.getElementById("trouble");
        const note = () => banners.add(banner.textContent);
        new MutationObserver(note).observe(banner, { subtree: true, childList: true, characterData: true });
    }""")
    cluster.processes["agent_pg"].signal(how)
    try:
        tab.says("bank_pg: .*agent_pg")
        for _ in range(2):
            before = tab.text("#updated")
            poll(lambda: tab.text("#updated") != before, 60, "the page has a new answer")
        assert "txgate does not answer" not in tab.page.evaluate("() => [...banners].join()")
    finally:
        cluster.start_agent("pg")
    cluster.wait_ready()


def test_a_dead_gateway_is_a_problem(open_tab: Opener) -> None:
    network = Keyed(1, {"mem": "mem_a,mem_b"})
    for name in "console", "door":
        network.new("monitor", name)
        network.lines[name] = network.lines[name].rstrip() + " gates=1\n"
    network.write()
    with Cluster(agents=("mem",), network=network) as cluster:
        cluster.start_daemons()
        gates = {}
        for name in "console", "door":
            cluster.variables = {"TXCOORD_KEY": network.key(name), "TXCOORD_KEYRING": network.keyring}
            gates[name] = Gateway(cluster, name=f"gate_{name}", keys=gates.get("console"), token=True).start()

        tab = open_tab(gates["console"].link())
        tab.says("All is well")
        gates["door"].kill()
        tab.says("1 problem", "gateways: the leader does not hear the txgate of door")
        tab.picture("dead-gateway")
        gates["door"].start()
        tab.says("All is well")


# --- moving


@pytest.mark.parametrize("size", [WIDE, PHONE])
def test_the_row_stays_in_sight_and_a_new_page_begins_at_its_top(client: txcoord.Client, tab: Tab,
                                                                 size: tuple[int, int]) -> None:
    for _ in range(40):
        gtrid = fail_after_savepoint(client, "bank_pg")[0]
    tab.resize((size[0], 500))
    tab.go("rollbacks").says(re.escape(gtrid.partition(".")[2]))

    for key in "j" * 35 + "k" * 35:
        tab.page.keyboard.press(key)
        assert tab.page.evaluate("""() => {
            const row = document.activeElement, box = row.getBoundingClientRect();
            return [box.top + 2, box.bottom - 2].every((y) => row.contains(document.elementFromPoint(box.left + 9, y)));
        }"""), f"{key} has moved to a row that is hidden"

    tab.page.evaluate("() => scrollTo(0, 900)")
    poll(lambda: tab.page.evaluate("() => history.state?.top") == 900, 60, "the page has stopped")
    tab.page.keyboard.press("6")
    tab.says("What a failover can lose")
    assert tab.page.evaluate("() => [scrollY, document.body.scrollHeight > 2 * innerHeight]") == [0, True]

    tab.page.keyboard.press("Escape")
    poll(lambda: tab.page.evaluate("() => scrollY") == 900, 60, "the list is where it was")
