# SPDX-License-Identifier: Apache-2.0
"""Checks the models with spin, exhaustively, and that each of their mutants is caught.  A search may take 4 GB."""
import hashlib
import re
import shutil
from pathlib import Path

import pytest

from programs import NICE, downloads, run

pytestmark = [pytest.mark.slow, pytest.mark.computing, pytest.mark.timeout(3600)]

# Each line has the expected result, the model, and the macros that it is compiled with (see the models).
#   ok    no error, in the model as it is
#   error a rule is missing: an assertion must fail
#   none  a rule is missing that others back up: no error
#   world the small world of some mutants, with all rules: no error, or these mutants would prove nothing
TABLE = """
ok    log
ok    log   BALLOTS=3 SLOTS=1
ok    log   BALLOTS=3 SLOTS=1 KNOWN_CHOSEN
error log   PROMISE_NOT_FORCED
error log   ACCEPT_NOT_FORCED
error log   OWN_VOTE_EARLY
error log   BELOW_PROMISE
error log   MINORITY
error log   GAP_IS_NO_OP
error log   LOWEST_BALLOT BALLOTS=3 SLOTS=1
error log   BALLOT_NOT_FORCED
error log   SLOT_ONLY
ok    twopc
error twopc PRESUMES
error twopc STALE_PRESUMES
error twopc TIMEOUT_NOT_LOGGED
error twopc COMMIT_BEFORE_APPLIED
error twopc CLOSED_BEFORE_APPLIED
error twopc SWEPT_BEFORE_APPLIED
error twopc END_BEFORE_ACKS
error twopc SERVES_BEFORE_BARRIER SMALL
error twopc COMMIT_AFTER_CLOSE
error twopc MARK_PASSES_COMMITTED
error twopc STALE_COUNTS
error twopc VOID_IS_ROLLED_BACK
error twopc DEPOSED_GOES_ON
error twopc ONE_YES
error twopc ABSENT_IS_FINAL_NO
error twopc LOST_IS_FINAL_NO
error twopc PREPARED_IS_FINAL_NO
error twopc TIMER_ENDS_PREPARED
error twopc UNFENCED
error twopc NEVER_ASKS
error twopc CLIENT_GIVES_UP
none  twopc OLD_VOTES
none  twopc COMMIT_BELOW_MARK
none  twopc LAST_OUTCOME_WINS
ok    twopc ENLISTED
error twopc ENLISTED ABSENT_IS_FINAL_NO
error twopc ENLISTED OWNER_COMMITS_EARLY
error twopc ENLISTED OWNER_GIVES_UP
ok    threepc
error threepc LOWER_NUMBER_GRANTED
error threepc GRANT_NOT_FORCED
error threepc ANY_NUMBER_ATTEMPTS
error threepc ATTEMPT_NOT_FORCED
error threepc LAST_ATTEMPT_IGNORED
error threepc MINORITY_ELECTS
error threepc ONE_ACK_DECIDES
error threepc NUMBER_TWICE
error threepc VOTE_NOT_FORCED
error threepc ASKED_MAY_VOTE
error threepc ABORTS_AFTER_PRECOMMIT
error threepc LOG_ALONE_ABORTS
error threepc OLD_VOTES
error threepc CLOSE_ENDS
error threepc LEARNED_IS_VOID
error threepc PENDING_IS_ROLLBACK
error threepc FINAL_NOT_TOLD
error threepc NO_TERMINATOR
none  threepc FINAL_GOES_ON
error threepc TIMEOUT
error threepc TIMEOUT CONNECTED
ok    threepc TIMEOUT CONNECTED WHOLE_SENDS
ok    markers GUARDED COPY_A COPY_B COPY_LOG FORGETS
ok    markers LAST_RESOURCE COPY_A COPY_B COPY_LOG FORGETS
ok    markers THREE_PHASE COPY_A COPY_B COPY_LOG FORGETS
ok    markers LAST_RESOURCE ELECTION BY_HAND COPY_B FORGETS
ok    markers THREE_PHASE ELECTION BY_HAND COPY_B FORGETS
ok    markers ELECTION BY_HAND COPY_A COPY_LOG FORGETS
ok    markers LATE COPY_A COPY_LOG FORGETS
ok    markers TRANSACTIONS=2 COPY_A COPY_B FORGETS
ok    markers TRANSACTIONS=2 COPY_A COPY_LOG
ok    markers TRANSACTIONS=2 COPY_A COPY_B COPY_LOG ONE_SNAPSHOT
ok    markers TRANSACTIONS=2 LAST_RESOURCE COPY_A COPY_B
ok    markers TRANSACTIONS=2 THREE_PHASE COPY_A COPY_B
world markers
world markers LATE
world markers BY_HAND
world markers COPY_A
world markers COPY_A FORGETS
world markers COPY_LOG
world markers LATE COPY_LOG
world markers GUARDED COPY_LOG
world markers LAST_RESOURCE
world markers LAST_RESOURCE COPY_B
world markers LAST_RESOURCE COPY_LOG
world markers LAST_RESOURCE COPY_B COPY_LOG
world markers THREE_PHASE COPY_A
world markers THREE_PHASE COPY_LOG
error markers SWEEP_BEFORE_END
error markers SWEEP_ANY_CURSOR LATE
error markers SWEEP_IS_SILENT COPY_A
error markers REFUSED_STAYS LAST_RESOURCE COPY_B
error markers GAP_NOT_STORED COPY_A FORGETS
error markers ONLY_STORED_GAP COPY_A FORGETS
error markers GAP_IS_JUDGED COPY_A FORGETS
error markers GAP_KEEPS_MARKERS COPY_A FORGETS
error markers REPAIRS_EARLY COPY_A FORGETS
error markers NO_HEURISTIC BY_HAND
error markers CURSOR_IGNORED COPY_LOG
error markers MARKERS_IGNORED COPY_LOG
error markers ACCEPTS_UNSWEPT LATE COPY_LOG
error markers ONE_ACCEPTS COPY_LOG
error markers RUNNING_EXPLAINS COPY_LOG
error markers MODE_EXPLAINS THREE_PHASE COPY_LOG
error markers UNCHECKED_VOTES GUARDED COPY_LOG
error markers LOSS_PRESUMES COPY_LOG
error markers LOSS_IS_SURE COPY_LOG
error markers LOSS_COUNTS_NO LAST_RESOURCE COPY_LOG
error markers LOSS_KEEPS_SLOT TRANSACTIONS=2 COPY_A COPY_LOG
error markers LAST_ABORTS_ALONE LAST_RESOURCE COPY_B COPY_LOG
error markers INTENT_EXPLAINS_ALL LAST_RESOURCE COPY_B COPY_LOG
error markers NO_REFUSAL LAST_RESOURCE
error markers UNVOTED_ROLLS_BACK THREE_PHASE COPY_A
ok    onephase
error onephase NO_REFUSAL
error onephase SWEEPS_AT_ONCE
error onephase NO_PROBE
error onephase OLD_PROBE
error onephase MARK_IGNORED
error onephase ANY_EPOCH
error onephase UNCHECKED_NEVER
ok    standby
error standby MARK_IGNORES_LOCK
error standby SERVER_WIDE_LOCK
error standby ANY_VOTE_COUNTS
error standby ANY_DONE_COUNTS
error standby SERVES_REPLICA
error standby KEEPS_LOCK
error standby NEVER_REPLACED
ok    witnesses
error witnesses ANY_RUN
error witnesses ONE_WITNESS
error witnesses NO_CATCH_UP
error witnesses NO_CONFIRM
error witnesses ANY_LEADER
ok    order
ok    order LOCKING
error order READER_NOT_PREPARED
error order NO_OWN_CHECK
error order NO_CHECK_OF_OTHERS
error order CHECK_BEFORE_PREPARE
error order RECOVERY_TRUSTS
error order LOCKING READER_NOT_PREPARED
error order LOCKING NO_ADMISSION
"""
# No reduction and no compression: every state is kept whole.  With -O2, most searches would compile longer than they
# run.
PAN_FLAGS = ["-O1", "-w", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=4000"]


def searches():
    for expected, model, *macros in map(str.split, TABLE.strip().splitlines()):
        name = "-".join([expected, model, *macros])
        yield pytest.param(expected, model, macros, id=name, marks=pytest.mark.xdist_group(f"model_{model}"))


@pytest.mark.parametrize("expected, model, macros", searches())
def test_the_search(tmp_path, expected, model, macros):
    """A search is exhaustive, so its result changes only with the model, this file or spin.  It then runs again."""
    source = Path(__file__).with_name(f"{model}.pml")
    inputs = [source.read_bytes(), Path(__file__).read_bytes(), run("spin", "-V"), expected, macros]
    passed = downloads() / "models" / hashlib.sha256(repr(inputs).encode()).hexdigest()
    if passed.exists():
        print(passed.read_text(encoding="utf-8"))
        return

    shutil.copy(source, tmp_path)
    run("spin", "-a", *(f"-D{macro}" for macro in macros), source.name, cwd=tmp_path)
    run(*NICE, "gcc", *PAN_FLAGS, "-o", "pan", "pan.c", cwd=tmp_path)
    output = run(*NICE, "./pan", "-m100000", cwd=tmp_path)
    assert not re.search("max search depth too small|out of memory|MEMLIM bound", output), "the search was cut short"
    assert "\nFull statespace search" in output
    assert ("assertion violated" if expected == "error" else "errors: 0\n") in output

    passed.parent.mkdir(exist_ok=True)
    passed.write_text(output, encoding="utf-8")


def test_each_macro_occurs_in_its_model():
    """A misspelt macro would leave the model as it is."""
    for _, model, *macros in map(str.split, TABLE.strip().splitlines()):
        words = set(re.findall(r"\w+", Path(__file__).with_name(f"{model}.pml").read_text(encoding="utf-8")))
        assert {macro.partition("=")[0] for macro in macros} <= words
