# SPDX-License-Identifier: Apache-2.0
"""The checker of histories (tests/lib/history.py): good ones pass, and every kind of bad one is refused for its reason.

A bad one is a good one in which something was changed.  Then small histories of one transaction, drawn at random, are
judged by a second checker as well, which tries every moment at which the outcome could have been decided.
"""
import itertools
import random
import tempfile
import time

import pytest

import history
from history import BANKS, COMMITTED, FOREIGN, FORGOTTEN, HORIZON, MIXED, PENDING, ROLLED_BACK, UNKNOWN

pytestmark = pytest.mark.quick

A, B, C, D, E = "txc-1.1.1p", "txc-1.1.2p", "txc-1.1.3p", "txc-1.1.4p", "txc-1.1.5p"

# A is committed while somebody asks; B rolled back on record; C presumed; D's client dies while it commits, and it was;
# E reads only, which may be told as either.
GOOD = f"""\
1 100 begin {A} t 1 2 3
2 105 begin {B} t 4 5 6
3 110 begin {C} t 7 8 9
9 115 call query {A} -
9 120 ret query {A} {PENDING}
1 130 call commit {A} completed
9 135 call query {A} -
8 140 call query {A} -
2 145 call rollback {B} logged
9 150 ret query {A} {COMMITTED}
9 155 call read {A} bank_pg
9 157 ret read {A} 1
9 160 call read {A} bank_my
8 165 ret query {A} {PENDING}
9 170 ret read {A} 0
1 180 ret commit {A} {COMMITTED}
3 185 call rollback {C} presumed
3 190 ret rollback {C} {ROLLED_BACK}
9 195 call query {C} -
9 200 ret query {C} {PENDING}
2 210 ret rollback {B} {ROLLED_BACK}
8 215 call query {B} -
8 220 ret query {B} {ROLLED_BACK}
9 225 call read {A} bank_my
9 230 ret read {A} 1
8 235 call query {A} -
8 240 ret query {A} {FORGOTTEN}
8 245 call query txc-1.1.fff6p -
8 250 ret query txc-1.1.fff6p {PENDING}
4 260 begin {D} t 1 1 1
4 270 call commit {D} logged
2 280 begin {E} r 0 0 0
2 285 call commit {E} completed
2 290 ret commit {E} {COMMITTED}
8 295 call query {E} -
8 300 ret query {E} {ROLLED_BACK}
""".splitlines()
ROWS = [(A, "1", "2", "3"), (D, "1", "1", "1")]


def judge(lines, pg=None, my=None):
    """The violations of a history in one file."""
    one = history.History()
    one.feed(one.sources.setdefault("h", history.Source("h")), lines)
    return one.check({"bank_pg": ROWS if pg is None else pg, "bank_my": ROWS if my is None else my})


def expect(kind, lines, pg=None, my=None, gtrid=A, calls=()):
    """Exactly this kind of violation is found, once, and it names the gtrid and where these calls are."""
    found = judge(lines, pg, my)
    assert [violation.kind for violation in found] == [kind], f"only {kind}: {[str(violation) for violation in found]}"
    assert found[0].gtrid == gtrid, "it names the transaction"
    for call in calls:
        assert f"h:{lines.index(call) + 1} " in found[0].text, f"it names the operation: {call}: {found[0].text}"


def changed(*replacements):
    """GOOD with other lines in the place of some."""
    lines = list(GOOD)
    for old, new in replacements:
        lines[lines.index(old)] = new
    return lines


def then(*lines):
    return [*GOOD, *lines]


def asked(gtrid, code, at=400):
    """Two lines: somebody asks for an outcome, late."""
    return f"7 {at} call query {gtrid} -", f"7 {at + 5} ret query {gtrid} {code}"


def read(gtrid, bank, code, at=400):
    return f"6 {at} call read {gtrid} {bank}", f"6 {at + 5} ret read {gtrid} {code}"


# --- good ones --------------------------------------------------------------------------------------------------------


def test_a_good_history_passes():
    assert not judge(GOOD), f"nothing is found: {[str(violation) for violation in judge(GOOD)]}"


def test_a_rollback_has_no_record_if_its_session_has_ended_before():
    same, other = "txc-1.1.6p", "txc-1.2.1p"
    in_another_session = f"5 500 begin {other} t 1 1 1"
    assert not judge(then(*asked(B, PENDING), in_another_session))
    expect("stale-pending", then(*asked(B, PENDING)), gtrid=B)
    proof_of_life = f"5 450 begin {same} w 0 0 0", f"5 455 call commit {same} completed", \
        f"5 460 ret commit {same} {COMMITTED}"
    expect("stale-pending", then(*asked(B, PENDING), *proof_of_life, in_another_session), gtrid=B)
    late_begin = "5 90 begin txc-1.0.1p t 1 1 1", *GOOD, "5 500 begin txc-1.0.2p t 1 1 1"  # in an older session
    expect("stale-pending", [*late_begin, *asked(B, PENDING)], gtrid=B)


def test_a_commit_without_an_answer_may_be_either():
    assert not judge(GOOD, ROWS[:1], ROWS[:1]), "not committed"
    assert not judge(then(*asked(D, COMMITTED))), "committed, as somebody was told later"
    assert not judge(then(*asked(D, ROLLED_BACK)), ROWS[:1], ROWS[:1]), "rolled back, as somebody was told later"


def test_unknown_says_nothing():
    assert not judge(then(*asked(A, UNKNOWN), *asked(A, -3, 410))), "after an outcome, too"


def test_what_was_left_open_may_be_forgotten_at_the_horizon():
    lines = ["1 100 begin txc-1.2.1p t 1 2 3", f"8 {HORIZON} call query txc-1.2.1p -",
             f"8 {HORIZON + 100} ret query txc-1.2.1p {FORGOTTEN}"]
    assert judge([lines[0], lines[1], lines[2].replace(str(HORIZON + 100), str(HORIZON))], [], []) != [], "not before"
    assert judge(lines, [], []) == [], "then"


def test_a_torn_last_line_is_read_when_it_is_whole():
    with tempfile.NamedTemporaryFile("w", suffix=".history") as file:
        one = history.History()
        file.write("\n".join(GOOD)[:-8])
        file.flush()
        one.read(file.name)
        assert one.check({bank: ROWS for bank in BANKS}) == [], "half a line is no line"
        file.write("\n".join(GOOD)[-8:] + "\n")
        file.flush()
        source = one.read(file.name)
        assert one.check({bank: ROWS for bank in BANKS}) == [] and source.line == len(GOOD), \
            f"the rest of it: {source.line}"
        assert one.count(source) == {"committed": 1, "rolled_back": 2, "unknown": 0}, "counted"
        assert [found.gtrid for found in one.unfinished()] == [D], "left"


# --- bad ones: ledgers ------------------------------------------------------------------------------------------------


COMMIT_OF_A, COMMIT_OF_D = f"1 130 call commit {A} completed", f"4 270 call commit {D} logged"


def test_one_ledger_only():
    expect("torn", GOOD, ROWS, ROWS[:1], D, [COMMIT_OF_D])
    expect("torn", GOOD, ROWS[:1], ROWS, D, [COMMIT_OF_D])


def test_told_committed_and_in_no_ledger():
    expect("lost", GOOD, ROWS[1:], ROWS[1:], A, [f"9 135 call query {A} -"])


def test_told_rolled_back_and_in_both_ledgers():
    expect("rolled-back-is-committed", then(f"4 400 ret commit {D} {ROLLED_BACK}"), gtrid=D, calls=[COMMIT_OF_D])


def test_committed_without_being_asked():
    expect("unasked", [line for line in GOOD if line != COMMIT_OF_D], gtrid=D)


def test_a_row_of_nobody():
    rows = [*ROWS, ("txc-1.9.1p", 1, 1, 1)]
    expect("unknown-row", GOOD, rows, rows, "txc-1.9.1p")


def test_another_amount_than_was_asked_for():
    other = [(A, 1, 2, 4), ROWS[1]]
    expect("altered", GOOD, other, other)
    expect("altered", GOOD, other)


def test_applied_twice():
    expect("applied-twice", GOOD, [ROWS[0], *ROWS], gtrid="-")


# --- bad ones: what was told ------------------------------------------------------------------------------------------


def test_both_outcomes_told():
    first, second = asked(A, ROLLED_BACK), asked(A, ROLLED_BACK, 60)
    for told in (then(*first), [*second, *GOOD]):
        found = {one.kind: one for one in judge(told)}
        assert set(found) == {"contradiction", "rolled-back-is-committed", "dirty-read"}, "whenever it is told"


def test_pending_after_committed():
    expect("stale-pending", then(*asked(A, PENDING)), calls=[f"9 135 call query {A} -", asked(A, PENDING)[0]])
    expect("stale-pending", changed((f"8 240 ret query {A} {FORGOTTEN}", f"8 240 ret query {A} {PENDING}")),
           calls=[f"8 235 call query {A} -"])


def test_pending_after_rolled_back_on_record():
    expect("stale-pending", changed((f"8 220 ret query {B} {ROLLED_BACK}", f"8 220 ret query {B} {PENDING}")), gtrid=B,
           calls=[f"2 145 call rollback {B} logged", f"8 215 call query {B} -"])


def test_pending_after_forgotten():
    expect("stale-pending", then(*asked(C, FORGOTTEN), *asked(C, PENDING, 410)), gtrid=C,
           calls=[asked(C, 0)[0], asked(C, 0, 410)[0]])


def test_pending_after_its_row_was_read():
    expect("stale-pending", then(*read(D, "bank_my", 1), *asked(D, PENDING, 410)), gtrid=D,
           calls=[read(D, "bank_my", 1)[0], asked(D, 0, 410)[0]])


def test_pending_after_the_agents_of_a_three_phase_commit_have_shown_its_row():
    gtrid = D.replace("4p", "4q")
    lines = [line.replace(D, gtrid) for line in then(*read(D, "bank_my", 1), *asked(D, PENDING, 410))]
    rows = [ROWS[0], (gtrid, *ROWS[1][1:])]
    assert not judge(lines, rows, rows)


def test_committed_before_commit_was_called():
    expect("unasked", changed((f"9 120 ret query {A} {PENDING}", f"9 120 ret query {A} {COMMITTED}"),
                              (f"8 165 ret query {A} {PENDING}", f"8 165 ret query {A} {UNKNOWN}")),
           calls=[f"9 115 call query {A} -", COMMIT_OF_A])


def test_forgotten_before_it_ended():
    expect("forgotten-early", changed((f"9 120 ret query {A} {PENDING}", f"9 120 ret query {A} {FORGOTTEN}"),
                                      (f"8 165 ret query {A} {PENDING}", f"8 165 ret query {A} {UNKNOWN}")),
           calls=[f"9 115 call query {A} -", COMMIT_OF_A])


def test_no_row_after_commit_was_completed():
    expect("stale-read", changed((f"9 230 ret read {A} 1", f"9 230 ret read {A} 0")),
           calls=[COMMIT_OF_A, f"9 225 call read {A} bank_my"])
    assert not judge(changed((f"9 230 ret read {A} 1", f"9 230 ret read {A} 0"),
                             (COMMIT_OF_A, f"1 130 call commit {A} logged"))), "logged is not applied"


def test_a_row_that_was_read_is_gone():
    expect("stale-read", then(*read(D, "bank_pg", 1), *read(D, "bank_pg", 0, 410)), gtrid=D,
           calls=[read(D, "bank_pg", 1)[0], read(D, "bank_pg", 0, 410)[0]])
    assert not judge(then(*read(D, "bank_pg", 1), *read(D, "bank_my", 0, 410))), "the other bank may be later"


def test_a_row_of_what_was_rolled_back():
    expect("dirty-read", then(f"4 400 ret commit {D} {ROLLED_BACK}", *read(D, "bank_pg", 1, 410)), ROWS[:1], ROWS[:1],
           D, [COMMIT_OF_D, read(D, "bank_pg", 1, 410)[0]])


def test_a_row_that_no_ledger_has():
    expect("lost", then(*read(D, "bank_pg", 1)), ROWS[:1], ROWS[:1], D, [read(D, "bank_pg", 1)[0]])


def test_an_outcome_of_what_never_was():
    never = "txc-1.1.fff6p"
    expect("invented", changed((f"8 250 ret query {never} {PENDING}", f"8 250 ret query {never} {ROLLED_BACK}")),
           gtrid=never, calls=[f"8 245 call query {never} -"])


def test_heuristics():
    expect("heuristic", then(*asked(A, MIXED)), calls=[asked(A, MIXED)[0]])


def test_the_group_does_not_know_its_own():
    expect("disowned", then(*asked(A, FOREIGN)), calls=[asked(A, FOREIGN)[0]])


# --- bad ones: not a history ------------------------------------------------------------------------------------------


def test_damaged_files():
    for bad in (f"1 400 begin {A} t 1 2 3",  # a gtrid is used once
                f"1 400 begin {E}x z 1 2 3", "1 400 begin", "1 400", "", "x 400 begin txc-1.1.9p t 1 2 3",
                f"1 400 call drop {A} -", f"1 400 call read {A} bank_x", f"1 400 ret query {A} 0",
                f"1 400 turn query {A} 0",
                f"4 400 call query {A} -",  # 4 has not come back from its commit
                f"4 400 ret commit {A} 0",  # of another one
                f"1 90 call query {A} -"):  # time goes backwards
        expect("damaged", then(bad), gtrid="-")


# --- against a checker that tries everything --------------------------------------------------------------------------


def possible(operations):
    """Whether moments exist at which a transfer was decided on record, applied at one bank, and forgotten, such that
    each operation can have been answered as it was.  operations: (name, called, returned or None, code), times all
    different."""
    times = sorted(time for one in operations for time in one[1:3] if time)
    moments = [time + 0.5 for time in [0, *times]] + [float("inf")]
    return any(all(fits(one, outcome, *at) for one in operations) and outcome_is_possible(operations, outcome, at)
               for outcome in (COMMITTED, ROLLED_BACK) for at in itertools.product(moments, repeat=3))


def outcome_is_possible(operations, outcome, at):
    decided, applied, forgotten = at
    called = [one[1] for one in operations if one[0] in ("commit", "rollback")]
    asked = [one[1] for one in operations if one[0] == "commit"]
    return (decided <= applied and decided <= forgotten
            and (forgotten == float("inf") or min(called, default=1e9) < forgotten)
            and (outcome == ROLLED_BACK or decided == float("inf") or min(asked, default=1e9) < decided)
            and (outcome == COMMITTED or applied == float("inf")))


def fits(operation, outcome, decided, applied, forgotten):
    """Whether some moment of the operation allows its answer."""
    name, called, returned, code = operation
    if returned is None or code == UNKNOWN:
        return True
    if name == "read":
        return returned > applied if code else called < applied
    if code == PENDING:
        return called < decided
    if code == FORGOTTEN:
        return returned > forgotten
    if code == ROLLED_BACK and name != "rollback":  # it may be on no record
        return outcome == ROLLED_BACK
    return code == outcome and returned > decided and (name != "commit" or returned > applied)


def random_operations(rng):
    """One client that ends the transaction, and others that ask.  What a rollback says is on record."""
    count = rng.randint(2, 5)
    end = rng.choice(("commit", "commit", "rollback", None))
    stamps = rng.sample(range(1, 100), 2 * count)
    operations = []
    for place in range(count):
        called, returned = sorted(stamps[2 * place:2 * place + 2])
        if place == 0 and end:
            code = rng.choice((COMMITTED, ROLLED_BACK, UNKNOWN)) if end == "commit" else ROLLED_BACK
            operations.append((end, called, returned if rng.random() < 0.8 else None, code))
        elif rng.random() < 0.4:
            operations.append(("read", called, returned, rng.choice((0, 1))))
        else:
            operations.append(("query", called, returned,
                               rng.choice((COMMITTED, PENDING, PENDING, FORGOTTEN, UNKNOWN))))
    return operations


def written(operations):
    """As lines, each operation by a thread of its own; and the rows that the ledgers then have."""
    details = {"commit": "completed", "rollback": "logged", "read": "bank_pg", "query": "-"}
    events = [(0, f"1 0 begin {A} t 1 2 3")]
    for thread, (name, called, returned, code) in enumerate(operations, 2):
        events.append((called, f"{thread} {called} call {name} {A} {details[name]}"))
        if returned is not None:
            events.append((returned, f"{thread} {returned} ret {name} {A} {code}"))
    told = any(one[2] is not None and (one[0] == "read" and one[3] == 1 or one[0] != "read" and one[3] == COMMITTED)
               for one in operations)
    return [line for _, line in sorted(events)], ROWS[:1] if told else []


def test_agrees_with_a_checker_that_tries_every_moment():
    rng = random.Random(5)
    verdicts = {True: 0, False: 0}
    for _ in range(2000):
        operations = random_operations(rng)
        lines, rows = written(operations)
        right = possible(operations)
        found = judge(lines, rows, rows)
        assert (not found) == right, f"both agree: possible: {right}, found {[str(one) for one in found]} in {lines}"
        verdicts[right] += 1
    assert min(verdicts.values()) > 200, f"many of each: {verdicts}"


def test_a_hundred_thousand_operations_take_seconds():
    lines, rows = [], []
    for n in range(20000):
        gtrid, at = f"txc-1.1.{n + 1:x}p", 100 * n
        lines += [f"1 {at} begin {gtrid} t 1 2 3", f"1 {at + 10} call commit {gtrid} completed",
                  f"2 {at + 20} call query {gtrid} -", f"2 {at + 30} ret query {gtrid} 5",
                  f"1 {at + 40} ret commit {gtrid} 0", f"2 {at + 50} call read {gtrid} bank_pg",
                  f"2 {at + 60} ret read {gtrid} 1", f"2 {at + 70} call query {gtrid} -",
                  f"2 {at + 80} ret query {gtrid} 0"]
        rows.append((gtrid, "1", "2", "3"))
    began = time.process_time()
    assert judge(lines, rows, rows) == [], "all is well"
    assert time.process_time() - began < 20, "seconds"
