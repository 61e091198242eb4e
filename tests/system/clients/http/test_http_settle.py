# SPDX-License-Identifier: Apache-2.0
"""A second gateway settles the transactions of one that has vanished, long before the lease of that one ends."""
import contextlib
import signal
from collections.abc import Iterator

import pytest

from cluster import Failure, balances, poll
from shop import Answer, Gateway, Shop
from test_http_api import BANKS, Tx, moves, ok, refused, request
from test_http_enlist import close
from test_http_plans import Program

UPDATE = "UPDATE acct SET bal = bal + 5 WHERE id = 1"


@pytest.fixture(scope="module")
def shop() -> Iterator[Shop]:
    with Shop(lease="600s", inquiry="30s", scan="100ms") as shop:
        shop.start()
        shop.second = Gateway(shop, name="second", keys=shop.gate).start()
        yield shop


@pytest.fixture
def program(shop: Shop) -> Iterator[Program]:
    program = Program(shop)
    for _ in range(2):
        program.transfer()
        ok(program.commit())
        program.report()
    yield program
    discard(program)


def discard(program: Program) -> None:
    for connection in program.connections.values():
        close(connection)


@contextlib.contextmanager
def vanished(shop: Shop, with_leader: bool = False) -> Iterator[None]:
    """A stopped process closes no connection.  A new leader lacks what the gateway has told the former one."""
    gateway = shop.processes["txgate"].child
    gateway.send_signal(signal.SIGSTOP)
    try:
        if with_leader:
            shop.processes["txcoord"].kill()
            shop.restart("txcoord")
            shop.wait_ready()
        yield
    finally:
        gateway.send_signal(signal.SIGCONT)


def settle(shop: Shop, method: str, path: str, body: dict[str, object] | None = None) -> Answer:
    return poll(lambda: (answer := request(shop.second, method, path, body)).status != 504 and answer, 30, "an outcome")


def is_free(shop: Shop) -> bool:
    lock = "SELECT id FROM acct WHERE id = 1 FOR UPDATE NOWAIT"
    try:
        shop.postgres.psql("-c", lock)
        shop.mariadb.sql(lock)
    except Failure:
        return False
    return True


@pytest.mark.parametrize("method, path, body, status", [("DELETE", "", None, 204), ("POST", "/rollback", {}, 200),
                                                        ("POST", "/commit", {}, 409)])
def test_open_branches_at_agents_end(shop: Shop, method: str, path: str, body: dict[str, object] | None,
                                     status: int) -> None:
    with moves(shop, 1, 0):
        tx = Tx(shop.gate).transfer(1)
        with vanished(shop):
            assert settle(shop, method, tx.path + path, body).status == status
            poll(lambda: is_free(shop), 8, "the rows are free before the agent's next query")
        refused(tx.commit(), 409, "transaction", state="rolled_back")


def test_prepared_plans_end(shop: Shop, program: Program) -> None:
    with moves(shop, 1, 0):
        program.transfer()
        program.prepare()
        with vanished(shop):
            discard(program)
            answer = settle(shop, "POST", f"{program.path}/commit", {"ran": program.ran})
            refused(answer, 409, "transaction", state="rolled_back")
            poll(lambda: is_free(shop), 20, "the rows are free before the agent's next query")
        assert program.outcome()["state"] == "rolled_back"


def test_a_decided_commit_stays(shop: Shop, program: Program) -> None:
    with moves(shop, 1, 5):
        program.transfer()
        program.prepare()
        assert program.send("POST", "/commit").body["phase"] == "commit"
        with vanished(shop):
            discard(program)
            assert ok(settle(shop, "POST", f"{program.path}/commit", {"ran": program.ran}))["state"] == "committed"


def test_a_question_and_another_client_change_nothing(shop: Shop) -> None:
    stranger = {"Authorization": "Bearer " + shop.gate.new_key("client", "stranger", "--rm", "bank_pg,bank_my")}
    with moves(shop, 1, 5):
        tx = Tx(shop.gate).transfer(1)
        assert ok(request(shop.second, "GET", tx.path))["state"] in ("pending", "unknown")
        refused(request(shop.second, "DELETE", tx.path, **stranger), 504, "request")
        ok(tx.commit())


@pytest.mark.parametrize("rm", BANKS)
@pytest.mark.parametrize("with_leader", [False, True])
@pytest.mark.parametrize("commits", [False, True])
def test_one_phase_at_an_agent(shop: Shop, rm: str, with_leader: bool, commits: bool) -> None:
    before = sum(balances(shop))
    tx = Tx(shop.gate, recorded=False)
    branch = ok(tx.sql(rm, UPDATE))["branch"]
    if commits:
        ok(tx.commit())
    # The gateway answers without waiting for its notices.  They reach the leader before a later recorded commit.
    ok(Tx(shop.gate).commit())
    with vanished(shop, with_leader):
        answer = settle(shop, "POST", f"{tx.path}/commit", {"branch": branch} if with_leader else {})
        state = "committed" if commits else "rolled_back"
        assert answer.body["state"] == ok(request(shop.second, "GET", tx.path))["state"] == state
    assert tx.commit().body["state"] == state
    assert sum(balances(shop)) == before + 5 * commits


@pytest.mark.parametrize("rm", BANKS)
@pytest.mark.parametrize("with_leader", [False, True])
@pytest.mark.parametrize("commits", [False, True])
def test_one_phase_on_an_own_connection(shop: Shop, program: Program, rm: str, with_leader: bool,
                                        commits: bool) -> None:
    """The program has lost the reply to its step.  If that has not arrived yet, it must never commit."""
    before = sum(balances(shop))
    program.transfer([rm])
    step = program.send("POST", "/commit").body
    assert step["phase"] == "one_phase"

    def run_step() -> dict[str, object]:
        return program.run(rm, step["steps"][rm], rm in step.get("unjoined", ()))

    assert not commits or "error" not in run_step()
    with vanished(shop, with_leader):
        done = {"round": step["round"], "replies": {rm: {"error": "the connection is lost"}}}
        answer = settle(shop, "POST", f"{program.path}/commit", {"ran": program.ran, "done": done})
        assert answer.body["state"] == ("committed" if commits else "rolled_back")
        assert commits or "error" in run_step()
    assert abs(sum(balances(shop)) - before) == 5 * commits


def commit_by_hand(shop: Shop, rm: str) -> None:
    if rm == "bank_pg":
        gid = shop.postgres.psql("-c", "SELECT gid FROM pg_prepared_xacts")
        shop.postgres.psql("-c", f"COMMIT PREPARED '{gid}'")
        return

    holder = shop.mariadb.sql("SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED;"
                              "SELECT holder FROM txcoord_branch WHERE holder")
    shop.mariadb.sql(f"KILL {holder}")
    poll(lambda: not shop.mariadb.sql(f"SELECT id FROM information_schema.PROCESSLIST WHERE id = {holder}"), 10,
         "the session has ended")
    xid = shop.mariadb.sql("XA RECOVER FORMAT = 'SQL'").split("\t")[-1]
    shop.mariadb.sql(f"XA COMMIT {xid}")


@pytest.mark.parametrize("rm, other", [BANKS, pytest.param(*BANKS[::-1], marks=pytest.mark.slow)])
def test_a_branch_that_was_committed_by_hand_is_no_commit_in_one_phase(rm: str, other: str) -> None:
    """No scan has read the marker yet, so the log knows nothing of it."""
    with Shop(lease="600s", inquiry="30s", scan="600s") as shop:
        shop.start()
        shop.second = Gateway(shop, name="second", keys=shop.gate).start()
        tx = Tx(shop.gate, recorded=False)
        ok(tx.sql(rm, UPDATE))
        ok(tx.sql(other, UPDATE))
        ok(tx.put({"rm": rm, "sql": UPDATE, "last": True}))
        poll(shop.prepared, 10, "the branch is prepared")
        with vanished(shop):
            commit_by_hand(shop, rm)
            for _ in range(2):
                assert settle(shop, "POST", f"{tx.path}/commit", {}).body["state"] in ("hazard", "mixed")


def test_a_new_leader_does_not_guess(shop: Shop) -> None:
    tx = Tx(shop.gate, recorded=False)
    ok(tx.sql("bank_pg", UPDATE))
    ok(tx.commit())
    with vanished(shop, with_leader=True):
        refused(request(shop.second, "POST", f"{tx.path}/commit", {}), 504, "request")
