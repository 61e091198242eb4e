# SPDX-License-Identifier: Apache-2.0
"""An operator works with the console in a real browser: looks ids up, selects, moves the focus, and reads values."""
import contextlib
import re
import signal
import threading
from collections.abc import Callable, Iterator

import psycopg2
import pytest

import txcoord
from browser import PHONE, WIDE, Tab, chromium, key_link, open_tab  # noqa: F401
from cluster import Cluster, poll
from shop import Gateway, send

# flake8 takes the use of an imported fixture for a second definition.
# flake8: noqa: F811

pytestmark = pytest.mark.slow

Opener = Callable[..., Tab]
UPDATE = "UPDATE acct SET bal = bal + 1 WHERE id = {}"
CARD = "4111111111111111"
FALSE = "never asked|not requested|rolled back \\(|not committed"


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(settings={"lease": "60s", "lock_timeout": "600s", "whole_database": False}) as cluster:
        cluster.variables = {"TZ": "Asia/Kolkata"}
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def gate(cluster: Cluster) -> Gateway:
    return Gateway(cluster).start()


@pytest.fixture(scope="module")
def key(gate: Gateway) -> str:
    return gate.new_key("operator", "anna", "--rm", "bank_pg,bank_my")


@pytest.fixture
def tab(open_tab: Opener, gate: Gateway, key: str) -> Tab:
    tab = open_tab(key_link(gate.url, key), timezone_id="America/St_Johns",
                   permissions=["clipboard-read", "clipboard-write"])
    tab.says("Databases")
    return tab


@pytest.fixture
def client(cluster: Cluster) -> Iterator[txcoord.Client]:
    with txcoord.Client(cluster.endpoint) as client:
        yield client


def commit(client: txcoord.Client, *rms: str) -> str:
    with client.begin() as tx:
        for rm in rms:
            tx.execute(rm, UPDATE.format(3))
    return tx.gtrid


def fail(client: txcoord.Client, message: str, name: str = "import") -> str:
    with pytest.raises(txcoord.Error), client.begin(name=name) as tx:
        tx.execute("bank_pg", f"DO $$ BEGIN RAISE EXCEPTION '{message}'; END $$")
    return tx.gtrid


@contextlib.contextmanager
def wait_for_outsider(cluster: Cluster, client: txcoord.Client) -> Iterator[txcoord.Transaction]:
    """A transaction waits with the card's number for a lock of a session outside of txcoord."""
    tx = client.begin(timeout=600, name="checkout")
    waiter = threading.Thread(target=tx.execute, args=("bank_pg", f"{UPDATE.format(1)} AND {CARD} > 0"))
    with contextlib.closing(psycopg2.connect(cluster.postgres.conninfo())) as outsider:
        outsider.cursor().execute(UPDATE.format(1))
        waiter.start()
        poll(lambda: "1 waits for locks" in cluster.txctl("waits")[1], 60, "the transaction waits")
        yield tx
    waiter.join()
    tx.rollback()


def await_refresh(tab: Tab) -> None:
    """Waits until the page shows an answer that was asked for after this call."""
    for _ in range(2):
        before = tab.text("#updated")
        poll(lambda: tab.text("#updated") != before, 60, "the page has a new answer")


# --- looking an id up


def test_a_committed_id_cannot_be_told_without_the_coordinator(tab: Tab, cluster: Cluster,
                                                               client: txcoord.Client) -> None:
    gtrid = commit(client, "bank_pg", "bank_my")
    cluster.group.kill(1)
    try:
        assert not re.search(FALSE, tab.go(f"tx/{gtrid}").says("cannot tell .* the coordinator cannot be asked"))
    finally:
        cluster.group.start(1)
    tab.says(f"{gtrid} committed")
    cluster.wait_ready()


def test_a_commit_in_one_phase_cannot_be_told(tab: Tab, client: txcoord.Client) -> None:
    gtrid = commit(client, "bank_my")
    assert not re.search(FALSE, tab.go(f"tx/{gtrid}").says("cannot tell .* A commit in one phase leaves none"))
    tab.picture("cannot-tell")


def test_after_the_restart_of_an_agent_only_the_log_tells(tab: Tab, cluster: Cluster, client: txcoord.Client) -> None:
    logged, failed = commit(client, "bank_pg", "bank_my"), fail(client, "out of stock")
    tab.go(f"tx/{failed}").says("rollback reported", "out of stock")
    cluster.processes["agent_pg"].kill()
    unlogged = commit(client, "bank_my")
    tab.go(f"tx/{unlogged}").says("cannot tell .* agent_pg cannot be asked")
    cluster.start_agent("pg")
    cluster.wait_ready()
    assert not re.search(FALSE, tab.go(f"tx/{unlogged}").says("cannot tell"))
    assert not re.search(FALSE, tab.go(f"tx/{failed}").says("cannot tell|rollback reported"))
    tab.go(f"tx/{logged}").says(f"{logged} committed")


def test_a_commit_after_a_savepoint_is_no_rollback(tab: Tab, client: txcoord.Client) -> None:
    with client.begin() as tx:
        tx.execute("bank_pg", "SAVEPOINT s")
        with pytest.raises(txcoord.Error):
            tx.execute("bank_pg", "SELECT 1 / 0")
        tx.execute("bank_pg", "ROLLBACK TO s")
        tx.execute("bank_pg", UPDATE.format(3))
    await_refresh(tab)
    tab.go(f"tx/{tx.gtrid}").says("cannot tell")


def test_an_id_is_found_with_what_was_pasted_around_it(tab: Tab, client: txcoord.Client) -> None:
    gtrid = commit(client, "bank_pg", "bank_my")
    for pasted in (f"{gtrid}.", f'"{gtrid}",', f"({gtrid})", f"`{gtrid}`", f"gtrid={gtrid};", f"“{gtrid.upper()}”",
                   f"'{gtrid}:bank_pg.00000000000000a1'", f"txctl show {gtrid}", f"…{gtrid.partition('.')[2]},",
                   gtrid.replace("-", "\u2011").replace(".", ".\u200b")):
        tab.go("transactions").says("^Transactions", within="main")
        tab.page.fill("#search", pasted)
        tab.says(f"^{gtrid} committed", within="main")


# --- the page changes under the operator's hands


def test_the_page_goes_on_while_text_is_selected(tab: Tab, client: txcoord.Client) -> None:
    fail(client, "the first reason")
    tab.go("rollbacks").says("the first reason")
    tab.page.locator("td.wide", has_text="the first reason").select_text()
    selected = tab.page.evaluate("getSelection().toString()")
    fail(client, "the second reason")
    tab.says("the second reason")
    assert "the first reason" in selected and tab.page.evaluate("getSelection().toString()") == selected


def test_the_focus_stays_on_its_row(tab: Tab, client: txcoord.Client) -> None:
    def focused() -> str | None:
        return tab.page.evaluate("document.activeElement.dataset.gtrid")

    transactions = [client.begin(timeout=600) for _ in range(3)]
    for row, tx in enumerate(transactions):
        tx.execute("bank_pg", UPDATE.format(row))
    tab.go("transactions").says(r"Open \(3\)")
    tab.page.keyboard.type("jj")
    by_id = {tx.gtrid: tx for tx in transactions}
    first, chosen, last = (by_id[row.get_attribute("data-gtrid")] for row in tab.page.locator("tbody tr").all())
    assert focused() == chosen.gtrid

    first.rollback()
    tab.says(r"Open \(2\)")
    assert focused() == chosen.gtrid
    chosen.rollback()
    tab.says(r"Open \(1\)")
    assert focused() is None, "Enter opens no other transaction"
    last.rollback()

    tab.go("rollbacks").says(re.escape(last.gtrid.partition(".")[2]))
    tab.page.focus(f'tr[data-gtrid="{last.gtrid}"]')
    fail(client, "a newer row")
    tab.says("a newer row")
    tab.page.keyboard.press("Enter")
    tab.says(f"^{last.gtrid}", within="main")


def test_rows_keep_their_elements_in_any_order(tab: Tab) -> None:
    """A seeded property test of patch: random lists follow each other, while one row has the focus."""
    assert tab.page.evaluate("""async () => {
        const { make, patch } = await import("./dom.js");
        let seed = 1;
        const random = (n) => (seed = seed * 48271 % 2147483647) % n;
        const parent = document.body.appendChild(make("div", { tabindex: -1 }));
        for (let round = 0; round < 1000; round++) {
            const keys = [];
            for (let key = 0; key < 8; key++) if (random(4)) keys.splice(random(keys.length + 1), 0, key);
            const rows = keys.map((key) => make("p", { tabindex: 0, "data-key": key }, "ab".repeat(random(3)) + key));
            const wanted = rows.map((row) => row.outerHTML).join(""), held = parent.children[random(4)];
            held?.focus();
            patch(parent, rows);
            if (parent.innerHTML !== wanted) return `round ${round}: ${parent.innerHTML}`;
            if (held && document.activeElement !== (keys.includes(+held.dataset.key) ? held : parent))
                return `round ${round}: the focus has moved`;
        }
        return "";
    }""") == ""


# --- texts


@pytest.mark.parametrize("shift", ["", "x"], ids=["even", "odd"])
def test_a_long_error_in_cyrillic_is_cut_between_characters(tab: Tab, client: txcoord.Client, shift: str) -> None:
    gtrid = fail(client, shift + "Ошибка" * 100)
    tab.go(f"tx/{gtrid}").says("ОшибкаОшибка")
    assert re.search(r"(Ошибка)+[Ошибк]*(…|\.\.\.)? \[P0001\]$", tab.text("td.wide")), tab.text("td.wide")


def test_marks_that_reorder_or_hide_text_are_spelled_out(tab: Tab, client: txcoord.Client) -> None:
    tab.go(f"tx/{fail(client, 'a\u202eb\x1b[2Jc <i>d</i>')}").says("c <i>d</i>")
    assert not re.search("[\u202e\x1b]", tab.page.text_content("main"))


def test_a_lock_wait_has_the_remedy_of_txctl_waits(tab: Tab, cluster: Cluster, client: txcoord.Client) -> None:
    with wait_for_outsider(cluster, client) as tx:
        remedy = re.search(r"remedy: +(.*)", cluster.txctl("waits")[1])[1]
        for page in f"tx/{tx.gtrid}", "cluster", "waits":
            tab.go(page).says(re.escape(remedy))
        tab.picture("remedy")
        assert tx.gtrid.partition(".")[2] not in tab.go("rollbacks").text(), "a long wait is no rollback"
        tab.go("waits")
        tab.page.keyboard.type("jc")
        copied = poll(lambda: tab.page.evaluate("navigator.clipboard.readText()"), 60, "the command is copied")
        assert remedy.endswith(f": {copied}")
        cluster.postgres.psql("-c", copied)
        tab.says("Nobody waits")


def test_a_database_that_hangs_is_not_without_waits(tab: Tab, cluster: Cluster) -> None:
    tab.go("waits").says("Nobody waits")
    cluster.mariadb.process.suspend()
    try:
        tab.says("Not all waits for locks are known", "a database of agent_my is not listed")
        assert "is not listed" in cluster.txctl("--timeout", "2s", "waits")[1]
    finally:
        cluster.mariadb.process.signal(signal.SIGCONT)
    tab.says("Nobody waits")
    cluster.wait_ready()


def test_all_times_are_in_utc(tab: Tab, cluster: Cluster, client: txcoord.Client) -> None:
    """The browser and txgate are in two other zones, whose minutes differ from those of UTC."""
    fail(client, "out of time")
    cluster.processes["agent_my"].kill()
    try:
        text = tab.says("since ", "out of time", "As of")
    finally:
        cluster.start_agent("my")
    times = re.findall(r"(\d\d):(\d\d):\d\d( UTC)?", text)
    now = int(cluster.postgres.psql("-c", "SELECT extract(epoch FROM now())::bigint / 60"))
    assert len(times) >= 3
    for hours, minutes, zone in times:
        assert zone and (now - int(hours) * 60 - int(minutes)) % 1440 <= 15, text
    cluster.wait_ready()


def test_no_page_is_wider_than_a_narrow_window(tab: Tab, cluster: Cluster, client: txcoord.Client) -> None:
    fail(client, "unbroken" * 30, name="w" * 32)
    with wait_for_outsider(cluster, client) as tx:
        tab.says("unbroken", "1 waiting for locks")
        for size in (320, 640), PHONE, (720, 900), (980, 900), WIDE:
            tab.resize(size)
            for page in "cluster", "transactions", "rollbacks", "doubt", "waits", "checks", f"tx/{tx.gtrid}":
                tab.go(page).says("^(?!.*(Asking|are running))")
                if size[0] != 320:
                    tab.picture(f"width-{size[0]}-{page.partition('/')[0]}")
                assert tab.page.evaluate("""[document.documentElement, ...document.querySelectorAll(".scroll")]
                    .filter((one) => one.scrollWidth > one.clientWidth + 1).map((one) => one.innerText)""") == [], \
                    f"nothing scrolls sideways on {page} at {size}"


# --- values


def test_only_a_reader_of_the_database_sees_its_values(open_tab: Opener, tab: Tab, cluster: Cluster, gate: Gateway,
                                                       client: txcoord.Client) -> None:
    """txgate is on a Unix socket here, so the daemons would tell it everything."""
    others = [gate.new_key("monitor", "watcher"), gate.new_key("operator", "bob"),
              gate.new_key("operator", "carl", "--rm", "bank_my")]
    with_token = Gateway(cluster, name="other", keys=gate, token=True).start()
    failed = fail(client, f"card {CARD} is blocked")
    with wait_for_outsider(cluster, client):
        for reader in tab, open_tab(with_token.link()):
            reader.go("rollbacks").says(f"card {CARD} is blocked")
            reader.go("waits").says(f"AND {CARD} > 0")
            reader.go(f"tx/{failed}").says(CARD)

        for secret in others:  # The readers' tabs go on asking meanwhile.
            other = open_tab(key_link(gate.url, secret))
            assert CARD not in other.go("rollbacks").says("P0001")
            assert CARD not in other.go("waits").says(r"UPDATE acct SET bal = bal \+ \?")
            for path in "/api/cluster", "/api/doctor", f"/api/transactions/{failed}":
                assert CARD not in str(gate.console(path, secret))
        assert CARD.encode() not in send(gate.port, "GET", "/metrics").body

        tab.page.evaluate("hash => { location.hash = hash; }", key_link("", others[0])[1:])
        tab.says("without their values")
        assert CARD not in tab.page.content(), "the next user of a tab sees nothing of the last one"
    with_token.kill()
