#!/usr/bin/env python3
"""Programs of the X/Open TX interface on connections that the library gives them, on real databases.

usage: tests/system/xopen/test_tx_connections.py [--build DIR] [--long] [--points PATTERN] [--threads N] [--keep]

In each cell a load of such programs (bank_tx) is killed (SIGKILL) or stopped (SIGSTOP) before, while or after a statement of
tx_commit or tx_rollback, or a server is killed while it goes on; then everything must be clean without an operator: nothing
prepared, both ledgers equal, all that was told true.  Behind that: what programs do right and wrong, an XA switch, examples.
"""
import argparse
import fnmatch
import os
import random
import subprocess
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from bank import ACCOUNTS, BALANCE  # noqa: E402
from cases import balances, check, run  # noqa: E402
from cluster import Cluster, Failure, poll  # noqa: E402
from enlisted import EnlistBank, VERBS, accounts, asleep, configuration, crash, kill  # noqa: E402

SHORT = ("kill after XA PREPARE", "kill before XA COMMIT", "postgres killed")
CASES = 17  # of tx_connection_calls


def program(cluster, name, *arguments, **environment):
    """Runs a program of the build tree; its exit status and what it said."""
    path = os.path.join(cluster.build, name)
    real = os.path.join(os.path.dirname(path), ".libs", os.path.basename(path))
    done = subprocess.run([real if os.path.exists(real) else path, *arguments], text=True, capture_output=True, timeout=120,
                          env=cluster.environment() | environment, check=False)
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
    return program(cluster, "tests/system/xopen/tx_connection_calls", purse.folder, purse.switch, *arguments,
                   ADMIN_CONNINFO=cluster.postgres.conninfo(), ADMIN_SOCKET=cluster.mariadb.socket, **told, **environment)


def clean(cluster, purse):
    poll(lambda: cluster.postgres.prepared() + cluster.mariadb.prepared() + purse.prepared() == 0, 60, "nothing is prepared")


def every_call_does_what_it_says(cluster, purse):
    code, said = calls(cluster, purse)
    check("status", code == 0, said)
    check("all of them", said.count(" ok\n") == CASES, said)
    clean(cluster, purse)


def a_thread_whose_session_was_lost_goes_on(cluster, _purse):
    code, said = program(cluster, "tests/system/xopen/tx_lost", ADMIN_CONNINFO=cluster.postgres.conninfo(),
                         ADMIN_SOCKET=cluster.mariadb.socket, **configuration(cluster))
    check("status", code == 0, said)
    print(said.strip())


def a_switch_and_connections_end_alike(cluster, purse):
    """The program is killed around calls of the switch's."""
    for where, committed in (("after.prepare", None), ("before.commit", True)):
        before = (*balances(cluster, 18), purse.sum())
        code, said = calls(cluster, purse, "transfer", FILE_XA_DIE=where)
        check(f"it was killed {where}", code == -9, said)
        clean(cluster, purse)
        moved = (before[0] - 5, before[1] + 5, before[2] + 5)

        def is_ended(before=before, moved=moved, committed=committed):
            after = (*balances(cluster, 18), purse.sum())
            return after == moved if committed else after == before if committed is False else after in (before, moved)

        poll(is_ended, 30, f"all three alike, killed {where}: {before}")
    code, said = calls(cluster, purse, "transfer")
    check("and another one commits", code == 0, said)


def an_agent_that_is_away_is_waited_for_until_the_time_out(cluster, purse):
    cluster.processes["agent_my"].stop()
    code, said = calls(cluster, purse, "begin")
    check("tx_begin fails", code == 0 and "tx_begin: -6: bank_my: " in said, said)
    cluster.restart("agent_my")
    cluster.wait_ready()
    code, said = calls(cluster, purse, "begin")
    check("tx_begin succeeds", code == 0 and "tx_begin: 0" in said, said)


def a_switch_that_is_not_there_is_told(cluster, purse):
    told = configuration(cluster, rms=purse.sections("kind").replace("txc_file_xa.so", "nowhere.so"), name="bad.cfg")
    code, said = program(cluster, "doc/examples/tx_connections", **told)
    check("tx_open fails", code == 1 and "tx_open: -7: purse: " in said and "nowhere.so" in said, said)


def the_example_runs(cluster, _purse):
    before = balances(cluster)
    code, said = program(cluster, "doc/examples/tx_connections", **configuration(cluster))
    check("status", code == 0, said)
    check("three transfers", said.count("transfer: 0\n") == 3, said)
    check("moved", balances(cluster) == (before[0] - 15, before[1] + 15), balances(cluster))
    print(said.strip())


def a_role_that_the_agent_could_not_finish_for_is_told(cluster, _purse):
    cluster.mariadb.sql("CREATE USER stranger@localhost; GRANT ALL ON bank.* TO stranger@localhost", database=None)
    code, said = program(cluster, "doc/examples/tx_connections", **configuration(cluster, user="stranger"))
    check("tx_begin fails", code == 1 and "tx_begin: -7: bank_pg: " in said and "--app stranger" in said, said)


def a_password_comes_from_a_file(cluster, _purse):
    cluster.mariadb.sql("CREATE USER secretive@localhost IDENTIFIED BY 'open sesame'; GRANT ALL ON bank.* TO secretive@localhost",
                        database=None)
    cluster.mariadb.install(app="secretive")
    file = cluster.write("password", "open sesame\n")
    told = configuration(cluster)
    with open(told["TXCOORD_TX_CONFIG"], encoding="utf-8") as config:
        text = config.read().replace("        user = app\n", f'        user = secretive\n        password_file = "{file}"\n')
    told = {"TXCOORD_TX_CONFIG": cluster.write("secret.cfg", text)}
    os.chmod(file, 0o644)
    code, said = program(cluster, "doc/examples/tx_connections", **told)
    check("one that others can read is refused", code == 1 and "chmod o-rw" in said, said)
    os.chmod(file, 0o600)
    code, said = program(cluster, "doc/examples/tx_connections", **told)
    check("status", code == 0, said)


CALLS = (every_call_does_what_it_says, a_thread_whose_session_was_lost_goes_on, a_switch_and_connections_end_alike,
         an_agent_that_is_away_is_waited_for_until_the_time_out, a_switch_that_is_not_there_is_told, the_example_runs,
         a_role_that_the_agent_could_not_finish_for_is_told, a_password_comes_from_a_file)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default=os.environ.get("TXC_BUILD", "."))
    parser.add_argument("--long", action="store_true", help="every statement, every place, both ways")
    parser.add_argument("--points", default="*", help="which cells; calls: none, only what is behind them")
    parser.add_argument("--threads", type=int, default=6)
    parser.add_argument("--seed", type=int, default=int(time.time()))
    parser.add_argument("--keep", action="store_true")
    options = parser.parse_args()
    rng = random.Random(options.seed)
    cells = list(SHORT)
    if options.long:
        cells = [f"{how} {where} {verb}" for verb in VERBS if verb != "COMMIT" for where in ("before", "sent", "after")
                 for how in ("kill", "stop")]
        cells += [f"{name} killed" for name in ("txcoord", "agent_pg", "agent_my", "postgres", "mariadb")] * 5 + ["asleep"] * 3
    cells = [cell for cell in cells if fnmatch.fnmatch(cell, options.points)]
    print(f"seed {options.seed}")
    with Cluster(build=options.build, agents=("pg", "my", "xa"), settings={"lease": "3s"}, keep=options.keep) as cluster:
        purse = Purse(cluster)
        cluster.sections["xa"] = purse.sections("plugin")
        try:
            cluster.start_databases(rows=ACCOUNTS, balance=BALANCE)
            accounts(cluster)
            cluster.start_daemons()
            bank = EnlistBank(cluster, options.threads, "bank_tx")
            bank.start_load()
            bank.await_progress(100)
            bank.stop_load()
            bank.check()
            print(f"quiet: {bank.committed} transfers committed", flush=True)
            for cell in cells:
                how = kill if cell.endswith("killed") else asleep if cell == "asleep" else crash
                prepared = how(bank, cell, rng)
                took = bank.check()
                print(f"{cell:40} prepared {prepared:3} clean {took:5.2f} s checked {bank.checked:6}  ok", flush=True)
            print(f"{len(cells)} cells, {bank.committed} transfers committed, {bank.checked} operations checked, 0 failures")
            # They keep no ledgers.
            for server in (lambda sql: cluster.postgres.psql("-c", sql), cluster.mariadb.sql):
                server("UPDATE acct SET bal = 1000")
            return run(CALLS, cluster, purse)
        except Failure as failure:
            load = cluster.tail("load") if os.path.exists(cluster.path("load.log")) else ""
            print(f"FAILED: {failure}\n{load}\nkept: {cluster.folder if options.keep else 'no'}")
            return 1


if __name__ == "__main__":
    sys.exit(main())
