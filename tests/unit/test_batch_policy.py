# SPDX-License-Identifier: Apache-2.0
"""The policy by which functions share a transaction: its table of cases, its promises under random troubles, and the
lanes that it finds for a load."""
import collections
import random

import pytest

from batch_policy import CASES, FINAL, TURNS, Batcher, Load, OneProcessor, parse, random_run

pytestmark = pytest.mark.quick
HOLD_MS = 200


@pytest.mark.parametrize("name", CASES)
def test_case(name):
    batcher, steps = Batcher(), parse(CASES[name])
    assert [batcher.step(step["at"], step["event"], step["call"]) for step in steps] == steps


def test_kinds_do_not_wait_for_each_other():
    batcher = Batcher()
    assert batcher.step(0, "arrives", 1, b"a")["orders"] == [["begin", 1, 1]]
    assert batcher.step(10, "arrives", 2, b"b")["orders"] == [["begin", 2, 2]]
    assert batcher.step(10, "arrives", 3, b"b")["wake"] == 60
    assert batcher.step(10, "arrives", 4, b"a")["wake"] == 50
    assert batcher.step(60, "tick")["orders"] == [["begin", 4, 4], ["begin", 3, 3]]


@pytest.mark.parametrize("event, call", [("arrives", 1), ("arrives", 0), ("leaves", 1), ("committed", 1),
                                         ("succeeded", 2), ("claims", 2), ("succeeded", 9)])
def test_an_event_that_does_not_fit_changes_nothing(event, call):
    batcher = Batcher()
    batcher.step(0, "arrives", 1)
    batcher.step(0, "arrives", 2)
    with pytest.raises(ValueError):
        batcher.step(0, event, call)
    assert batcher.step(0, "succeeded", 1)["orders"] == [["commit", 1, 0]]


def judge(steps):
    """Checks that each call gets one true answer, and is not held for long."""
    arrived, began, batch_of, turn_ends, outcomes, over = {}, {}, {}, {}, {}, set()
    members, ending, broken = collections.defaultdict(list), {}, set()
    for index, step in enumerate(steps):
        event, call = step["event"], step["call"]
        if event == "arrives":
            arrived[call] = index
        elif event == "leaves":
            over.add(call)
        elif event in ("succeeded", "undone", "withdrawn", "spoiled"):
            turn_ends[call] = event
        elif event not in ("tick", "claims"):
            outcomes[batch_of[call]] = event

        for verb, ordered, first in step["orders"]:
            assert ordered not in over, "a call gets an order after its end"
            if verb in TURNS:
                began.setdefault(first, (index, step["at"]))
                assert arrived[ordered] <= began[first][0], "a call has arrived after its batch had begun"
                assert all(one in turn_ends for one in members[first]), "two calls have the turn"
                batch_of[ordered] = first
                members[first].append(ordered)
            batch = batch_of.get(ordered)
            if verb in ("commit", "roll_back"):
                ending[batch] = verb
            if verb == "commit":
                assert batch not in broken and "spoiled" not in map(turn_ends.get, members[batch]), "a false commit"
            if verb == "break":
                assert batch not in ending and step["at"] <= began[batch][1] + HOLD_MS, "a break at the wrong time"
                broken.add(batch)
            if verb in FINAL:
                over.add(ordered)
                judge_answer(verb, turn_ends.get(ordered), outcomes.get(batch), len(members[batch]), batch in broken,
                             ending.get(batch))
    assert over == set(arrived), "a call has got no answer"


def judge_answer(verb, turn_end, outcome, size, is_broken, ending):
    if verb == "granted":
        assert size == 1, "a call has got the work of others"
    elif verb == "own_error":
        assert (turn_end, outcome) == ("undone", "committed"), "a failure may rest on rows that are not committed"
    elif verb == "outcome":
        assert outcome, "an answer before the end"
        assert size == 1 or outcome in ("committed", "in_doubt"), "a call has got a neighbour's failure"
        assert ending == "roll_back" or turn_end == "succeeded", "a call that was undone has got the outcome"
    elif turn_end == "succeeded":
        assert is_broken or outcome == "rolled_back", "a call that may be committed runs again"


@pytest.mark.parametrize("seed", range(16))
def test_each_call_gets_one_true_answer(seed):
    judge(random_run(seed, 1500)[0])


@pytest.mark.parametrize("right, wrong, finding", [
    ("outcome", "alone", "runs again"), ("own_error", "outcome", "was undone"), ("alone", "own_error", "may rest"),
    ("roll_back", "commit", "false commit"), ("denied", "granted", "work of others"), ("break", "denied", ".")])
def test_the_judge_finds(right, wrong, finding):
    steps = random_run(7)[0]
    for step in steps:
        for order in step["orders"]:
            order[0] = wrong if order[0] == right else order[0]
    with pytest.raises(AssertionError, match=finding):
        judge(steps)


def test_savepoints_are_set_only_after_a_recent_failure():
    batcher = Batcher()
    steps = Load(random.Random(1), 16, 0.1, 1).run(batcher, 600)
    turns = [verb for step in steps for verb, _, _ in step["orders"] if verb in TURNS]
    assert "run" not in turns[:256] and "run_guarded" not in turns[256:]

    now = steps[-1]["at"] + 10
    for call in (1001, 1002, 1003):
        batcher.step(now, "arrives", call)
    batcher.step(now, "spoiled", 1001)
    batcher.step(now, "rolled_back", 1001)
    batcher.step(now + 2, "tick")
    assert batcher.step(now + 2, "succeeded", 1002)["orders"] == [["run_guarded", 1003, 1002]]


def late_rate(load, calls):
    """Returns the calls in each millisecond during the second half of a run."""
    arrivals = [step["at"] for step in load.run(Batcher(), calls) if step["event"] == "arrives"]
    return calls / 2 / (arrivals[-1] - arrivals[calls // 2])


@pytest.mark.parametrize("turn_ms", [2, 20, 80])
def test_functions_that_only_wait_get_a_lane_each(turn_ms):
    assert late_rate(Load(random.Random(1), 16, turn_ms, 2), 6000) > 0.85 * 16 / (turn_ms + 2)


def test_a_busy_processor_gets_large_batches():
    assert late_rate(OneProcessor(random.Random(1), 64, 0.2, 2), 8000) > 0.9 / (0.2 + 2 / 32)


@pytest.mark.parametrize("callers, turn_ms, commit_ms", [(48, 2, 8), (64, 1, 4), (64, 4, 10), (200, 1, 4), (16, 5, 20)])
def test_batches_form_again_after_a_stall_has_left_the_processor_to_single_calls(callers, turn_ms, commit_ms):
    load = OneProcessor(random.Random(1), callers, turn_ms, commit_ms, stall_ms=1000)
    assert late_rate(load, 8000) > 2 / (turn_ms + commit_ms)


class FixedRate(Load):
    """A call arrives in each millisecond, whether the earlier ones have their answers or not."""

    def __init__(self, calls, turn_ms):
        super().__init__(random.Random(1), calls, turn_ms, 5)
        self.agenda = [(call, call, "arrives") for call in range(1, calls + 1)]

    def call_again(self, at):
        pass


@pytest.mark.parametrize("turn_ms", [2, 10])
def test_a_backlog_gets_more_lanes(turn_ms):
    assert FixedRate(8000, turn_ms).run(Batcher(), 8000)[-1]["at"] < 8200


class Fated(Load):
    """Each turn ends with the same event, and each batch of several calls rolls back."""

    def __init__(self, turn_end):
        super().__init__(random.Random(1), 32, 5, 2)
        self.event, self.followers = turn_end, set()

    def obey(self, now, verb, call):
        if verb in TURNS:
            self.plan(self.turn_end(now), call, self.event)
            if verb != "begin":
                self.followers.add(call)
        elif verb == "commit" and call in self.followers:
            self.plan(self.commit_end(now), call, "rolled_back")
        else:
            super().obey(now, verb, call)


@pytest.mark.parametrize("turn_end, plain_ms", [("claims", 12), ("succeeded", 7)])
def test_calls_that_can_never_share_keep_most_of_their_throughput(turn_end, plain_ms):
    assert late_rate(Fated(turn_end), 16000) > 0.7 * 32 / plain_ms


class OneRow(Load):
    """Batches that run at the same time deadlock."""

    def __init__(self):
        super().__init__(random.Random(1), 16, 0.3, 2)
        self.stuck, self.busy_until = 0, 0

    def obey(self, now, verb, call):
        if verb == "begin" and now < self.busy_until:
            self.stuck += 1
            self.plan(now + HOLD_MS, call, "spoiled")
        else:
            self.busy_until = now + 1 if verb in TURNS else self.busy_until
            super().obey(now, verb, call)


def test_lanes_that_deadlock_get_fewer():
    assert late_rate(OneRow(), 16000) > 0.8 * 16 / (16 * 0.3 + 2)
