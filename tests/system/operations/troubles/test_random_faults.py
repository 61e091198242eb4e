# SPDX-License-Identifier: Apache-2.0
"""Random faults that leave a part alive.  A program that commits is the judge, and health is asked from its network.

  - If the program has not committed for 15 s, health does not say "healthy".
  - At most 15 s after a fault has gone, the program commits again.
  - At most 15 s after that, health says "healthy".
"""
import contextlib
import itertools
import resource
import signal
import time

import pytest

from cluster import await_nothing_in_doubt, balances
from copies import Template
from network import HUB
from troubles import (AGENT_HOSTS, CANNOT_SEE, DATABASE_HOSTS, HEALTHY, NOT_HEALTHY, REPLICAS, Crowd, Judge, Repeater,
                      Site, await_health)

LIMIT = 15
HARMLESS = 8  # A fault is lifted if the program commits after so many seconds.
KINDS = [*itertools.product(("link", "daemon", "database"), ("slow", "hung", "full", "one-way")),
         *itertools.product(("disk",), ("slow", "hung", "full"))]


def draw_replica(site, rng):
    """The leader matters most, so it is drawn most often."""
    return rng.choice([*REPLICAS, site.group.leader(), site.group.leader()])


# Each of the next functions begins a fault, lets `undo` end it, and returns a description.


def spoil_disk(site, rng, how, undo):
    if how == "full":
        replicas = rng.choice([[draw_replica(site, rng)], REPLICAS])
        for replica in replicas:
            site.disks.fill(replica)
            undo.callback(site.disks.free, replica)
        return replicas
    directory = rng.choice([site.group.log(draw_replica(site, rng))] * 2 +
                           [site.postgres.folder, site.mariadb.folder, site.folder])
    milliseconds = rng.choice([100, 350, 1000, 4000]) if how == "slow" else 0
    site.disks.spoil("slow" if how == "slow" else "hang", directory, milliseconds)
    undo.callback(site.disks.heal)
    return directory, milliseconds


def spoil_link(site, rng, how, undo):
    kind, replica = rng.choice(list(AGENT_HOSTS)), draw_replica(site, rng)
    agent = AGENT_HOSTS[kind]
    one, other = rng.choice([(replica, replica % len(REPLICAS) + 1), (replica, agent), (replica, HUB), (agent, HUB),
                             (agent, DATABASE_HOSTS[kind])])
    if how == "slow":
        milliseconds = rng.choice([100, 400, 2000])
        site.network.delay(one, other, milliseconds)
        undo.callback(site.network.delay, one, other, 0)
        return one, other, milliseconds
    directions = [rng.choice(["in", "out"])] if how == "one-way" else ["in", "out"]
    for direction in directions:  # A full link loses a part of its packets.
        site.network.drop(one, direction, other, 30 if how == "full" else 100)
    undo.callback(site.network.heal)
    return one, other, directions


def hold_up(process, how, undo):
    """A slow process runs for a tenth of the time."""
    def stutter():
        process.signal(signal.SIGSTOP)
        time.sleep(0.45)
        process.signal(signal.SIGCONT)

    if how == "slow":
        undo.enter_context(Repeater(stutter, 0.05))
    else:
        process.signal(signal.SIGSTOP)
        undo.callback(process.signal, signal.SIGCONT)


def cut_one_way(site, rng, host, undo):
    site.network.drop(host, rng.choice(["in", "out"]))
    undo.callback(site.network.heal)


def spoil_daemon(site, rng, how, undo):
    kind, replica = rng.choice(list(AGENT_HOSTS)), draw_replica(site, rng)
    name, host = rng.choice([(site.group.name(replica), replica), (f"agent_{kind}", AGENT_HOSTS[kind])])
    process = site.processes[name]
    if how == "one-way":
        cut_one_way(site, rng, host, undo)
    elif how == "full":  # The daemon can open no more files.
        limits = resource.prlimit(process.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(process.pid, resource.RLIMIT_NOFILE, (16, limits[1]))
        undo.callback(resource.prlimit, process.pid, resource.RLIMIT_NOFILE, limits)
    else:
        hold_up(process, how, undo)
    return name


def spoil_database(site, rng, how, undo):
    kind = rng.choice(list(site.servers))
    if how == "one-way":
        cut_one_way(site, rng, DATABASE_HOSTS[kind], undo)
    elif how == "full":
        undo.enter_context(Repeater(undo.enter_context(Crowd(site, kind)).displace_branches, 0.2))
    else:
        hold_up(site.postgres if kind == "pg" else site.mariadb.process, how, undo)
    return kind


SPOILERS = {"disk": spoil_disk, "link": spoil_link, "daemon": spoil_daemon, "database": spoil_database}


def judge_health(last_commit, asked, status):
    """Returns the column for an answer of health, or None if the program had not yet failed for long enough."""
    if asked - last_commit < LIMIT:
        return None
    return {HEALTHY: "FALSE-HEALTHY", NOT_HEALTHY: "not-healthy", CANNOT_SEE: "cannot-see"}[status]


def watch(site, judge):
    """Asks for health until the fault has proved harmless, or has stopped the program.  Returns the column."""
    began = time.monotonic()
    while judge.commits[-1] < began + HARMLESS:
        time.sleep(min(3, max(0, judge.commits[-1] + LIMIT - time.monotonic())))
        asked = time.monotonic()
        status, out, _ = site.txctl("status")
        if column := judge_health(judge.commits[-1], asked, status):
            print(out, judge.error)
            return column
    return "commits-go-on"


def test_the_judge_notices_a_false_answer():
    assert [judge_health(0, asked, HEALTHY) for asked in (14, 15)] == [None, "FALSE-HEALTHY"]


@pytest.mark.slow
@pytest.mark.hunt(minutes=8, rounds=8)
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("number", [pytest.param(n, marks=pytest.mark.xdist_group(f"faults_{n}")) for n in range(8)])
def test_random_faults(number, rng, rounds, record_property):
    wrong, longest = [], 0
    with Template(balance=1000000) as template, Site() as site:
        site.group.election = None
        # With the default sizes, this load would need minutes to notice a full disk.
        site.settings["log"] = "    segment_size = 1M\n    checkpoint_size = 8M"
        site.start(template, small_disks=True)
        with Judge(site) as judge:
            judge.await_commit()
            for _ in range(rounds or 2):
                part, how = rng.choice(KINDS)
                with contextlib.ExitStack() as undo:
                    fault = f"{part} {how} {SPOILERS[part](site, rng, how, undo)}"
                    print(time.strftime("%T"), fault)
                    columns = ["faults", watch(site, judge)]
                lifted = time.monotonic()
                judge.await_commit(120)
                resumed = time.monotonic()
                await_health(site, HEALTHY, seconds=120)
                columns += ["LATE-COMMIT"] * (resumed - lifted > LIMIT)
                columns += ["LATE-HEALTH"] * (time.monotonic() - resumed > LIMIT)
                longest = max(longest, resumed - lifted)
                wrong += [f"{fault}: {column}" for column in columns if column.isupper()]
                for row, column in itertools.product((f"{part} {how}", "total"), columns):
                    record_property("cell", (row, column, 1))
        await_nothing_in_doubt(site)
        assert sum(balances(site, 5)) == 2 * template.balance
    record_property("line", f"cluster {number}: commits ran again after at most {longest:.1f} s")
    assert not wrong
