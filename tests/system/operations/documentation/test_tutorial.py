# SPDX-License-Identifier: Apache-2.0
"""The commands of doc/guide/tutorial.md and the examples of README.md, as they are printed, in a copy of the
checkout."""
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest

import examples
from dev import Dev, two_servers
from paths import TOP, copy_sources
from processes import poll

pytestmark = pytest.mark.slow

# The reader has the README's compiler and Python, but none of the tests' libraries.
PATH = f"{sys.base_prefix}/bin:{os.path.dirname(shutil.which('gcc'))}:/usr/bin:/bin"
ENVIRONMENT = {"PATH": PATH, "LANG": "C.UTF-8", "CFLAGS": "-O0"}
BALANCE = "SELECT bal FROM acct WHERE id = 1"


def blocks(heading, language):
    """Returns the texts of the code blocks in one section."""
    section = Path(TOP, "doc/guide/tutorial.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(rf"^```{language}\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)


def without_ids(text):
    return re.sub(r"txc-\S+", "ID", text)


class Reader:
    """Types the tutorial's commands with the URLs of the test's own databases."""

    def __init__(self, directory, environment, servers):
        self.directory, self.environment, self.servers = directory, environment, servers
        self.dev = self.first_output = None

    def command(self, text):
        text = text.replace("postgresql://dev:SECRET@127.0.0.1/bank", shlex.quote(self.servers.pg_url))
        return text.replace("mysql://dev:SECRET@127.0.0.1/bank", shlex.quote(self.servers.my_url))

    def run(self, text):
        return subprocess.run(["sh", "-c", self.command(text)], cwd=self.directory, env=self.environment, text=True,
                              timeout=300,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)

    def start(self, text):
        """Runs a command in another terminal."""
        return subprocess.Popen(["sh", "-c", self.command(text)], cwd=self.directory, env=self.environment, text=True,
                                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def python(self, program):
        (self.directory / "program.py").write_text(program)
        done = self.run('TXCOORD="$(cat .txcoord/endpoint)" ' + self.dev.field(r"^  Python +(.*?)$"))
        assert done.returncode == 0, done.stdout
        return done.stdout


@pytest.fixture(scope="module")
def reader(tmp_path_factory):
    """A reader who has started contrib/dev with two own databases, and has made the first commit."""
    checkout = tmp_path_factory.mktemp("tutorial") / "txcoord"
    copy_sources(checkout)
    with two_servers() as servers:
        reader = Reader(checkout, ENVIRONMENT, servers)
        first, (others,) = blocks("Use your own databases", "sh")[-1], blocks("Commit in both databases", "sh")
        with Dev(["sh", "-c", f"exec {reader.command(first)}"], checkout, env=ENVIRONMENT, typed="y\n") as reader.dev:
            reader.dev.await_text("building in")
            assert "sesame" not in Path(f"/proc/{reader.dev.child.pid}/cmdline").read_text(), "ps shows no password"
            reader.dev.await_text("Connecting to the databases", seconds=1500)
            reader.dev.ready()
            reader.first_output = reader.run(others).stdout
            yield reader


@pytest.mark.timeout(1800)  # The fixture builds txcoord.
def test_three_commands_in_the_checkout_lead_to_a_commit(reader):
    commands = "".join(blocks("Start txcoord", "sh") + blocks("Commit in both databases", "sh")).splitlines()
    assert len(commands) == 3
    assert not any(re.search(r"[;&|<>]", command) for command in commands), "no line has two commands, or writes a file"
    assert without_ids(reader.first_output) == without_ids(blocks("Commit in both databases", "text")[0])
    assert (reader.servers.pg(BALANCE), reader.servers.my(BALANCE)) == ("900", "1100")
    assert reader.servers.prepared() == (0, 0)


def test_it_prints_the_commands_of_the_tutorial(reader):
    for command in (blocks("Commit in both databases", "sh")[0] + blocks("The same in Python", "sh")[0]).splitlines():
        assert f"\n  {command}\n" in reader.dev.said()


def test_without_urls_it_brings_databases_and_deletes_them(reader, tmp_path):
    """The first python3 in PATH is useless, and an earlier run was killed."""
    (tmp_path / "python3").symlink_to("/bin/false")
    (tmp_path / ".txcoord").symlink_to("/nowhere/txc-dev.gone/state")
    command, environment = [reader.directory / "contrib/dev"], ENVIRONMENT | {"PATH": f"{tmp_path}:{PATH}"}
    with Dev(command, tmp_path, env=environment) as dev:
        private = (dev.ready().cwd / ".txcoord").resolve().parent
        printed = re.findall(r"^  (.*tutorial.*)", dev.field("Move 100(.*)"), re.MULTILINE)
        said = Reader(tmp_path, environment, reader.servers).run("\n".join(printed)).stdout
        assert said.count("committed") == 2 and said.endswith("bank_pg has 800, bank_my has 1200\n")
        with Dev(command, tmp_path, env=environment) as second:
            assert second.ended() == 1 and "another contrib/dev runs" in second.said()
        assert dev.stop() == 0 and dev.has_left_nothing()
    assert not private.exists() and not os.path.lexists(tmp_path / ".txcoord")


def test_private_databases_end_when_the_script_is_killed(reader, tmp_path):
    with Dev([reader.directory / "contrib/dev"], tmp_path, env=ENVIRONMENT) as dev:
        assert set(dev.ready().daemons) == {"txcoord-dev", "postgres", "mariadbd"}
        dev.kill()
    shutil.rmtree((tmp_path / ".txcoord").resolve().parent)


def test_postgresql_accepts_the_one_setting(reader):
    reader.servers.pg(re.search(r"^```sql\n(.*?)^```$", Path(TOP, "doc/guide/tutorial.md").read_text(),
                                re.MULTILINE | re.DOTALL)[1])


def test_the_tutorial_quotes_what_txcoord_dev_prints(reader):
    for quoted in ("Set these databases up? [y/N]", "txcoord is ready."):
        assert quoted in reader.dev.said() and f"`{quoted}`" in Path(TOP, "doc/guide/tutorial.md").read_text()


def test_the_tutorial_shows_the_code_of_the_example():
    assert blocks("The same in Python", "python")[0] in Path(TOP, "doc/examples/tutorial.py").read_text()


def watch_a_lock_wait(reader, function):
    section = "Watch a lock wait in the console"
    (shell, transfer), (lock, unlock) = blocks(section, "sh"), blocks(section, "txsql")
    console, token = reader.dev.field(r"^  Console +(\S+)").split("#token=")

    def shown(key):
        request = urllib.request.Request(f"{console}api/cluster", headers={"Authorization": f"Bearer {token}"})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=120) as answer:
            return json.load(answer)[key]

    def waits():
        return [wait for wait in shown("waits") if wait["rm"] == "bank_pg" and wait["waiter"] and wait["blocker"]]

    with reader.start(shell) as txsql:
        txsql.stdin.write(lock)
        txsql.stdin.flush()
        free_rows = "SELECT count(*) FROM (SELECT FROM acct WHERE id = 1 FOR UPDATE SKIP LOCKED) AS free"
        poll(lambda: reader.servers.pg(free_rows) == "0", 120, "txsql has locked the account")
        with reader.start(function + transfer) as waiting:
            try:
                poll(waits, 120, "the console shows the wait")
                assert waiting.poll() is None
            finally:
                said = txsql.communicate(unlock, timeout=120)[0]
            assert txsql.returncode == 0, said
            assert without_ids(waiting.communicate(timeout=300)[0]) == without_ids(blocks(section, "text")[0])
    poll(lambda: any(one["gtrid"] in said for one in shown("rollbacks")), 120,
         "the console shows the rollback of txsql")


def test_the_other_sections_print_what_the_tutorial_shows(reader):
    """This is one test, because each section begins with the balances of the one before it."""
    python = reader.run(*blocks("The same in Python", "sh")).stdout
    assert without_ids(python) == without_ids(*blocks("The same in Python", "text"))
    function, rollback = blocks("Roll back", "sh")
    crash, show = blocks("Crash in the middle of a commit", "sh")
    crashed, shown = blocks("Crash in the middle of a commit", "text")
    assert reader.run(function + rollback).stdout == blocks("Roll back", "text")[0]
    assert reader.run(function + crash).stdout.removesuffix("Killed\n") == crashed
    assert reader.run(function + show).stdout == shown
    watch_a_lock_wait(reader, function)
    assert reader.run(*blocks("Ask whether all is well", "sh")).stdout.startswith("healthy\n")
    assert reader.servers.prepared() == (0, 0)


def test_the_program_reports_a_wrong_name_in_one_line(reader):
    done = reader.run(blocks("The same in Python", "sh")[0].replace("bank_my", "bank_misspelt"))
    assert done.returncode == 1 and len(done.stdout.splitlines()) == 1 and "bank_misspelt" in done.stdout


def test_the_python_program_moves_nothing_without_the_payer(reader):
    before = reader.servers.my(BALANCE)
    reader.servers.pg("DELETE FROM acct WHERE id = 1")
    done = reader.run(*blocks("The same in Python", "sh"))
    assert (done.returncode, done.stdout) == (1, "no such account\n")
    assert reader.servers.my(BALANCE) == before


def balances(reader):
    return int(reader.servers.pg(BALANCE)), int(reader.servers.my(BALANCE))


@pytest.fixture
def example(reader):
    """The first example of python.md, and 1,000 in both of its accounts."""
    reset = "DELETE FROM acct WHERE id = 1; INSERT INTO acct VALUES (1, 1000)"
    reader.servers.pg(reset)
    reader.servers.my(reset)
    return examples.blocks("doc/guide/python.md", "python")[0]


def test_the_first_example_in_python_commits(reader, example):
    reader.python(example)
    assert balances(reader) == (995, 1005)


def test_the_example_of_the_readme_moves_only_money_that_is_there(reader, example):
    (reader.directory / "transfer.c").write_text(examples.blocks("README.md", "c")[0])
    commands = examples.blocks("README.md", "sh")[-1]
    assert reader.run(commands).stdout == "committed\n"
    assert balances(reader) == (900, 1100)

    reader.servers.pg("UPDATE acct SET bal = 99 WHERE id = 1")
    assert "not transferred: " in reader.run(commands).stdout
    assert balances(reader) == (99, 1100)


def test_the_quick_start_of_the_readme_is_that_of_the_tutorial():
    for language in "sh", "text":
        assert blocks("Commit in both databases", language)[0] in examples.blocks("README.md", language)


def test_names_in_place_of_engines_are_explained(reader, example):
    with pytest.raises(AssertionError, match="TypeError: .*each engine"):
        reader.python(example.replace('{pg: "bank_pg", my: "bank_my"}', '{"bank_pg": pg, "bank_my": my}'))


def test_the_first_example_in_python_tries_again_with_another_gtrid(reader, example):
    reader.servers.pg("""CREATE SEQUENCE tries;
        CREATE FUNCTION fail_once () RETURNS trigger LANGUAGE plpgsql AS
            $$ BEGIN IF nextval ('tries') = 1 THEN RAISE deadlock_detected; END IF; RETURN NEW; END $$;
        CREATE TRIGGER fail_once BEFORE UPDATE ON acct FOR EACH ROW EXECUTE FUNCTION fail_once ()""")
    head = "def transfer(session):\n"
    example = example.replace(head, f"{head}    print(session.gtrid())\n")
    first, second, afterwards = reader.python(example + """
try:
    session.gtrid()
except Exception as error:
    print(error)
""").splitlines()
    assert first != second and first.startswith("txc-") and "is in no global transaction" in afterwards
    assert "committed" in reader.run(f'TXCOORD=$(cat .txcoord/endpoint) build-dev/bin/txctl show {second}').stdout
    assert balances(reader) == (995, 1005)
