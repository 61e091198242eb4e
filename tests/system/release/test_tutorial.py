"""The commands of doc/tutorial.md and the example of README.md, as they are printed, in an unpacked release."""
import json
import re
import shlex
import subprocess
import urllib.request
from pathlib import Path

import pytest

from dev import Dev, two_servers
from paths import TOP
from processes import poll

README = Path(TOP, "README.md").read_text()
DEBIAN = Path("/usr/lib/python3/dist-packages")
MODELS = """
from sqlalchemy import Column, Integer, Text
from sqlalchemy.orm import declarative_base

class Order(declarative_base()):
    __tablename__ = "orders"
    id, item = Column(Integer, primary_key=True), Column(Text)

class Invoice(declarative_base()):
    __tablename__ = "invoices"
    order_id, cents = Column(Integer, primary_key=True), Column(Integer)
"""


def blocks(heading, language):
    """Returns the texts of the code blocks in one section."""
    section = Path(TOP, "doc/tutorial.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(rf"^```{language}\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)


def without_ids(text):
    return re.sub(r"txc-\S+", "ID", text)


class Reader:
    """Types the tutorial's commands with the URLs of the test's own databases."""

    def __init__(self, directory, environment, servers):
        self.directory, self.environment, self.servers = directory, environment, servers
        self.dev = self.first_output = None

    def command(self, text):
        text = text.replace("postgresql://postgres:secret@127.0.0.1/shop", shlex.quote(self.servers.pg_url))
        return text.replace("mysql://root:secret@127.0.0.1/billing", shlex.quote(self.servers.my_url))

    def run(self, text):
        return subprocess.run(["sh", "-c", self.command(text)], cwd=self.directory, env=self.environment, text=True, timeout=300,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)

    def start(self, text):
        """Runs a command in another terminal."""
        return subprocess.Popen(["sh", "-c", self.command(text)], cwd=self.directory, env=self.environment, text=True,
                                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def python(self, program):
        """Runs a program that imports the models of the README's example, with SQLAlchemy's form of the URLs."""
        for driver, url in (("postgresql+psycopg2", self.servers.pg_url), ("mysql+pymysql", self.servers.my_url)):
            program = re.sub(re.escape(driver) + r'://[^"]*', f"{driver}://{url.partition('://')[2]}", program)
        (self.directory / "models.py").write_text(MODELS)
        (self.directory / "program.py").write_text(program)
        done = self.run("venv/bin/python program.py")
        assert done.returncode == 0, done.stdout
        return done.stdout


@pytest.fixture(scope="module")
def offline_pip(tmp_path_factory):
    """Variables with which pip needs no network, because Debian's packages already satisfy the tutorial's requirements."""
    packages = tmp_path_factory.mktemp("packages")
    for path in DEBIAN.iterdir():
        if path.name.lower().startswith(("sqlalchemy", "greenlet", "psycopg2", "pymysql")):
            (packages / path.name).symlink_to(path)
    for name in "psycopg2_binary", "cryptography":  # Debian calls the first psycopg2, and only MySQL needs the second
        (packages / f"{name}-3.dist-info").mkdir()
        (packages / f"{name}-3.dist-info/METADATA").write_text(f"Metadata-Version: 2.1\nName: {name}\nVersion: 3\n")
    return {"PYTHONPATH": str(packages), "PIP_NO_INDEX": "1", "PIP_DISABLE_PIP_VERSION_CHECK": "1", "PYTHONDONTWRITEBYTECODE": "1"}


@pytest.fixture(scope="module")
def reader(release, clean_environment, offline_pip):
    """A reader who has run the commands of the first section.  txcoord dev still runs."""
    with two_servers() as servers:
        reader = Reader(release, clean_environment | offline_pip, servers)
        first, *others = blocks("Commit in both databases", "sh")
        with Dev(["sh", "-c", f"exec {reader.command(first)}"], release, env=clean_environment, typed="y\n") as reader.dev:
            reader.dev.ready()
            for command in others:
                done = reader.run(command)
                assert done.returncode == 0, f"{command}{done.stdout}"
            reader.first_output = done.stdout
            yield reader


def test_at_most_four_commands_lead_to_a_commit(reader):
    commands = "".join(blocks("Commit in both databases", "sh")).replace("\\\n", "").splitlines()
    assert len(commands) <= 4
    assert not any(re.search(r"[;&|<>`]|\$\(", command) for command in commands), "no line has two commands, or writes a file"
    assert without_ids(reader.first_output) == without_ids(blocks("Commit in both databases", "text")[0])
    balance = "SELECT balance FROM tutorial_account"
    assert (reader.servers.pg(balance), reader.servers.my(balance)) == ("900", "1100")
    assert reader.servers.prepared() == (0, 0)


def test_txcoord_dev_runs_only_programs_of_the_release(reader, release):
    assert set(reader.dev.daemons) == {"txcoord", "txagent", "txgate"}
    for pid in reader.dev.daemons.values():
        assert Path(f"/proc/{pid}/exe").resolve().parent == release / "bin"
    assert "plugins" not in (release / ".txcoord/txagent.cfg").read_text()
    assert f"{release}/python/txcoord-" in reader.dev.said()


def test_postgresql_accepts_the_one_setting(reader):
    reader.servers.pg(re.search(r"^```sql\n(.*?)^```$", Path(TOP, "doc/tutorial.md").read_text(), re.MULTILINE | re.DOTALL)[1])


def test_the_tutorial_quotes_what_txcoord_dev_prints(reader):
    for quoted in ("Set these databases up? [y/N]", "txcoord is ready."):
        assert quoted in reader.dev.said() and f"`{quoted}`" in Path(TOP, "doc/tutorial.md").read_text()


def test_the_tutorial_shows_the_code_of_the_example():
    assert blocks("Commit in both databases", "python")[0] in Path(TOP, "doc/examples/tutorial.py").read_text()


def test_the_readme_starts_txcoord_dev_as_the_tutorial_does():
    assert f"\n    {blocks('Commit in both databases', 'sh')[0]}" in README


def watch_a_lock_wait(reader, function):
    section = "Watch a lock wait in the console"
    (shell, transfer), (lock, unlock) = blocks(section, "sh"), blocks(section, "txsql")
    console = reader.dev.field(r"^  Console +(\S+)")

    def shown(key):
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"{console}api/cluster", timeout=120) as answer:
            return json.load(answer)[key]

    def waits():
        return [wait for wait in shown("waits") if wait["rm"] == "shop" and wait["waiter"] and wait["blocker"]]

    with reader.start(shell) as txsql:
        txsql.stdin.write(lock)
        txsql.stdin.flush()
        free_rows = "SELECT count(*) FROM (SELECT FROM tutorial_account FOR UPDATE SKIP LOCKED) AS free"
        poll(lambda: reader.servers.pg(free_rows) == "0", 120, "txsql has locked the account")
        with reader.start(function + transfer) as waiting:
            try:
                poll(waits, 120, "the console shows the wait")
                assert waiting.poll() is None
            finally:
                said = txsql.communicate(unlock, timeout=120)[0]
            assert txsql.returncode == 0, said
            assert without_ids(waiting.communicate(timeout=300)[0]) == without_ids(blocks(section, "text")[0])
    poll(lambda: any(one["gtrid"] in said for one in shown("rollbacks")), 120, "the console shows the rollback of txsql")


def test_the_other_sections_print_what_the_tutorial_shows(reader):
    """This is one test, because each section begins with the balances of the one before it."""
    function, rollback = blocks("Roll back", "sh")
    crash, show = blocks("Crash in the middle of a commit", "sh")
    crashed, shown = blocks("Crash in the middle of a commit", "text")
    assert reader.run(function + rollback).stdout == blocks("Roll back", "text")[0]
    assert reader.run(function + crash).stdout.removesuffix("Killed\n") == crashed
    assert reader.run(function + show).stdout == shown
    watch_a_lock_wait(reader, function)
    assert reader.run(*blocks("Ask whether all is well", "sh")).stdout.startswith("healthy\n")
    assert reader.servers.prepared() == (0, 0)


def test_the_program_reports_a_refused_login_in_one_line(reader):
    done = reader.run(blocks("Commit in both databases", "sh")[-1].replace("/billing", "/billing_misspelt"))
    assert done.returncode == 1 and len(done.stdout.splitlines()) == 1 and "billing_misspelt" in done.stdout


@pytest.fixture
def example(reader):
    """The README's example, and empty tables for it."""
    reader.servers.pg("DROP TABLE IF EXISTS orders; CREATE TABLE orders (id int PRIMARY KEY, item text)")
    reader.servers.my("DROP TABLE IF EXISTS invoices; CREATE TABLE invoices (order_id int PRIMARY KEY, cents int)")
    return re.search(r"^```python\n(.*?)^```$", README, re.MULTILINE | re.DOTALL)[1]


def test_the_example_of_the_readme_commits(reader, example):
    reader.python(example)
    assert (reader.servers.pg("SELECT * FROM orders"), reader.servers.my("SELECT * FROM invoices")) == ("17|book", "17\t1290")


def test_names_in_place_of_engines_are_explained(reader, example):
    with pytest.raises(AssertionError, match="TypeError: .*each engine"):
        reader.python(example.replace('{shop: "shop", billing: "billing"}', '{"shop": shop, "billing": billing}'))


def test_the_example_of_the_readme_tries_again_with_another_gtrid(reader, example):
    reader.servers.pg("""CREATE SEQUENCE tries;
        CREATE FUNCTION fail_once () RETURNS trigger LANGUAGE plpgsql AS
            $$ BEGIN IF nextval ('tries') = 1 THEN RAISE deadlock_detected; END IF; RETURN NEW; END $$;
        CREATE TRIGGER fail_once BEFORE INSERT ON orders FOR EACH ROW EXECUTE FUNCTION fail_once ()""")
    head = "def place_order(session):\n"
    first, second, afterwards = reader.python(example.replace(head, f"{head}    print(txcoord.sqlalchemy.gtrid(session))\n") + """
try:
    txcoord.sqlalchemy.gtrid(session)
except Exception as error:
    print(error)
""").splitlines()
    assert first != second and first.startswith("txc-") and "is in no global transaction" in afterwards
    assert "committed" in reader.run(f'TXCOORD=$(cat .txcoord/endpoint) bin/txctl show {second}').stdout
    assert (reader.servers.pg("SELECT * FROM orders"), reader.servers.my("SELECT * FROM invoices")) == ("17|book", "17\t1290")
