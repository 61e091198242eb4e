# SPDX-License-Identifier: Apache-2.0
"""What the console gets from txgate: commits, rollbacks and their reasons, doctor's checks, and why a key does not
work.

test_console.py looks at the pages in a browser.
"""
import contextlib
import json

import psycopg2
import pytest
import sqlalchemy.orm
import txcoord
import txcoord.psycopg2
import txcoord.sqlalchemy

from cluster import Cluster, poll
from keys import Keyed
from shop import Gateway, send

UPDATE = "UPDATE acct SET bal = bal + 1 WHERE id = 1"


@pytest.fixture(scope="module")
def cluster():
    keys = Keyed(3, {"both": "bank_pg,bank_my"})
    keys.new("monitor", "txgate")
    keys.new("client", "app", "--rm", "bank_pg,bank_my")
    keys.new("operator", "anna", "--rm", "bank_pg,bank_my")
    keys.new("monitor", "stranger")
    del keys.lines["stranger"]
    keys.write()
    with Cluster(agents=("both",), replicas=3, network=keys,
                 settings={"lease": "60s"}) as cluster:
        cluster.variables = {"TXCOORD_KEY": keys.key("txgate"), "TXCOORD_KEYRING": keys.keyring}
        cluster.start_databases(rows=10)
        cluster.postgres.psql("-c", "CREATE ROLE app LOGIN; GRANT SELECT, INSERT, UPDATE ON acct TO app")
        cluster.postgres.install("bank", app="app")
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def gate(cluster):
    gate = Gateway(cluster, token=True)
    gate.keyring = cluster.network.keyring
    return gate.start()


@pytest.fixture(scope="module")
def client(cluster):
    with txcoord.Client(cluster.endpoint, key=cluster.network.key("app"), keyring=cluster.network.keyring) as client:
        yield client


@pytest.fixture
def connection(cluster):
    with contextlib.closing(psycopg2.connect(cluster.postgres.conninfo("app"),
                                             connection_factory=txcoord.psycopg2.Connection)) as own:
        yield own


def state(gate):
    return gate.console("/api/cluster")


def commit(client, count, rms=("bank_pg", "bank_my")):
    def work(tx):
        for rm in rms:
            tx.execute(rm, UPDATE)

    for _ in range(count):
        txcoord.run(client, work)


def next_step(gate):
    """Waits until a new step begins, and returns its time."""
    def now():
        return poll(lambda: state(gate).get("activity"), 60, "the coordinator answers")

    first = now()
    begin = (first["now_ms"] // first["step_ms"] + 1) * first["step_ms"]
    poll(lambda: now()["now_ms"] >= begin, 60, "the next step begins")
    return begin


def steps(gate, since_ms):
    return [step for step in state(gate).get("activity", {}).get("steps", ()) if step["time_ms"] >= since_ms]


def await_total(gate, key, since_ms, expected):
    """A daemon that answers late is missing from one answer, so the count may need another look."""
    poll(lambda: sum(step[key] for step in steps(gate, since_ms)) == expected, 60, f"the plot has {expected} {key}")


def await_rollback(gate, gtrid, reason):
    """Asks as an operator who may read both databases."""
    secret = gate.cluster.network.secret("anna")
    return poll(lambda: next((one for one in gate.console("/api/cluster", secret)["rollbacks"]
                              if one["gtrid"] == gtrid and reason in one["reason"]), None),
                60, f"the rollback is listed with '{reason}'")


def test_commits_in_one_and_in_two_databases_count_once_also_for_a_new_txgate(gate, client):
    since = next_step(gate)
    commit(client, 6)
    commit(client, 3, ["bank_my"])
    gate.kill()
    gate.start()
    await_total(gate, "commits", since, 9)
    poll(lambda: any(any(step["latencies"]) for step in steps(gate, since)), 60, "the commits have latencies")


def test_idle_time_has_steps_with_zeros(gate):
    since = next_step(gate)
    assert {step["commits"] for step in poll(lambda: steps(gate, since), 60, "there is a step")} == {0}


@pytest.mark.slow
def test_commits_outlive_the_leader_and_do_not_count_again_when_it_returns(cluster, gate, client):
    since = next_step(gate)
    commit(client, 5)
    leader = cluster.group.leader()
    cluster.group.kill(leader)
    commit(client, 4)
    await_total(gate, "commits", since, 9)
    later = next_step(gate)
    cluster.group.start(leader)
    cluster.group.await_caught_up(leader)
    poll(lambda: all("lag" in one for one in state(gate)["status"].get("replicas", [{}])), 60, "all replicas answer")
    await_total(gate, "commits", since, 9)
    await_total(gate, "commits", later, 0)
    cluster.wait_ready()


def test_a_snapshot_is_listed_as_one_and_its_end_is_no_rollback(gate, client):
    with client.snapshot("bank_pg", "bank_my") as reader:
        poll(lambda: [one["state"] for one in state(gate)["branches"] if one["gtrid"] == reader.gtrid] ==
             ["snapshot"] * 2, 60, "both branches are listed as snapshots")
    with pytest.raises(txcoord.Error), client.begin() as tx:
        tx.execute("bank_pg", "SELECT 1 / 0")
    poll(lambda: all(one["gtrid"] != reader.gtrid for one in state(gate)["branches"]), 60, "the snapshot has ended")
    await_rollback(gate, tx.gtrid, "division")
    assert reader.gtrid not in [one["gtrid"] for one in state(gate)["rollbacks"]]


@pytest.mark.parametrize("last", [False, True], ids=["without the coordinator", "through the log"])
def test_a_rollback_counts_once_and_has_the_reason_of_the_branch_that_failed(gate, client, last):
    since = next_step(gate)
    with pytest.raises(txcoord.Error), client.begin(name="nightly import") as tx:
        tx.execute("bank_my", UPDATE, last=last)
        tx.execute("bank_pg", "SELECT 1 / 0", last=last)
    found = await_rollback(gate, tx.gtrid, "division by zero")
    assert (found["label"], found["rm"], found["sqlstate"]) == ("nightly import", "bank_pg", "22012")
    await_total(gate, "rollbacks", since, 1)


def test_rollbacks_on_own_connections_count_once_and_have_their_reasons(gate, client, connection):
    def begin(name):
        tx = client.begin(name=name)
        tx.enlist("bank_pg", connection)
        connection.cursor().execute(UPDATE)
        return tx

    since = next_step(gate)
    with client.begin() as untouched:
        untouched.rollback()
    with begin("committed"):
        pass
    with pytest.raises(psycopg2.DataError) as raised, begin("failed") as failed:
        connection.cursor().execute("SELECT 1 / 0")
    assert not hasattr(raised.value, "__notes__"), "the error is not explained by itself"
    with begin("regretted") as regretted:
        regretted.rollback()
    dropped = begin("dropped")
    dropped.close()
    with pytest.raises(txcoord.RolledBack), begin("refused") as refused:
        refused.set_rollback_only("out of stock")
    with pytest.raises(psycopg2.DataError), begin("mixed") as mixed:  # the agent sees this rollback, too
        mixed.execute("bank_my", UPDATE)
        connection.cursor().execute("SELECT 1 / 0")
    for tx, name, reason in ((failed, "failed", "division by zero"),
                             (regretted, "regretted", "the application has rolled"),
                             (dropped, "dropped", "the application has rolled"), (refused, "refused", "out of stock"),
                             (mixed, "mixed", "division by zero")):
        assert await_rollback(gate, tx.gtrid, reason)["label"] == name
    await_total(gate, "rollbacks", since, 5)


def test_a_failed_flush_of_sqlalchemy_is_listed_with_the_error_of_the_database(cluster, gate, client):
    class Account(sqlalchemy.orm.declarative_base()):
        __tablename__ = "acct"
        id = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True)
        bal = sqlalchemy.Column(sqlalchemy.Integer)

    engine = sqlalchemy.create_engine("postgresql+psycopg2://",
                                      creator=lambda: psycopg2.connect(cluster.postgres.conninfo("app")),
                                      poolclass=sqlalchemy.pool.NullPool, future=True)
    session = txcoord.sqlalchemy.GlobalSession(engine, engines={engine: "bank_pg"}, client=client,
                                               options={"name": "open account"})
    with session, pytest.raises(sqlalchemy.exc.IntegrityError):
        session.add(Account(id=1, bal=0))
        gtrid = session.gtrid()
        session.commit()
    found = await_rollback(gate, gtrid, "duplicate key")
    assert found["label"] == "open account" and "DETAIL" not in found["reason"], "the details can quote a row"


def test_txgate_asks_with_the_key_of_a_reader_because_its_own_key_gets_no_values(gate, client):
    with pytest.raises(txcoord.Error), client.begin() as tx:
        tx.execute("bank_pg", "SELECT 'card 4111'::int")
    await_rollback(gate, tx.gtrid, "card 4111")
    for secret in gate.token(), gate.cluster.network.secret("txgate"):
        shown = json.dumps(gate.console("/api/cluster", secret))
        assert tx.gtrid in shown and "card 4111" not in shown


def test_only_the_newest_rollbacks_are_listed_but_all_are_counted(gate, client):
    since = next_step(gate)
    for _ in range(230):
        tx = client.begin()
        tx.execute("bank_pg", "SELECT 1")
        tx.rollback()
    await_rollback(gate, tx.gtrid, "the application has rolled")
    poll(lambda: len(state(gate)["rollbacks"]) == 200, 60, "200 rollbacks are listed")
    await_total(gate, "rollbacks", since, 230)


def test_the_checks_are_those_of_txctl_doctor(cluster, gate):
    def results(report):
        return [(one["subject"], one["check"], one["result"]) for one in report.get("checks", ())]

    def agree():
        printed = json.loads(cluster.txctl("--json", "doctor")[1] or "{}")
        return results(printed) and results(gate.console("/api/doctor")) == results(printed)

    poll(agree, 120, "both have the same checks")


@pytest.mark.parametrize("key, cause", [(None, "TXCOORD_KEY is not set"), ("stranger", "refuses the key"),
                                        ("app", "only the keys of operators and monitors")])
def test_a_txgate_without_a_monitor_key_says_so(cluster, gate, monkeypatch, key, cause):
    monkeypatch.setitem(cluster.variables, "TXCOORD_KEY", cluster.network.key(key) if key else "")
    blind = Gateway(cluster, name="blind", keys=gate, token=True).start()
    poll(lambda: cause in state(blind).get("key_problem", ""), 60, f"the console says '{cause}'")
    poll(lambda: b"no valid monitor key" in send(blind.port, "GET", "/readyz").body, 60, "/readyz names the key")
    blind.kill()


def test_a_txgate_without_a_key_beside_a_follower_does_not_claim_that_nobody_leads(cluster, gate, monkeypatch):
    monkeypatch.setitem(cluster.variables, "TXCOORD_KEY", "")
    monkeypatch.setattr(cluster, "endpoint", cluster.group.socket(cluster.group.followers()[0]))
    local = Gateway(cluster, name="local", keys=gate, token=True).start()
    poll(lambda: "the cluster uses keys" in state(local).get("key_problem", ""), 60, "the console names the key")
    local.kill()


def test_a_single_coordinator_counts_again_from_its_log_after_a_crash():
    """A commit whose condition fails has a Commit record, but is a rollback."""
    with Cluster(agents=(), settings={"lease": "60s"}) as single:
        single.start_daemons()
        single.group.leader()
        gate = Gateway(single, token=True).start()
        since = next_step(gate)
        with txcoord.Client(single.endpoint) as client:
            for _ in range(3):
                with client.begin() as tx:
                    tx.put_entry("/setting", b"1")
            with pytest.raises(txcoord.Conflict), client.begin() as failed:
                failed.put_entry("/setting", b"2", expected=txcoord.NO_ENTRY)
        single.group.kill(1)
        single.group.start(1)
        await_total(gate, "commits", since, 3)
        await_total(gate, "rollbacks", since, 1)
        assert [one["gtrid"] for one in poll(lambda: state(gate)["rollbacks"], 60, "one is listed")] == [failed.gtrid]
