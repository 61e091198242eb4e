# SPDX-License-Identifier: Apache-2.0
"""Copies src/core with the edits of mutants.txt.  The copy asks MUTANT (NAME) at each rule that can be switched off.

usage: mutate.py DIRECTORY    writes DIRECTORY/core; unchanged files keep their times, for make
"""
import re
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
CORE = HERE.parents[1] / "src/core"


def read_edits():
    """Returns pairs of an old text and a new one."""
    blocks = (HERE / "mutants.txt").read_text(encoding="utf-8").split("\n--- old\n")[1:]
    return [tuple(text.strip() for text in block.split("\n--- new\n")) for block in blocks]


def mutate(sources, edits):
    """Returns the texts of `sources`, by the same keys, with the edits."""
    places = {name: [] for name in sources}
    for old, new in edits:
        pattern = re.compile(r"\s*".join(map(re.escape, re.findall(r"\w+|\S", old))))
        found = [(name, match) for name, text in sources.items() for match in pattern.finditer(text)]
        if len(found) != 1:
            raise ValueError(f"this old text occurs {len(found)} times in src/core, not once:\n{old}")
        name, match = found[0]
        places[name].append((*match.span(), new))
    mutated = {}
    for name, text in sources.items():
        parts, copied = [], 0
        for start, end, new in sorted(places[name]):
            if start < copied:
                raise ValueError(f"this old text overlaps with another one:\n{text[start:end]}")
            parts += [text[copied:start], new]
            copied = end
        mutated[name] = "".join(parts) + text[copied:]
    return mutated


def main(directory):
    copy = Path(directory, "core")
    sources = {copy / path.relative_to(CORE): path.read_text(encoding="utf-8") for path in CORE.rglob("*.[ch]")}
    try:
        mutated = mutate(sources, read_edits())
    except ValueError as error:
        sys.exit(f"tests/sim/mutants.txt: {error}")
    for path in set(copy.rglob("*.[ch]")) - set(mutated):
        path.unlink()
    for path, text in mutated.items():
        if not path.exists() or path.read_text(encoding="utf-8") != text:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main(*sys.argv[1:])
