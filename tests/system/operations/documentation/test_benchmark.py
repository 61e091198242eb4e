# SPDX-License-Identifier: Apache-2.0
"""`tests/bench/run report` writes the figures of the page on performance, its plots, and those of the README."""
import argparse
import contextlib
import importlib
import json
import re
import shutil
import subprocess
import xml.etree.ElementTree
from pathlib import Path

import pytest

import idle
from cluster import Cluster, Failure
from paths import TOP

RUN = f"{TOP}/tests/bench/run"
WITHOUT_MAVEN = "transfers,hot,distance,databases,clients,overload,leader,snapshots,application,kills,interfaces"


def figures_of_readme(top):
    block = re.search(r"<!-- by tests/bench/run report -->(.*?)<!-- end -->",
                      Path(top, "README.md").read_text(encoding="utf-8"), re.DOTALL)
    return re.findall(r"\d+(?:[-.,]\d+)*", block[1])


def assert_readme_agrees_with_page(top):
    page = re.findall(r"\d+(?:[-.,]\d+)*", Path(top, "doc/operations/performance.md").read_text(encoding="utf-8"))
    assert set(figures_of_readme(top)) <= set(page)


def test_the_readme_has_only_figures_of_the_page():
    assert_readme_agrees_with_page(TOP)


def test_the_pages_have_the_blocks_that_the_report_writes(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(f"{TOP}/tests/bench")
    read_pages = importlib.import_module("report").read_pages
    readme = read_pages(TOP)["README.md"]

    (tmp_path / "README.md").write_text(readme.replace("run report -->", "run report: typo -->"), "utf-8")
    with pytest.raises(Failure, match="README.md, typo"):
        read_pages(tmp_path)


def pieces_of_page(top):
    """Returns the text of each block by its name, and all other text by the name ""."""
    page = Path(top, "doc/operations/performance.md").read_text(encoding="utf-8")
    block = re.compile(r"run report: (\w+) -->(.*?)<!-- end -->", re.DOTALL)
    return dict(block.findall(page)) | {"": block.sub("", page)}


def renewed_blocks(top):
    before = pieces_of_page(TOP)
    return {name for name, text in pieces_of_page(top).items() if text != before[name]}


def report(output, json_file, *options):
    return subprocess.run([RUN, "report", "--clients", "1,2", "--databases", "2,4", "--crowds", "1,3", "--seconds",
                           "0.1", "--rounds", "1", "--delays", "1", "--cross", "10", "--groups", "1", "--kills", "1",
                           "--output", output, "--json", json_file, *options], stderr=subprocess.PIPE, text=True,
                          check=False)


def read_rows(path):
    """Of several rows with the same key, the first one counts."""
    return {(row["name"], row.get("clients")): row for row in json.loads(path.read_text(encoding="utf-8"))[::-1]}


@pytest.fixture(name="written", scope="module")
def fixture_written(tmp_path_factory):
    """The directory with the pages and the JSON of one short run."""
    output = tmp_path_factory.mktemp("report")
    done = report(output, output / "rows.json", "--interfaces", "c", "--parts", WITHOUT_MAVEN)
    assert done.returncode == 0, done.stderr
    return output


@pytest.mark.slow
def test_one_run_writes_page_plot_and_readme(written):
    rows = read_rows(written / "rows.json")
    page = (written / "doc/operations/performance.md").read_text(encoding="utf-8")
    plotted = [element.text for element in xml.etree.ElementTree.parse(written / "doc/images/benchmarks.svg").iter()]
    for name in ("plain", "enlisted", "enlisted/3", "transfers/threads", "transfers/oneshot", "transfers/oneshot/3",
                 "transfers/batch"):
        for clients in (1, 2):
            rate = f"{rows[name, clients]['ours']:,.0f}"
            assert f"| {rate} (" in page
    ratio = rows["orders/crossing", 2]["ratios"]["plain"][0]
    assert f"| {100 * ratio:.0f} % (" in page and f"{100 * ratio:.0f} %" in plotted
    in_go = rows["orders/crossing_go", 2]["ratios"]["plain_go"][0]
    assert f"in Go) | {100 * in_go:.0f} % (" in (written / "README.md").read_text(encoding="utf-8")
    for key in ("served/4", 2), ("databases/4", 2), ("clients/batch", 3):
        assert f"| {rows[key]['ours']:,.0f} |" in page
    small, large = (100 * rows[f"interfaces/c/transfer/{size}", 1]["ratio"][0] for size in ("small", "large"))
    assert f"| C, own connections | {small:.0f} / {large:.0f} |" in page
    assert f"{100 * ratio:.0f}" in figures_of_readme(written)
    assert_readme_agrees_with_page(written)


@pytest.mark.slow
def test_a_ratio_is_against_the_faster_mode_of_the_baseline(written):
    rows = read_rows(written / "rows.json")
    for name, baselines in (("transfers/oneshot", ("naive/seq", "naive/par")),
                            ("transfers/hot", ("hot/naive/seq", "hot/naive/par"))):
        assert rows[name,
                    2]["ratio"] == round(rows[name, 2]["ours"] / max(rows[other, 2]["ours"] for other in baselines), 3)


@pytest.mark.slow
def test_the_delay_between_hosts_reaches_both_programs(written):
    """A slow machine only adds to these times.  naive_2pc needs 14 message delays, and a one-shot transfer 4."""
    rows = read_rows(written / "rows.json")
    delay = rows["distance/1/link", None]["setting_ms"]
    assert rows["distance/1/naive/par", 1]["p50_ms"] >= 14 * delay and rows["distance/1/oneshot",
                                                                            1]["p50_ms"] >= 4 * delay


@pytest.mark.slow
def test_commits_do_not_pause_without_readers(written):
    rows = read_rows(written / "rows.json")
    page = (written / "doc/operations/performance.md").read_text(encoding="utf-8")
    assert f"| none | 0.0 |  | 0.0 % |  |  | {rows['snapshots/0', 2]['ours']:,.0f} (" in page
    assert f"| {rows['snapshots/hostile', 2]['ours']:,.0f} (" in page


@pytest.mark.slow
def test_the_pages_can_be_written_from_the_json_alone(written, tmp_path):
    assert report(tmp_path, written / "rows.json", "--parts", "none").returncode == 0
    for name in ("README.md", "doc/operations/performance.md", "doc/images/benchmarks.svg"):
        assert (tmp_path / name).read_bytes() == (written / name).read_bytes()


@pytest.mark.slow
def test_one_part_can_be_measured_again(written, tmp_path):
    shutil.copy(written / "rows.json", tmp_path)
    assert report(tmp_path, tmp_path / "rows.json", "--parts", "leader", "--rounds", "2").returncode == 0
    before, after = read_rows(written / "rows.json"), read_rows(tmp_path / "rows.json")
    assert before.keys() == after.keys()
    assert {row["part"] for key, row in after.items() if row != before[key]} == {"leader"}
    assert renewed_blocks(tmp_path) == {"leader"}


@pytest.mark.environment("ecosystem")
def test_the_comparison_with_other_managers_is_written(tmp_path):
    done = report(tmp_path, tmp_path / "rows.json", "--parts", "peers,local_peers")
    assert done.returncode == 0, done.stderr
    assert renewed_blocks(tmp_path) == {"peers", "local_peers", "some_global", "killed_jvms"}
    orders = read_rows(tmp_path / "rows.json")["jta/Narayana", 2]["tps"]
    assert f"| Narayana | 2 | {orders:,.0f} |" in pieces_of_page(tmp_path)["peers"]


@pytest.mark.slow
def test_the_load_of_decisions_follows_a_new_leader():
    """A busy machine can cause an election in the middle of a round."""
    with Cluster(agents=(), replicas=3) as cluster:
        # Each decision has two such messages, so the first leader dies, and the second one does not.
        for number in cluster.group.members:
            cluster.group.start(number, "--crash-at", "send.before.PHASE2_COMMIT:1500")
        done = subprocess.run([cluster.program("tests/bench/decisions"), cluster.endpoint, "16", "10", "1000"],
                              capture_output=True, text=True, env=cluster.environment(), check=False)
        assert done.returncode == 0, done.stderr
        assert len(cluster.group.running()) == 2


def test_an_idle_agent_asks_little_and_writes_nothing():
    """The limit allows for one more scan at the edge of the period.  A slow machine only lowers the rates."""
    with Cluster(agents=("both",), settings=dict(idle.DEFAULT_TIMES)) as cluster:
        cluster.start_databases(rows=1)
        cluster.start_daemons()
        rates = idle.requests(cluster, 2)
    assert 0 < rates["PostgreSQL"] <= 11 and 0 < rates["MariaDB"] <= 16, rates
    assert rates["writes of PostgreSQL"] == rates["writes of MariaDB"] == 0, rates


@pytest.mark.slow
def test_a_cost_over_its_budget_is_found(monkeypatch):
    monkeypatch.syspath_prepend(f"{TOP}/tests/bench")
    stored = [{"name": "a", "instructions": 1_000_000, "system_calls": 10}]
    excesses = importlib.import_module("budgets").excesses
    assert excesses([stored[0] | {"instructions": 1_070_000}], stored) == ["instructions of a"]


@pytest.mark.slow
def test_no_page_is_written_without_figures(tmp_path):
    done = report(tmp_path, tmp_path / "rows.json", "--parts", "none")
    assert done.returncode == 1 and "has no figures" in done.stderr
    assert not list(tmp_path.iterdir())


@pytest.mark.slow
@pytest.mark.parametrize("command", [
    [RUN, "transfers", "--kinds", "threads,typo"],
    [RUN, "kv", "--kinds", "typo"],
    [RUN, "interfaces", "--interfaces", "c,typo"],
    [RUN, "report", "--kinds", "typo"],
    [RUN, "report", "--parts", "hot,typo"],
    ["tests/bench/naive_2pc", "1", "1", "host=/nowhere", "/nowhere", "1", "par", "ipc:///nowhere", "typo"],
    ["tests/bench/transfers", "1", "1", "ipc:///nowhere", "typo"],
    ["tests/bench/naive_2pc", "1", "1", "host=/nowhere", "/nowhere", "1", "typo"]],
                         ids=lambda command: f"{Path(command[0]).name} {command[1]}")
def test_an_unknown_kind_of_load_is_refused(command):
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 2 and "'typo'" in done.stderr, done


@pytest.mark.slow
def test_each_feature_is_measured_through_each_interface(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(f"{TOP}/tests/bench")
    table = importlib.import_module("interfaces")
    done = subprocess.run([RUN, "interfaces", "--seconds", "0", "--rounds", "1", "--json", tmp_path / "rows.json"],
                          stdout=subprocess.PIPE, text=True, check=True)

    assert set(read_rows(tmp_path / "rows.json")) == {
        (f"interfaces/{name}/{feature}/{size}", 1) for name, interface in table.INTERFACES.items()
        for feature in table.FEATURES if feature not in interface.lacks for size in table.SIZES}
    ratios = [float(ratio) for ratio in re.findall(r"(\S+) \(\d", done.stdout.partition("worst ratio first")[2])]
    assert ratios and ratios == sorted(ratios)


@pytest.mark.slow
@pytest.mark.parametrize("command", [["interfaces", "--interfaces", "c", "--kinds", "copy", "--sizes", "small"],
                                     ["enlisted"]], ids=lambda command: command[0])
def test_another_build_runs_in_the_same_rounds(tmp_path, command):
    subprocess.run([RUN, *command, "--before", ".", "--clients", "2", "--seconds", "0.1", "--rounds", "1", "--json",
                    tmp_path / "rows.json"], check=True)
    (row,) = read_rows(tmp_path / "rows.json").values()
    assert row["ratio"][0] > 0 and row["ratio_before"][0] > 0


@pytest.mark.slow
def test_a_load_that_reports_other_work_than_it_has_done_is_found(monkeypatch):
    monkeypatch.syspath_prepend(f"{TOP}/tests/bench")
    table, stage = importlib.import_module("interfaces"), importlib.import_module("stage")
    with stage.open_stage(".", ".", argparse.Namespace(binlog=False, replicas=1, agents="one")) as opened:
        with contextlib.closing(table.Side(opened, table.INTERFACES["c"], True, 1)) as side:
            side.rate(0, "default", table.transfers(1))
            opened.check_books()

            opened.expect(table.effect(table.transfers(1)), 1)
            with pytest.raises(Failure, match="the loads have reported"):
                opened.check_books()

            opened.postgres("DELETE FROM item")
            with pytest.raises(Failure, match="wrong rows"):
                side.rate(0, "default", table.queries(3))
