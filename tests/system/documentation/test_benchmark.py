"""`tests/bench/run report` writes the page of benchmarks, its plot and the README's figures from one run."""
import json
import re
import subprocess
import xml.etree.ElementTree
from pathlib import Path

import pytest

from paths import TOP

RUN = f"{TOP}/tests/bench/run"


def figures_of_readme(top):
    block = re.search(r"<!-- by tests/bench/run report -->(.*?)<!-- end -->", Path(top, "README.md").read_text(encoding="utf-8"), re.DOTALL)
    return re.findall(r"\d+(?:[-.,]\d+)*", block[1])


def assert_readme_agrees_with_page(top):
    page = re.findall(r"\d+(?:[-.,]\d+)*", Path(top, "doc/benchmarks.md").read_text(encoding="utf-8"))
    assert set(figures_of_readme(top)) <= set(page)


def test_the_readme_has_only_figures_of_the_page():
    assert_readme_agrees_with_page(TOP)


def test_one_run_writes_page_plot_and_readme(tmp_path):
    subprocess.run([RUN, "report", "--clients", "1,2", "--seconds", "0.1", "--rounds", "1", "--output", tmp_path,
                    "--json", tmp_path / "rows.json"], check=True)
    rows = json.loads((tmp_path / "rows.json").read_text(encoding="utf-8"))
    page = (tmp_path / "doc/benchmarks.md").read_text(encoding="utf-8")
    plotted = [element.text for element in xml.etree.ElementTree.parse(tmp_path / "doc/images/benchmarks.svg").iter()]
    assert len(rows) == 12
    for row in rows:
        assert f"| {row['tps']:,.0f} (" in page and f"{row['tps']:,.0f}" in plotted
    times = [f"{row['p50']:.2f}" for name in ("own", "plain") for row in rows if (row["name"], row["clients"]) == (name, 1)]
    assert figures_of_readme(tmp_path)[:2] == times
    assert_readme_agrees_with_page(tmp_path)


@pytest.mark.parametrize("command", [
    [RUN, "transfers", "--kinds", "threads,typo"],
    [RUN, "names", "--kinds", "typo"],
    [RUN, "report", "--kinds", "typo"],
    ["tests/bench/transfers", "1", "1", "ipc:///nowhere", "typo"],
    ["tests/bench/naive_2pc", "1", "1", "host=/nowhere", "/nowhere", "1", "typo"]], ids=lambda command: f"{Path(command[0]).name} {command[1]}")
def test_an_unknown_kind_of_load_is_refused(command):
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 2 and "'typo'" in done.stderr, done
