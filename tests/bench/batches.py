# SPDX-License-Identifier: Apache-2.0
"""Times transfers with the option batch in each language, beside the same function without it.

Each language has a program with pools of 32 connections.  It prints "ready", and answers each line of its input:

    CALLERS MILLISECONDS BATCH REJECTED SLOW       BATCH is 0 or 1; the last two count per thousand calls
    ANSWERS NANOSECONDS BATCHES CALLS REPEATED     the last three are the growth of the counts of batches

Each caller repeats a transfer between its own two accounts.  A rejected call fails after the first update, and a slow
one sleeps there for 300 ms.  Any other error ends the program.  In the ways c-10 and c-1000, each transfer draws its
accounts from so many.
"""
import argparse
import statistics
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import golang
import nodejs
from bench import spread
from cluster import Failure
from stage import LOADS, Program, Stage, open_stage

SECONDS, ROUNDS = 1.0, 5
WAYS = ("c", "c-10", "c-1000", "go-joining", "go-gorm", "python-drivers", "python-asyncio", "python-sqlalchemy",
        "python-django", "node-drivers", "node-sequelize")


class Load(NamedTuple):
    callers: int
    rejected: int = 0
    slow: int = 0


KINDS = {"64": Load(64), "1%": Load(64, rejected=10), "10%": Load(64, rejected=100), "slow": Load(64, slow=1),
         "16": Load(16), "1": Load(1)}


def command(stage: Stage, name: str) -> list[Any]:
    language, _, way = name.partition("-")
    if language == "c":
        return [f"{stage.own_build}/tests/bench/loads/.libs/batches", way or "0"]
    if language == "go":
        return [golang.build(stage.cluster.path("batch_load"), LOADS.with_name("batch_load.go")), way]
    if language == "python":
        return [sys.executable, "-B", LOADS / "batches.py", way]
    return [*nodejs.command(Path(stage.cluster.path(name)), LOADS / "batches.ts", stage.sources), way]


def one_round(program: Program, load: Load, batches: bool, seconds: float) -> list[int]:
    program.tell(f"{load.callers} {seconds * 1000:.0f} {batches:d} {load.rejected} {load.slow}")
    return [int(word) for word in program.answer().split()]


def measure(program: Program, load: Load, options: argparse.Namespace) -> dict[str, Any]:
    for batches in (False, True):  # The pools connect, the compilers work, and the queue finds its lanes.
        one_round(program, load, batches, options.seconds * (1 + batches))
    rounds: dict[bool, list[list[int]]] = {False: [], True: []}
    for turn in range(options.rounds):
        for batches in (False, True)[::-1 if turn % 2 else 1]:
            rounds[batches].append(one_round(program, load, batches, options.seconds))

    plain, ours = ([answers / taken * 1e9 for answers, taken, *_ in own] for own in rounds.values())
    answers, _, n_batches, calls, repeated = map(sum, zip(*rounds[True]))
    return {"without": round(statistics.median(plain)), "with": round(statistics.median(ours)),
            "ratio": spread(ours, plain), "size": round(calls / max(n_batches, 1), 1), "repeated": repeated / answers}


def rows_of(stage: Stage, way: str, options: argparse.Namespace) -> Iterator[dict[str, Any]]:
    program = Program(command(stage, way), stage.environment, stage.cluster.path("load.log"))
    try:
        program.answer()
        for kind in options.kinds or KINDS:
            yield {"name": f"batches/{way}/{kind}", **measure(program, KINDS[kind], options)}
    finally:
        program.kill()


def batches(options: argparse.Namespace) -> list[dict[str, Any]]:
    """transfers with the option batch in C, Go, Python and Node.js, against the same function without it"""
    rows = []
    with open_stage(options.build, options.build, options) as stage:
        print(f"rounds: {options.rounds} of {options.seconds} s; replicas: {options.replicas}\n"
              f"{'':32} {'without':>8} {'with':>8}  {'ratio (range)':18} {'calls a batch':>13} {'repeated':>9}")
        for way in options.ways or WAYS:
            for row in rows_of(stage, way, options):
                print("{name:32} {without:8} {with:8}  {ratio[0]:5.2f} ({ratio[1]:.2f}-{ratio[2]:.2f})  {size:13} "
                      "{repeated:9.1%}".format(**row), flush=True)
                rows.append(row)
        if sum(stage.books()) != sum(stage.expected):
            raise Failure("money is not conserved")
    return rows
