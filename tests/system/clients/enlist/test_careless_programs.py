# SPDX-License-Identifier: Apache-2.0
"""No answer contradicts the databases, whatever a program does in its transaction.

Random programs insert rows, and in between run transaction statements, savepoints and statements that fail, or lose
their sessions.  They ignore every error.  --rounds says how many programs each interface runs.
"""
import collections
import itertools

import pytest

import careless
from cases import slow_except
from cluster import poll
from pooler import Pooler
from shop import Shop

pytestmark = pytest.mark.damages

RMS = "bank_pg", "bank_my"
WRITE, LOSE, FAIL = "write", "lose the session", "SELECT * FROM absent"
SAVE, UNDO, RELEASE = "SAVEPOINT s", "ROLLBACK TO SAVEPOINT s", "RELEASE SAVEPOINT s"
COMMITS = "COMMIT", "COMMIT AND CHAIN", "END"
ROLLBACKS = "ROLLBACK", "ROLLBACK AND CHAIN"
DISARM = "CLOSE ALL"
HARMLESS = WRITE, SAVE, "BEGIN", DISARM, "RESET ALL"  # in PostgreSQL
WEIGHTS = {WRITE: 10, SAVE: 3, UNDO: 3, RELEASE: 1, FAIL: 2, LOSE: 1, "BEGIN": 2, DISARM: 1, "RESET ALL": 0.3,
           "COMMIT": 3, "COMMIT AND CHAIN": 0.5, "END": 0.5, "ROLLBACK": 2, "ROLLBACK AND CHAIN": 0.5}
ONLY_POSTGRES = DISARM, "RESET ALL", "END"
NUMBERS = itertools.count()

Way = collections.namedtuple("Way", "program is_pooled may_split")
# may_split: the statements of PostgreSQL after which a part may stay, if the answer says so.
WAYS = {
    "C": Way(careless.C, False, {DISARM, "ROLLBACK AND CHAIN", "COMMIT AND CHAIN", "RESET ALL"}),
    "C-pooled": Way(careless.C, True, {DISARM, *ROLLBACKS, "RESET ALL"}),
    "HTTP": Way(careless.Http, False, set()),
    "HTTP-pooled": Way(careless.Http, True, set()),
    "HTTP-watchful": Way(careless.WatchfulHttp, False, {DISARM, *ROLLBACKS}),
    "agents": Way(careless.Agents, False, set()),
    "psycopg2": Way(careless.Psycopg2, False, set()),
    "psycopg": Way(careless.Psycopg, False, set()),
    "psycopg-pooled": Way(careless.Psycopg, True, set()),
    "asyncpg": Way(careless.Asyncpg, False, set()),
    "asyncpg-pooled": Way(careless.Asyncpg, True, set()),
    "Django": Way(careless.Django, False, set()),
    "Django-pooled": Way(careless.Django, True, set()),
    "SQLAlchemy": Way(careless.SQLAlchemy, False, set()),
    "SQLAlchemy-pooled": Way(careless.SQLAlchemy, True, set()),
}


@pytest.fixture(scope="module")
def shop():
    with Shop() as shop:
        shop.start()
        table = "CREATE TABLE work (program int, step int)"
        shop.postgres.psql("-c", f"{table}; GRANT ALL ON work TO app, txagent")
        shop.mariadb.sql(f"{table}; GRANT ALL ON work TO txagent@localhost")
        shop.pooler = Pooler(shop, "transaction", 1)
        yield shop
        shop.pooler.process.kill()


def in_postgres(steps):
    """Returns the actions in PostgreSQL.  A COMMIT after an error also counts as a ROLLBACK."""
    actions = [action for rm, action in steps if rm == "bank_pg"]
    after_error = itertools.dropwhile(lambda action: action not in (FAIL, UNDO, RELEASE), actions)
    return {*actions, *(["ROLLBACK"] if {*after_error} & {*COMMITS} else [])}


def draw(rng, way):
    """Returns the steps of a program.  Three of four are in PostgreSQL, whose server lets a program do more harm."""
    steps = [(rm, WRITE) for rm in RMS if rng.random() < 0.8]
    for action in rng.choices(list(WEIGHTS), list(WEIGHTS.values()), k=rng.randint(1, 7)):
        steps.append(("bank_pg" if action in ONLY_POSTGRES or rng.random() < 0.75 else "bank_my", action))

    # Over HTTP, only the program itself can see these statements.
    is_unseen = way.program is careless.Http and in_postgres(steps) & {DISARM, *ROLLBACKS}
    return draw(rng, way) if is_unseen else steps


def lose_session(shop, way, rm):
    user = "txagent" if way.program is careless.Agents else "app"
    if rm == "bank_pg":
        shop.postgres.rows(f"SELECT pg_terminate_backend(pid, 20000) FROM pg_stat_activity WHERE usename = '{user}'")
    else:
        shop.mariadb.end_sessions(f"USER = '{user}'")


def play(shop, way, program, steps, commit):
    """Returns the answer, the rows that the program takes for its work, and the rows that have stayed."""
    number = next(NUMBERS)
    rows, savepoints = {rm: [] for rm in RMS}, {rm: [] for rm in RMS}
    program.begin()
    for step, (rm, action) in enumerate(steps):
        if action == LOSE:
            lose_session(shop, way, rm)
        elif not program.run(rm, f"INSERT INTO work VALUES ({number}, {step})" if action == WRITE else action):
            continue
        elif action == WRITE:
            rows[rm].append(step)
        elif action == SAVE:  # MariaDB replaces a savepoint of the same name, and PostgreSQL hides it.
            savepoints[rm] = (savepoints[rm] if rm == "bank_pg" else []) + [len(rows[rm])]
        elif action == UNDO:
            del rows[rm][savepoints[rm][-1]:]
        elif action == RELEASE:
            savepoints[rm].pop()
    answer = program.end(commit)

    poll(lambda: shop.prepared() == 0, 30, "nothing is in doubt")
    query = f"SELECT step FROM work WHERE program = {number}"
    stayed = {int(row[0]) for server in (shop.postgres, shop.mariadb) for row in server.rows(query)}
    return answer, {*rows["bank_pg"], *rows["bank_my"]}, stayed


def judge(way, steps, commit, answer, work, stayed):
    """Returns what is wrong, or None."""
    actions = in_postgres(steps)
    is_healthy = commit and all(action in (HARMLESS if rm == "bank_pg" else (WRITE, SAVE)) for rm, action in steps)
    if answer.state == "committed":
        return None if commit and stayed == work else "committed is false"
    if stayed and (answer.state == "rolled_back" or answer.retryable):
        return "rolled back is false"
    if stayed and not actions & way.may_split:
        return "a part has stayed"
    if answer.state == "mixed" and not actions & {*COMMITS}:
        return "mixed is false"
    if answer.state == "unknown" or answer.state == "hazard" and not actions & way.may_split:
        return "an operator is needed in vain"
    if is_healthy and way.program is not careless.Agents:  # An agent refuses BEGIN and RESET ALL.
        return "healthy work has failed"
    return None


def search(shop, way, rng, rounds):
    """Yields each fault, with its program."""
    conninfo = (shop.pooler if way.is_pooled else shop.postgres).conninfo("app")
    states = collections.Counter()
    for _ in range(0, rounds, 20):
        with way.program(shop, conninfo) as program:
            for _ in range(20):
                steps, commit = draw(rng, way), rng.random() < 0.75
                answer, work, stayed = play(shop, way, program, steps, commit)
                states[answer.state] += 1
                if fault := judge(way, steps, commit, answer, work, stayed):
                    yield fault, steps, commit, answer, stayed
    assert states["committed"] and states["rolled_back"], states


@pytest.mark.hunt(minutes=2, rounds=300)
@pytest.mark.parametrize("way", slow_except(WAYS, "C", "C-pooled", "HTTP", "psycopg2", "SQLAlchemy-pooled"))
def test_no_answer_contradicts_the_databases(shop, way, rng, rounds):
    for found in search(shop, WAYS[way], rng, rounds or 60):
        pytest.fail(str(found))


@pytest.mark.parametrize("way, fault", [("HTTP", "rolled back is false"), ("C", "a part has stayed")])
def test_without_the_refusal_of_a_commit_the_search_finds_a_fault(shop, way, fault, rng):
    original = shop.postgres.psql("-c", "SELECT pg_get_functiondef('txcoord.refuse_commit'::regproc)")
    shop.postgres.psql("-c", "CREATE OR REPLACE FUNCTION txcoord.refuse_commit(ends_session bool) RETURNS bool "
                       "LANGUAGE sql RETURN true")
    try:
        assert any(found[0] == fault for found in search(shop, WAYS[way], rng, 400))
    finally:
        shop.postgres.psql("-c", original)
