# SPDX-License-Identifier: Apache-2.0
"""txsql and txctl against a coordinator and in-memory resource managers: results, exit statuses, what operators see."""
import json
import re
import subprocess

import pexpect
import pytest

from cluster import Cluster, Process, await_nothing_in_doubt, mem_value, poll

pytestmark = pytest.mark.asan


@pytest.fixture(scope="module")
def cluster():
    with Cluster(agents=("mem",), settings={"lease": "60s"}) as cluster:
        cluster.variables["TXCOORD"] = cluster.endpoint
        cluster.start_daemons()
        yield cluster


def arguments_of(*words):
    """Puts -c before each word that is no option."""
    return [part for word in words for part in ([word] if word.startswith("-") else ["-c", word])]


def txsql(cluster, *words, status=0):
    code, out, errors = cluster.tool("txsql", *arguments_of(*words))
    assert code == status, out + errors
    return out + errors


@pytest.fixture
def gtrid(cluster):
    """A committed transaction, which has set k to 5 in both resource managers."""
    return re.search(r"(\S+) committed", txsql(cluster, r"\begin", "@mem_a set k 5; @mem_b set k 5", r"\commit"))[1]


# --- txsql


@pytest.mark.parametrize("status, words", [
    (1, ["-Cipc:///nowhere/at/all", r"\status"]), (1, ["--nonsense"]), (1, ["-f/nowhere/at/all"]),
    (2, ["@nobody get k"]), (2, ["get k"]), (2, [r"\nonsense"]), (2, [r"\commit"]), (2, [r"\outcome nonsense"]),
    (3, ["-k", r"\begin", "@mem_a fail", r"\commit"]), (3, [r"\begin", "@mem_a set k 7"])])
def test_the_exit_status_of_txsql(cluster, status, words):
    txsql(cluster, *words, status=status)


def test_commit_and_rollback(cluster, gtrid):
    txsql(cluster, r"\begin", "@mem_a add k -5; @mem_b add k 5", r"\commit")
    txsql(cluster, r"\begin", "@mem_a set k 99", r"\rollback")
    assert (mem_value(cluster, "mem_a"), mem_value(cluster, "mem_b")) == (0, 10)
    assert txsql(cluster, rf"\outcome {gtrid}") == f"{gtrid} committed\n"


def test_the_forms_of_input_and_output(cluster, gtrid):
    assert txsql(cluster, "--csv", "@mem_a get k") == "key,value\nk,5\n"
    assert txsql(cluster, "@mem_a get k").rstrip("\n") == " key | value\n-----+-------\n k   |     5\n(1 row)"
    assert cluster.tool("txsql", "-q", "-t", text="\\begin\n@mem_a\n  get k\n;\n\\commit\n")[1] == "k\t5\n"
    assert txsql(cluster, "-t", "-f" + cluster.write("script", "@mem_b get k\n")) == "k\t5\n"
    assert txsql(cluster, "-t", r"\rms").count("up\n") == 2


def test_a_value_of_a_megabyte(cluster):
    txsql(cluster, "-f" + cluster.write("script", f"@mem_a set big {'x' * 900000};\n"))
    assert txsql(cluster, "@mem_a get big").count("x") == 900000


def test_a_failure_ends_the_script_unless_it_keeps_going(cluster, gtrid):
    assert "SQLSTATE 23505" in txsql(cluster, "@mem_a fail 23505", "@mem_a set k 1", status=2)
    assert mem_value(cluster, "mem_a") == 5
    txsql(cluster, "-k", "@mem_a fail", "@mem_a set k 1", status=2)
    assert mem_value(cluster, "mem_a") == 1


@pytest.mark.parametrize("statements", [["@nobody get k"], ["@mem_a fail", "@UPPER get k"]])
def test_a_failure_dooms_the_transaction(cluster, statements):
    assert txsql(cluster, "-k", r"\begin", *statements, r"\status", status=3).count("can only be rolled back") == 1


@pytest.mark.parametrize("status, name, arguments", [(2, "txsql", ["-c", "@mem_a get k"]), (1, "txctl", ["status"])])
def test_output_to_a_full_disk_is_a_failure(cluster, status, name, arguments):
    with open("/dev/full", "wb") as full:
        assert subprocess.call([cluster.program(name), *arguments], stdout=full, env=cluster.environment()) == status


def test_the_prompt_and_interrupts_at_a_terminal(cluster):
    def enter(keys, *answers):
        shell.send(keys)
        for answer in answers:
            shell.expect_exact(answer)

    def interrupt(prompt):
        """The line editor misses an interrupt that comes before it reads."""
        poll(lambda: shell.send("\x03") and shell.expect_exact([pexpect.TIMEOUT, prompt], timeout=1), 30, "the prompt")

    # libedit leaks the name and the help of a function that is added to it.
    variables = {"TERM": "dumb", "HOME": "/nonexistent", "ASAN_OPTIONS": "detect_leaks=0"}
    with pexpect.spawn(cluster.program("txsql"), env=cluster.environment() | variables, encoding="utf-8") as shell:
        enter("", "txsql> ")
        enter("\\begin\n", "txsql*> ")
        enter("@mem_a add k\n", "...> ")
        enter("and something", "something")
        interrupt("txsql*> ")
        enter("\\status\n", "transaction ", ", open", "txsql*> ")
        enter("@mem_a fail;\n", "error: ", "txsql!> ")
        enter("@UPPER get k;\n", "error: ", "txsql!> ")
        interrupt("txsql!> ")
        enter("\\rollback\n", "rolled back", "txsql> ")
        enter("\\quit\n", pexpect.EOF)
        assert shell.wait() == 0


# --- txctl


@pytest.mark.parametrize("status, command", [
    (0, "in-doubt"), (0, "branches --agent {agent}"),
    (4, "-C ipc:///nowhere --timeout 100ms status"), (1, "nonsense"), (1, "log dump /nowhere"),
    (1, "resolve {gtrid} commit"), (1, "--agent ipc:///nowhere --yes accept-log"),
    (2, "show nonsense"), (2, "--yes resolve {gtrid} rollback"), (2, "--yes accept-log")])
def test_the_exit_status_of_txctl(cluster, gtrid, status, command):
    words = command.format(gtrid=gtrid, agent=cluster.agent_endpoint("mem")).split()
    assert cluster.tool("txctl", *words)[0] == status


def test_what_txctl_shows(cluster, gtrid):
    assert json.loads(cluster.txctl("--json", "status")[1])["role"] == "txcoord"
    assert cluster.ask_agent("mem", "status")["role"] == "txagent"
    poll(lambda: gtrid not in cluster.group.ask("list"), 60, "the list has only running transactions")
    assert len(re.findall("^ mem_[ab] ", cluster.txctl("show", gtrid)[1], re.MULTILINE)) == 2
    assert len(re.findall(f" COMMIT .*{gtrid}", cluster.txctl("log", "dump", cluster.group.log(1))[1])) == 1
    assert len(re.findall(f'"COMMIT".*{gtrid}', cluster.txctl("--json", "log", "dump", cluster.group.log(1))[1])) == 1


def test_a_branch_whose_commit_keeps_failing_is_shown_in_doubt(cluster):
    txsql(cluster, r"\begin", "@mem_b fault commit retry 0", r"\rollback")
    transfer = arguments_of(r"\begin 60s", "@mem_a add k 1", "@mem_b add k 1", r"\commit")
    waiting = Process([cluster.program("txsql"), *transfer], cluster.path("txsql.log"), env=cluster.environment())
    cluster.others.append(waiting)
    poll(lambda: cluster.txctl("in-doubt")[0] == 3, 60, "the branch is in doubt")
    assert cluster.txctl("in-doubt", "--older", "1h")[0] == 0
    status, out, _ = cluster.txctl("in-doubt", "--older", "0")
    assert status == 3 and out.count("mem_b: ") == 1
    txsql(cluster, r"\begin", "@mem_b fault commit none", r"\rollback")
    assert waiting.child.wait() == 0
    await_nothing_in_doubt(cluster)
