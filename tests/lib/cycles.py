# SPDX-License-Identifier: Apache-2.0
"""Checks that a history of appends to lists is serializable.

The method is that of Elle (Kingsbury and Alvaro, VLDB 2020).  A transaction appends its own number to a list, so the
final list shows the order of its writers, and each read shows which of them it has seen.  This gives all dependencies
between transactions.  A history is serializable if they form no cycle (Adya, "Weak Consistency", 1999).
"""
import collections
import dataclasses
import graphlib


@dataclasses.dataclass
class Record:
    """What one transaction has done, and what it was told."""

    number: int
    is_committed: bool | None = False  # None: the outcome is not known
    appends: list = dataclasses.field(default_factory=list)  # keys, each at most once
    reads: list = dataclasses.field(default_factory=list)  # pairs of a key and its list; a missing row has no elements


def find_anomaly(records, final):
    """Describes the first anomaly, or returns None.  final: the list of each key, after all transactions have ended."""
    final = collections.defaultdict(tuple, final)
    committed = []
    for record in records:
        kept = {record.number in final[key] for key in record.appends}
        if record.is_committed is not None:
            kept.add(record.is_committed)
        if len(kept) > 1:
            return f"not atomic, or falsely answered: {record}"
        if kept == {True}:
            committed.append(record)

    predecessors = collections.defaultdict(set)
    for writers in final.values():
        for earlier, later in zip(writers, writers[1:]):
            predecessors[later].add(earlier)

    for record in committed:
        for key, seen in record.reads:
            writers = final[key]
            if seen != writers[:len(seen)]:
                return f"{key} has ended as {writers}, but was read otherwise: {record}"
            if seen:
                predecessors[record.number].add(seen[-1])
            if len(seen) < len(writers):
                predecessors[writers[len(seen)]].add(record.number)

    try:
        graphlib.TopologicalSorter({number: before - {number} for number, before in predecessors.items()}).prepare()
    except graphlib.CycleError as error:
        return "a cycle:\n" + "\n".join(str(record) for record in committed if record.number in error.args[1])
    return None
