# SPDX-License-Identifier: Apache-2.0
"""Programs of the X/Open TX interface on connections that the library gives them, on real databases.

In each cell a load of such programs (bank_tx) is killed (SIGKILL) or stopped (SIGSTOP) before, while or after a
statement of tx_commit or tx_rollback, or a server is killed while it goes on; then everything must be clean without an
operator: nothing prepared, both ledgers equal, all that was told true.  Behind that: what programs do right and wrong,
an XA switch, examples.
"""
import os
import subprocess

import pytest

import matrix
from bank import ACCOUNTS, BALANCE
from cluster import Cluster, balances, poll
from enlisted import SERVER_KILLS, EnlistBank, accounts, configuration, play

pytestmark = [pytest.mark.asan, pytest.mark.damages]

VERBS = ("BEGIN", "PREPARE TRANSACTION", "COMMIT PREPARED", "ROLLBACK PREPARED", "ROLLBACK",
         "SELECT txcoord.mark_enlisted", "XA START", "XA END", "XA PREPARE", "XA COMMIT", "XA ROLLBACK")
THREADS = 6
CASES = 17  # of tx_connection_calls


def program(cluster, name, *arguments, **environment):
    """Runs a program of the build tree; its exit status and what it said."""
    path = os.path.join(cluster.build, name)
    real = os.path.join(os.path.dirname(path), ".libs", os.path.basename(path))
    done = subprocess.run([real if os.path.exists(real) else path, *arguments], text=True, capture_output=True,
                          timeout=120, env=cluster.environment() | environment, check=False)
    return done.returncode, done.stdout + done.stderr


class Purse:
    """A resource manager with an XA switch, in a folder."""

    def __init__(self, cluster):
        self.folder = cluster.path("purse")
        self.switch = os.path.join(cluster.build, "tests/lib/.libs/txc_file_xa.so")
        os.mkdir(self.folder)

    def sections(self, kind):
        """Of the agent's configuration, and of the program's."""
        return f"""    purse
        {kind} = xa
        switch = "{self.switch}"
        symbol = file_xa
        open_info = "{self.folder}"
"""

    def sum(self):
        path = os.path.join(self.folder, "committed")
        if not os.path.exists(path):
            return 0
        with open(path, encoding="ascii") as file:
            return sum(int(line.split()[1]) for line in file)

    def prepared(self):
        return len([name for name in os.listdir(self.folder) if name.startswith("prepared.")])


def calls(cluster, purse, *arguments, **environment):
    """tx_connection_calls, with all three resource managers, and two that nobody serves."""
    more = "isolation = repeatable_read\nconnect_timeout = 2s"
    rms = f"""{purse.sections("kind")}    away_pg
        kind = pgsql
        conninfo = "host={cluster.folder}/nowhere"
    away_my
        kind = mysql
        socket = "{cluster.folder}/nowhere"
"""
    told = configuration(cluster, more, rms, "calls.cfg")
    return program(cluster, "tests/system/clients/xopen/tx_connection_calls", purse.folder, purse.switch, *arguments,
                   ADMIN_CONNINFO=cluster.postgres.conninfo(), ADMIN_SOCKET=cluster.mariadb.socket, **told,
                   **environment)


def clean(cluster, purse):
    poll(lambda: cluster.postgres.prepared() + cluster.mariadb.prepared() + purse.prepared() == 0, 60,
         "nothing is prepared")


@pytest.fixture(scope="module")
def cluster(pytestconfig):
    with Cluster(agents=("pg", "my", "xa"), settings={"lease": "3s"}, keep=pytestconfig.getoption("keep")) as cluster:
        cluster.purse = Purse(cluster)
        cluster.sections["xa"] = cluster.purse.sections("plugin")
        cluster.start_databases(rows=ACCOUNTS, balance=BALANCE)
        accounts(cluster)
        cluster.start_daemons()
        yield cluster


@pytest.fixture
def purse(cluster):
    return cluster.purse


def pytest_generate_tests(metafunc):
    if "cell" not in metafunc.fixturenames:
        return

    def case(fault, cell):
        return fault, pytest.param(cell, id=cell.replace(" ", "_"),
                                   marks=[] if fault == "before XA COMMIT" else pytest.mark.slow)

    cells = [case(f"{where} {verb}", f"{how} {where} {verb}")
             for verb in VERBS for where in ("before", "sent", "after") for how in ("kill", "stop")]
    matrix.each_fault_once(metafunc, "cell", cells + [case(cell, cell) for cell in (*SERVER_KILLS, "asleep")])


class TestUnderLoad:
    @pytest.fixture(scope="class")
    def bank(self, cluster):
        yield EnlistBank(cluster, THREADS, "bank_tx")
        # The other tests keep no ledgers, and start from equal balances.
        cluster.postgres.psql("-c", "UPDATE acct SET bal = 1000")
        cluster.mariadb.sql("UPDATE acct SET bal = 1000")

    @pytest.mark.slow
    def test_without_a_fault(self, bank):
        bank.start_load()
        bank.await_progress(100)
        bank.stop_load()
        bank.check()

    @pytest.mark.hunt(minutes=2)
    def test_all_is_clean_after(self, bank, cell, rng, rounds):
        for _ in range(rounds or 1):
            play(bank, cell, rng)


def test_every_call_does_what_it_says(cluster, purse):
    code, said = calls(cluster, purse)
    assert code == 0, f"status: {said}"
    assert said.count(" ok\n") == CASES, f"all of them: {said}"
    clean(cluster, purse)


def test_a_thread_whose_session_was_lost_goes_on(cluster):
    code, said = program(cluster, "tests/system/clients/xopen/tx_lost", ADMIN_CONNINFO=cluster.postgres.conninfo(),
                         ADMIN_SOCKET=cluster.mariadb.socket, **configuration(cluster))
    assert code == 0, f"status: {said}"
    print(said.strip())


def test_a_switch_and_connections_end_alike(cluster, purse):
    """The program is killed around calls of the switch's."""
    for where, committed in (("after.prepare", None), ("before.commit", True)):
        before = (*balances(cluster, 18), purse.sum())
        code, said = calls(cluster, purse, "transfer", FILE_XA_DIE=where)
        assert code == -9, f"it was killed {where}: {said}"
        clean(cluster, purse)
        moved = (before[0] - 5, before[1] + 5, before[2] + 5)

        def is_ended(before=before, moved=moved, committed=committed):
            after = (*balances(cluster, 18), purse.sum())
            return after == moved if committed else after == before if committed is False else after in (before, moved)

        poll(is_ended, 30, f"all three alike, killed {where}: {before}")
    code, said = calls(cluster, purse, "transfer")
    assert code == 0, f"and another one commits: {said}"


def test_an_agent_that_is_away_is_waited_for_until_the_time_out(cluster, purse):
    cluster.processes["agent_my"].stop()
    code, said = calls(cluster, purse, "begin")
    assert code == 0 and "tx_begin: -6: bank_my: " in said, f"tx_begin fails: {said}"
    cluster.restart("agent_my")
    cluster.wait_ready()
    code, said = calls(cluster, purse, "begin")
    assert code == 0 and "tx_begin: 0" in said, f"tx_begin succeeds: {said}"


def test_a_switch_that_is_not_there_is_told(cluster, purse):
    told = configuration(cluster, rms=purse.sections("kind").replace("txc_file_xa.so", "nowhere.so"), name="bad.cfg")
    code, said = program(cluster, "doc/examples/tx_connections", **told)
    assert code == 1 and "tx_open: -7: purse: " in said and "nowhere.so" in said, f"tx_open fails: {said}"


def test_the_example_runs(cluster):
    before = balances(cluster)
    code, said = program(cluster, "doc/examples/tx_connections", **configuration(cluster))
    assert code == 0, f"status: {said}"
    assert said.count("transfer: 0\n") == 3, f"three transfers: {said}"
    assert balances(cluster) == (before[0] - 15, before[1] + 15), "moved"
    print(said.strip())


def test_a_role_that_the_agent_could_not_finish_for_is_told(cluster):
    cluster.mariadb.sql("CREATE USER stranger@localhost; GRANT ALL ON bank.* TO stranger@localhost", database=None)
    code, said = program(cluster, "doc/examples/tx_connections", **configuration(cluster, user="stranger"))
    assert code == 1 and "tx_begin: -7: bank_pg: " in said and "may not enlist" in said, f"tx_begin fails: {said}"


def test_a_password_comes_from_a_file(cluster):
    cluster.mariadb.sql("CREATE USER secretive@localhost IDENTIFIED BY 'open sesame'; "
                        "GRANT ALL ON bank.* TO secretive@localhost", database=None)
    cluster.mariadb.install(app="secretive")
    file = cluster.write("password", "open sesame\n")
    told = configuration(cluster)
    with open(told["TXCOORD_TX_CONFIG"], encoding="utf-8") as config:
        text = config.read().replace("        user = app\n",
                                     f'        user = secretive\n        password_file = "{file}"\n')
    told = {"TXCOORD_TX_CONFIG": cluster.write("secret.cfg", text)}
    os.chmod(file, 0o644)
    code, said = program(cluster, "doc/examples/tx_connections", **told)
    assert code == 1 and "chmod o-rw" in said, f"one that others can read is refused: {said}"
    os.chmod(file, 0o600)
    code, said = program(cluster, "doc/examples/tx_connections", **told)
    assert code == 0, f"status: {said}"
