# SPDX-License-Identifier: Apache-2.0
"""Coordinators as replicas of a group: elections, kill -9, catching up, lost disks, members that come and go.

The values of the log are sessions: the same nonce gives the same session, whichever replica leads.
"""
import shutil
from pathlib import Path

import pytest

from cluster import Cluster, poll
from replica import EINVAL, ENOTLEADER, ENOTREADY, EXIT_CONFIG, OK, PATIENCE, Replica

pytestmark = pytest.mark.asan

ASK_AGAIN = (ENOTLEADER, ENOTREADY)  # A busy machine can cause an election at any time.
MEMBER, LOOKING = ("following", "leading"), "looking for a leader"


def configure(replica, members, *lines):
    lines += tuple(f'member = "{member.number} {member.endpoint}"' for member in members)
    replica.coordinator = f"    replica = {replica.number}\n"
    replica.sections = "group\n" + "".join(f"    {line}\n" for line in lines) + "session\n    lease = 1h\n"


def code_of(answer):
    code = answer.get("code", OK)
    assert answer["ok"] == (code == OK)
    return code


def await_state(replica, *states):
    poll(lambda: replica.admin("status")["state"] in states, PATIENCE, f"{replica.name} is {' or '.join(states)}")


def members_of(replica):
    return replica.admin("member-list")["members"]


class Replicas:
    """Three replicas for a group, and a spare one that may join it."""

    def __init__(self, cluster, proto):
        *self.three, self.spare = [Replica(cluster, proto, number) for number in range(1, 5)]
        configure(self.spare, self.three, "join = 1")

    def start(self, *lines):
        """Returns the leader and the two followers.  The log has the session of the nonce 7, self.first."""
        for replica in self.three:
            configure(replica, self.three, *lines)
            replica.format_and_start()
        self.first = self.session(7)
        leader = self.leader()
        return leader, *(replica for replica in self.three if replica is not leader)

    def start_one(self):
        configure(self.three[0], [])
        self.three[0].format_and_start()
        self.first = self.session(7)
        return self.three[0]

    def leader(self):
        def leads(replica):
            status = replica.runs() and replica.admin("status")
            return status and status["state"] == "leading" and status["lease"]

        return poll(lambda: next(filter(leads, [*self.three, self.spare]), None), PATIENCE, "a replica leads")

    def session(self, nonce):
        def opened():
            peer = self.leader().connect()
            with peer.socket:
                peer.say("session_open", nonce=nonce)
                return peer.receive("session_opened", 1000)

        answer = poll(opened, PATIENCE, "a leader opens the session")
        assert answer.code == OK
        return answer.session

    def await_caught_up(self, replica):
        slot = self.leader().admin("status")["applied_slot"]
        poll(lambda: replica.admin("status")["applied_slot"] >= slot, PATIENCE, f"{replica.name} reaches slot {slot}")

    def command(self, command, expected=OK, again=ASK_AGAIN, **arguments):
        """Repeats a command until a leader gives the expected answer, and returns this leader."""
        def is_answered():
            leader = self.leader()
            answer = leader.admin(command, **arguments)
            assert code_of(answer) in (expected, *again), (command, arguments, answer)
            return code_of(answer) == expected and leader

        return poll(is_answered, PATIENCE, command)


@pytest.fixture
def group(proto):
    with Cluster() as cluster:
        yield Replicas(cluster, proto)


def test_a_leader_is_replaced(group):
    first, *_ = group.start()
    first.kill()
    assert group.session(7) == group.first
    second, later = group.leader(), group.session(8)
    assert later > group.first
    first.start()
    group.await_caught_up(first)
    second.kill()
    assert (group.session(7), group.session(8)) == (group.first, later)


def test_all_at_once(group):
    for replica in group.start():
        replica.kill()
    for replica in group.three:
        replica.start()
    assert group.session(7) == group.first


def test_a_minority_decides_nothing(group):
    leader, second, third = group.start()
    second.kill()
    third.kill()
    await_state(leader, LOOKING)
    assert leader.ask("session_open", "not_leader", nonce=9).replica == 0
    second.start()
    assert group.session(9) > group.session(7)


@pytest.mark.parametrize("setting", ["", "keep = 1K"], ids=["by_values", "by_checkpoint"])
def test_a_replica_catches_up_and_then_leads(group, setting):
    _, behind, _ = group.start(setting)
    behind.kill()
    sessions = [group.session(nonce) for nonce in range(10, 70)]
    behind.start()
    group.await_caught_up(behind)
    if setting == "keep = 1K":
        behind.await_output("a checkpoint from another replica")
        behind.kill()  # The restart shows that the checkpoint is on its disk.
        behind.start()
        group.await_caught_up(behind)
    await_state(behind, *MEMBER)
    group.command("leader-transfer", replica=behind.number)
    await_state(behind, "leading")
    assert group.session(69) == sessions[-1]


# --- disks


def test_a_lost_disk_is_refused_and_replaced(group):
    _, lost, _ = group.start()
    lost.kill()
    shutil.rmtree(lost.log)
    lost.expect_exit(EXIT_CONFIG, "txctl replace")
    group.command("member-remove", replica=lost.number)
    group.spare.expect_exit(EXIT_CONFIG, "the log is empty")  # A replica with join = 1 can lose its disk, too.
    group.spare.format_and_start()
    adder = group.command("member-add", replica=4, request_id=7)
    # A repeat follows a lost answer.  A new command for a member is a mistake: the member may have lost its disk.
    assert code_of(adder.admin("member-add", replica=4, request_id=7)) in (OK, *ASK_AGAIN)
    assert code_of(adder.admin("member-add", replica=4, request_id=8)) in (EINVAL, *ASK_AGAIN)
    await_state(group.spare, *MEMBER)
    assert len(members_of(group.spare)) == 3
    group.leader().kill()  # The new replica's vote is needed now.
    assert group.session(7) == group.first


def test_a_lost_disk_that_is_formatted_again(group):
    leader, lost, other = group.start()
    group.await_caught_up(other)
    lost.kill()
    shutil.rmtree(lost.log)
    lost.format_and_start()  # This is an operator's mistake.  The group knows another disk under this number.
    await_state(lost, LOOKING)
    other.kill()
    await_state(leader, LOOKING)  # The emptied replica does not count towards a majority.
    other.start()
    assert group.session(7) == group.first


def test_the_log_of_another_replica(group):
    first, second, _ = group.start()
    first.kill()
    second.kill()
    first.log = second.log
    first.expect_exit(EXIT_CONFIG, "another replica")


def test_a_majority_is_lost_for_good(group):
    first, left, third = group.start()
    group.await_caught_up(left)
    name = left.admin("status")["cluster"]
    for replica in group.three:
        replica.kill()
    left.expect_exit(EXIT_CONFIG, "will be lost", "--force-new-group=yes")
    left.expect_exit(0, "is now a group of one", f"--force-new-group={name}")
    left.start()  # Its configuration still names the others.
    assert group.leader() is left and len(members_of(left)) == 1 and left.admin("status")["cluster"] != name
    later = group.session(8)
    left.kill()
    left.start()
    assert group.session(8) == later
    first.start()
    third.start()
    left.await_output("of another group")
    assert left.open_session(8).session == later


# --- handing over


def test_a_planned_stop_hands_over(group):
    for replica in group.three:
        replica.drain = "20s"
    first, *_ = group.start()
    assert first.process.stop() == 0
    assert "handing leadership over" in first.output() and "follows replica" in first.output()
    group.leader()
    first.start()
    await_state(first, *MEMBER)
    assert first.process.stop() == 0


def test_the_last_one_stops_too(group):
    leader, second, third = group.start()
    second.kill()
    third.kill()
    assert leader.process.stop() == 0


def test_others_tell_who_leads(group):
    leader, other, _ = group.start("election = 3s")
    await_state(other, "following")
    hint = other.ask("session_open", "not_leader", nonce=9)
    assert hint.replica == leader.number and len(hint.members) == 3
    answer = other.admin("list")
    assert code_of(answer) == ENOTLEADER
    assert (answer["leader"]["replica"], answer["leader"]["endpoint"]) == (leader.number, leader.endpoint)
    assert len(members_of(other)) == 3 and leader.admin("list")["ok"]


def test_a_transfer_without_a_majority_is_no_success(group):
    leader, second, third = group.start()
    second.kill()
    third.kill()
    assert code_of(leader.admin("leader-transfer", replica=second.number)) == ENOTLEADER


def test_a_transfer_to_a_dead_replica_is_no_success(group):
    """The leader has heard the dead replica a moment ago, so it steps down, and one of the living is elected."""
    leader, dead, _ = group.start()
    group.await_caught_up(dead)
    dead.kill()
    assert code_of(leader.admin("leader-transfer", replica=dead.number)) in ASK_AGAIN


def test_a_transfer_to_the_leader_is_a_success(group):
    """txctl repeats a transfer whose end it has not seen, and may then reach the requested replica."""
    assert code_of(group.start_one().admin("leader-transfer", replica=1)) == OK


# --- members


def test_changes_that_make_no_sense(group):
    group.start()
    group.command("member-add", ENOTREADY, replica=4)  # This replica does not run.
    for command, arguments in [
            ("member-add", {"replica": 2}), ("member-add", {}), ("member-remove", {"replica": 9}),
            ("member-remove", {"replica": "2"}), ("member-add", {"replica": 4, "endpoint": "nowhere"}),
            ("leader-transfer", {"replica": 9}), ("leader-transfer", {"replica": -1}), ("rejoice", {})]:
        group.command(command, EINVAL, again=[ENOTLEADER], **arguments)


def test_a_group_of_one_grows_to_three(group):
    first = group.start_one()
    for replica in group.three[1:]:
        configure(replica, group.three[:replica.number - 1], "join = 1")
        replica.format_and_start()
        group.command("member-add", replica=replica.number)
        await_state(replica, *MEMBER)
    first.kill()
    assert group.session(7) == group.first
    assert len(members_of(group.leader())) == 3


def test_a_group_of_one_moves(group):
    only = group.start_one()
    only.kill()
    only.endpoint += ".new"
    only.start()
    poll(lambda: members_of(only)[0]["endpoint"] == only.endpoint, PATIENCE, "the log has the new endpoint")


def test_a_replica_moves(group):
    _, moved, third = group.start()
    moved.kill()
    moved.endpoint += ".new"
    moved.coordinator += f"    advertise = {moved.endpoint}\n"
    moved.start()
    await_state(moved, *MEMBER)
    third.kill()
    group.session(8)  # The majority needs the replica that has moved.


def advice_for_damaged_log(replica):
    replica.kill()
    for segment in Path(replica.log).glob("*.seg"):
        content = segment.read_bytes()  # The last group of entries stays, and proves that the others were durable.
        segment.write_bytes(content.replace(b"TXCG", b"oops", content.count(b"TXCG") - 1))
    replica.launch()
    assert replica.await_exit() != 0 and "is damaged" in replica.output()
    return replica.output()


def test_a_member_with_a_damaged_log_is_told_not_to_restore_it(group):
    advice = advice_for_damaged_log(group.start()[0])
    assert "txctl replace" in advice and "restore the" not in advice


def test_a_single_coordinator_with_a_damaged_log_is_told_to_restore_it(group):
    assert "restore the whole directory" in advice_for_damaged_log(group.start_one())
