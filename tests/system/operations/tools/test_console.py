# SPDX-License-Identifier: Apache-2.0
"""The console of txgate in a real browser: each page of a healthy cluster, with locks that are waited for, with a
transaction in doubt, and with a replica down.

The pictures of all pages are left in tests/system/operations/tools/console.png/ there.
"""
import json
import re
import threading

import pytest

import txcoord
from browser import PHONE, WIDE, chromium, key_link, open_tab  # noqa: F401
from cluster import Cluster, poll
from shop import Gateway
from transfer import Transfer

# flake8 takes the use of an imported fixture for a second definition.
# flake8: noqa: F811

pytestmark = pytest.mark.slow

PAGES = ("cluster", "transactions", "doubt", "waits")
UPDATE = "UPDATE acct SET bal = bal + 1 WHERE id = {}"
AGE = r"for [\w. ]+, since [\d:]+ UTC"


def says(browser, page, name, *texts, size=WIDE, dark=False):
    """Waits until the page has these regular expressions, and keeps its picture."""
    browser.resize(size)
    browser.page.emulate_media(color_scheme="dark" if dark else "light")
    browser.go(page).says(*texts, within="main")
    browser.picture(name)


@pytest.fixture(scope="module")
def cluster():
    with Cluster(replicas=3, settings={"lease": "60s", "lock_timeout": "600s"}) as cluster:  # A browser takes its time.
        cluster.settings["whole_database"] = False  # the agent warns of such a privilege
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def gate(cluster):
    return Gateway(cluster, token=True).start()


@pytest.fixture
def browser(open_tab, gate):
    return open_tab(gate.link())


def test_a_healthy_cluster(browser):
    says(browser, "cluster", "healthy-cluster", "All is well", "bank_pg up agent_pg", "bank_my up agent_my",
         "1 leading|leading", "following")
    says(browser, "transactions", "healthy-transactions", r"Open \(0\)")
    says(browser, "doubt", "healthy-doubt", "Nothing is in doubt")
    says(browser, "waits", "healthy-waits", "Nobody waits for a lock")
    says(browser, "cluster", "healthy-phone", "All is well", size=PHONE, dark=True)


def test_a_setting_that_is_a_warning(cluster, browser):
    cluster.mariadb.sql("SET GLOBAL default_storage_engine = MyISAM")
    poll(lambda: "default_storage_engine has no transactions" in cluster.txctl("doctor")[1], 60,
         "the agent has seen it")
    says(browser, "cluster", "warning-cluster", "problem", "bank_my: default_storage_engine has no transactions",
         "txctl doctor")
    cluster.mariadb.sql("SET GLOBAL default_storage_engine = InnoDB")
    poll(lambda: cluster.txctl("doctor")[0] == 0, 60, "the warning is gone")


def test_a_browser_logs_in_with_a_monitor_key(open_tab, gate):
    refused = open_tab(key_link(gate.url, gate.key))
    refused.says("Log in", "neither")
    refused.picture("login-refused")
    open_tab(key_link(gate.url, gate.new_key("monitor", "anna"))).says("bank_pg up agent_pg")


def test_commits_and_rollbacks_are_shown_and_found_and_markup_stays_text(cluster, browser):
    with txcoord.Client(cluster.endpoint) as client:
        for _ in range(6):
            with client.begin() as tx:
                tx.execute("bank_pg", UPDATE.format(3))
                tx.execute("bank_my", UPDATE.format(3))
        with pytest.raises(txcoord.Error), client.begin(name="<b>import</b>") as failed:
            failed.execute("bank_pg", "SELECT '<img src=x>'::int")
    texts = "<b>import</b>", 'invalid input syntax for type integer: "<img src=x>"'
    says(browser, "cluster", "activity-cluster", r"Commits 6 in \d+", r"Rollbacks 1 in \d+", *texts)
    says(browser, "search/IMPORT", "activity-search", "1 result", *texts)
    says(browser, f"search/{tx.gtrid}", "activity-committed", f"{tx.gtrid} committed")
    says(browser, "checks", "activity-checks", "ok cluster leader", "What a failover can lose")


def test_a_link_cannot_plant_a_command(browser):
    says(browser, "tx/x;reboot", "planted", "^(?!.*txctl show).*0 results")


def test_locks_that_are_waited_for(cluster, browser):
    with txcoord.Client(cluster.endpoint) as client:
        first, second, third = (client.begin(timeout=600) for _ in range(3))
        first.execute("bank_pg", UPDATE.format(1))
        second.execute("bank_my", UPDATE.format(2))
        threads = [threading.Thread(target=tx.execute, args=(rm, UPDATE.format(row)))
                   for tx, rm, row in ((second, "bank_pg", 1), (third, "bank_my", 2))]
        for thread in threads:
            thread.start()
        poll(lambda: "2 waits for locks" in cluster.txctl("waits")[1], 30, "two wait")
        says(browser, "waits", "waits-waits", "2 waits for locks", f"bank_pg .* {second.gtrid} .* {first.gtrid}")
        says(browser, "waits", "waits-dark", "2 waits for locks", dark=True)
        says(browser, "transactions", "waits-transactions", r"Open \(3\)", first.gtrid)
        says(browser, f"tx/{first.gtrid}", "waits-transaction", "open of", "Others wait for its locks", second.gtrid)
        first.rollback()
        threads[0].join()
        second.rollback()
        threads[1].join()
        third.rollback()


def test_a_transaction_in_doubt(cluster, browser):
    """Decided, and MariaDB is read-only."""
    cluster.processes["agent_my"].stop()
    cluster.start_agent("my", "--crash-at", "work.before.COMMIT")
    cluster.wait_ready()
    transfer = Transfer(cluster, "2pc", timeout=60000)
    poll(lambda: not cluster.processes["agent_my"].running(), 30, "the agent dies before it commits")
    cluster.mariadb.sql("SET GLOBAL read_only = 1")
    cluster.start_agent("my")
    poll(lambda: transfer.gtrid in cluster.txctl("in-doubt")[1], 60, "it is in doubt")
    cause = "the server is read-only"
    for page in PAGES[:3]:
        says(browser, page, f"doubt-{page}", cause, transfer.gtrid)
    says(browser, "cluster", "doubt-cluster", "bank_my: down for", "has been in doubt for", r"txctl show txc-",
         "SET GLOBAL read_only=0")
    says(browser, f"tx/{transfer.gtrid}", "doubt-transaction", "committing|committed", "Timeline", cause)
    says(browser, "doubt", "doubt-phone", cause, size=PHONE)
    cluster.mariadb.sql("SET GLOBAL read_only = 0")
    transfer.outcome()
    poll(lambda: "nothing is in doubt" in cluster.txctl("in-doubt")[1], 60, "it ends")
    says(browser, f"tx/{transfer.gtrid}", "ended-transaction", "committed")


def test_a_branch_of_another_cluster(cluster, browser):
    gtrid = "txc-00000000deadbeef.7.1p"
    gid = f"{gtrid}:bank_pg.00000000000000a1"
    cluster.postgres.psql("-c", "SET SESSION AUTHORIZATION txagent", "-c", "BEGIN", "-c",
                          f"PREPARE TRANSACTION '{gid}'")
    poll(lambda: gtrid in cluster.txctl("in-doubt")[1], 60, "the agent finds the branch")
    says(browser, "doubt", "foreign-doubt", "An operator must decide", f"{gtrid} belongs to another cluster",
         f"resolve {gtrid}")
    cluster.postgres.psql("-c", f"ROLLBACK PREPARED '{gid}'")


def test_status_doctor_and_the_console_show_the_same_findings(cluster, browser):
    def ask(command):
        """Returns the answer without durations, because they grow between two questions."""
        return json.loads(re.sub(AGE, "for long", cluster.txctl("--json", "--timeout", "2s", command)[1]))

    def both_problems():
        problems = ask("status").get("problems", [])
        return [line.partition(":")[0] for line in problems] == subjects and "unreachable" in problems[1] and problems

    follower = cluster.group.followers()[0]
    subjects = [f"replica {follower}", "bank_my"]
    cluster.group.kill(follower)
    cluster.processes["agent_my"].kill()
    try:
        problems = poll(both_problems, 60, "status names the replica and the database")
        findings = [one for one in ask("doctor")["checks"] if one["subject"] in subjects and one["result"] != "ok"]
        assert [f"{one['subject']}: {one['text']}; {one['remedy']}" for one in findings] == problems
        cards = [f"{one['subject']}: {one['text']} Consequence: {one['consequence']}. Remedy: {one['remedy']}."
                 for one in findings]
        patterns = [AGE.join(map(re.escape, card.split("for long"))) for card in cards]
        says(browser, "cluster", "broken-cluster", r"\b2 problems", *patterns)
    finally:
        cluster.restart(cluster.group.name(follower))
        cluster.start_agent("my")
    poll(lambda: cluster.txctl("status")[0] == 0, 60, "the cluster is healthy again")


def test_a_replica_that_is_down(cluster, browser):
    leader = cluster.group.leader()
    follower = next(number for number in cluster.group.running() if number != leader)
    cluster.group.kill(follower)
    says(browser, "cluster", "replica-cluster", f"replica {follower}: it does not answer",
         f"txctl member remove {follower}")
    cluster.group.kill(leader)
    says(browser, "cluster", "leaderless-cluster", "No leader serves the group", "txctl status")
