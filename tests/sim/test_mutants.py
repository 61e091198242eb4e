# SPDX-License-Identifier: Apache-2.0
"""An invariant of the simulator must catch each mutant of mutant.h, in a seed that passes without the mutant."""
import re
from pathlib import Path

import pytest

from matrix import matches, select
from mutate import mutate
from programs import NICE, run

pytestmark = [pytest.mark.slow, pytest.mark.computing, pytest.mark.timeout(3600)]

SEEDS = 6000
MUTANTS = re.findall(r"^    X \((\w+),", Path(__file__).with_name("mutant.h").read_text(encoding="utf-8"), re.MULTILINE)

# The options of the seeds that most often need a mutant's rule.  The first match counts.
OPTIONS = {
    "--mode 3pc": """ONE_ACK_DECIDES GRANT_NOT_FORCED PRECOMMIT_* ROW_* SECOND_VOTE LOG_ALONE_*
        CLOSE_ENDS_3PC LEARNED_IS_VOID PENDING_3PC_* OUTCOME_LAST NO_REFUSAL_ROW DELETE_EARLY
        TIMERS_END UNVOTED_*""",
    "--forgets --mode 3pc": "REFUSAL_AFTER_FORGOTTEN",
    "--bad-standby": """MAJORITY_OF_PRESENT MAJORITY_NOT_* STANDBY_STAYS_* STANDBY_SILENT_* STANDBY_COST_*
        STANDBY_RETURNS_* BARRIER_AWAITS_*""",
    "--standbys --mode 3pc": "BARRIER_ALLOWS_3PC",
    "--group-gone --mode 3pc": "REFUSAL_AFTER_PRECOMMIT",
    "--standbys --crowded": "BARRIER_OPEN_AT_STOP",
    "--standbys --snapshots": "BARRIER_OPEN_IN_PAUSE",
    "--standbys --forgets": "BARRIER_FORGETS_EARLY COPY_IGNORES_VOTES",
    "--standbys": "MAJORITY_OF_OLD_TIMELINE STANDBY_PAYS_FOR_POLLS BARRIER_*",
    "--mode 3pc --snapshots": "COPY_IGNORES_LEARNED",
    "--forgets --mode mixed": "COPY_*",
    "--members-alone": "LAST_ATTEMPT_IGNORED ANY_NUMBER_ATTEMPTS LOWER_NUMBER_GRANTED",
    "--goes-back": """PRESUMED_UNACCEPTED LOSS_IS_ROLLED_BACK SESSION_IS_SLOT SLOT_ALONE_PROVES LOG_LOSS_IGNORED
        UNEXPLAINED_ACCEPTED MARKER_COMMITS_THE_REST UNSURE_IS_LOST RESTARTED_VOUCH OLD_LOG_IS_HEALTHY
        ANY_COPY_SERVES HEARTBEATS_PROVE_COPY""",
    "--crowded --enlisted": "ROUND_STALE_LOCK ROUND_UNSERVED_FAILS",
    "--propagation --enlisted": "SCRIPT_MY_WRITER_READS SCRIPT_MY_PREPARED_REUSED",
    "--enlisted": """SCRIPT_* ROUND_* OWNER_* OWN_* SILENT_OWNER_* ANY_LOCK_COUNTS MARK_WITHOUT_LOCK
        NEVER_BELIEVED_AT_ONCE
        NEVER_WITHOUT_REFUSAL BUSY_IS_NEVER ONE_PHASE_UNKNOWN_IS_NO CLOSED_SESSION_ANSWERED_EARLY OFFER_* SETTLE_*""",
    "--forger --maintenance": "FORGED_AGE_ABORTS",
    "--forger": "FORGED_*",
    "--any-candidate --replicas 3": "CHECKPOINT_SLOT_HIDDEN",
    "--replicas 3": "ROLL_CALL_*",
    "--forgets": "GAP_* *_BEHIND_GAP UNSWEPT_FORGOTTEN",
    "--stopped": "ABANDONED_* STALLED_* TIMEOUT_ASKS_NO_ABORT",
    "--services": "LOST_TRY_* TRY_WITHOUT_* CANCEL_LEAVES_* LAPSED_IS_* ANY_ANSWER_COUNTS HEURISTIC_LET_GO",
    "--snapshots --mode 3pc": "SNAPSHOT_NO_LEFTOVERS_EPOCH SNAPSHOT_NO_ERA_FORGET",
    "--propagation": "CALL* REPORT_LAST_WORD_RETRYABLE",
    "--lists --snapshots": "REPORT_*SNAPSHOT*",
    "--lists --enlisted": "REPORT_TAKES_BACK",
    "--lists": "REPORT_* LIST_* BATCH_*",
    "--lasting": "LEADER_NO_* LEADER_IGNORES_*",
    "--revocations --crowded": "REVOKED_LEASE_FROM_ANSWER",
    "--revocations": "REVOKED_*",
    "--cut-link": "RELAY_*",
    "--crowded": "POOL_*",
    "--snapshots": "SNAPSHOT_*",
    "--kv --mode mixed": "GUARDED_ANY_MODE",
    "--kv": "GUARD* LOCK_* CACHE_* NAMES_* HISTORY_*",
    "": "*",
}


def catch(name, options, last):
    """Returns the first seed up to `last` in which an invariant catches the mutant, or None."""
    txsim, first = [*NICE, "tests/sim/txsim", "--quiet", *options.split()], 1
    while first <= last:
        output = run(*txsim, f"--seeds={first}-{last}", f"--mutant={name}", status=None)
        violation = re.search(r"^seed (\d+): (\w+)", output, re.MULTILINE)
        if not violation:
            break
        seed = int(violation[1])
        if violation[2] != "assertion":  # An assertion of the product can fail before the damage shows outside.
            run(*txsim, f"--seeds={seed}")
            return seed
        first = seed + 1
    return None


@pytest.mark.parametrize("name", [pytest.param(name, marks=pytest.mark.xdist_group(f"mutants_{number % 3}"))
                                  for number, name in enumerate(MUTANTS)])
def test_the_simulator_catches(name):
    options = next(options for options, patterns in OPTIONS.items() if matches(name, patterns.split()))
    # With members alone, seeds are much shorter, and fewer of them meet a rule.
    assert catch(name, options, 5 * SEEDS if options == "--members-alone" else SEEDS)


def test_a_mutant_whose_rule_is_never_needed_is_not_caught():
    assert catch("LOST_TRY_IS_UNDONE", "", 20) is None  # These seeds have no services.


def test_the_lists_of_mutants_agree():
    assert MUTANTS == [line.split()[0] for line in run("tests/sim/txsim", "--list-mutants").splitlines()]
    select(MUTANTS, " ".join(OPTIONS.values()).split())


def test_an_edit_must_have_exactly_one_place():
    sources = {"a.c": "if (a &&\n    b) f ();", "b.c": "f ();"}
    assert mutate(sources, [("(a && b)", "(a)")]) == {"a.c": "if (a) f ();", "b.c": "f ();"}
    for edits, error in ([("g ()", "")], "0 times"), ([("f ()", "")],
                                                      "2 times"), ([("a &&", ""), ("&& b", "")], "overlaps"):
        with pytest.raises(ValueError, match=error):
            mutate(sources, edits)
