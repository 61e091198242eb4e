# SPDX-License-Identifier: Apache-2.0
"""The demonstration itself; contrib/demo installs, builds and calls it with the build directory."""
import argparse
import json
import os
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "tests", "lib"))
from cluster import Cluster, Failure, poll  # noqa: E402
from shop import Gateway, add_shop  # noqa: E402

BEGAN = time.monotonic()

NAMES = {"2pc": "two-phase commit", "3pc": "three-phase commit"}
# What has happened in each mode when the leader is about to log its decision.
DECIDING = {"2pc": "when both databases have voted yes, before it logs the decision",
            "3pc": "when both databases have pre-committed, before it logs the decision"}


def say(text):
    print(f"[{time.monotonic() - BEGAN:5.1f} s] {text}", flush=True)


class Demo:
    def __init__(self, cluster, mode):
        self.cluster = cluster
        self.mode = mode
        self.begin = f"\\begin {mode}"
        self.total = None

    def txsql(self, *commands):
        """Runs a script in txsql as a user would; its exit status and what it said."""
        done = subprocess.run([self.cluster.program("txsql"), "-C", self.cluster.endpoint], text=True,
                              input="\n".join(commands) + "\n", capture_output=True, timeout=60, check=False,
                              env=self.cluster.environment())
        return done.returncode, (done.stdout + done.stderr).strip()

    def show(self, status, output):
        for line in output.splitlines():
            print(f"            {line}")
        if status:
            print(f"            (txsql's exit status: {status})")

    def balances(self):
        pg = int(self.cluster.postgres.psql("-c", "SELECT bal FROM acct WHERE id = 1"))
        my = int(self.cluster.mariadb.sql("SELECT bal FROM acct WHERE id = 1"))
        total = int(self.cluster.postgres.psql("-c", "SELECT sum(bal) FROM acct")) + \
            int(self.cluster.mariadb.sql("SELECT sum(bal) FROM acct"))
        if self.total is None:
            self.total = total
        print(f"            account 1: PostgreSQL {pg}, MariaDB {my}; both banks together {total}"
              f"{' (unchanged)' if total == self.total else ' (CHANGED!)'}")
        if total != self.total:
            raise Failure("the total of both banks has changed")
        return pg, my

    def expect(self, before, moved):
        pg, my = self.balances()
        if (pg, my) != (before[0] - moved, before[1] + moved):
            raise Failure(f"expected {moved} to be moved")
        return pg, my

    def commit(self, before):
        say("1. Transfer 100 from PostgreSQL to MariaDB in one transaction, and commit.")
        self.show(*self.txsql(self.begin, "@bank_pg UPDATE acct SET bal = bal - 100 WHERE id = 1;",
                              "@bank_my UPDATE acct SET bal = bal + 100 WHERE id = 1;", "\\commit"))
        return self.expect(before, 100)

    def rollback(self, before):
        say("2. Transfer 100 again, but roll back.")
        self.show(*self.txsql(self.begin, "@bank_pg UPDATE acct SET bal = bal - 100 WHERE id = 1;",
                              "@bank_my UPDATE acct SET bal = bal + 100 WHERE id = 1;", "\\rollback"))
        return self.expect(before, 0)

    def constraint(self, before):
        say("3. Transfer more than the account has: a constraint in PostgreSQL fails, and MariaDB rolls back, too.")
        self.show(*self.txsql(self.begin, "@bank_my UPDATE acct SET bal = bal + 999999 WHERE id = 1;",
                              "@bank_pg UPDATE acct SET bal = bal - 999999 WHERE id = 1;", "\\commit"))
        return self.expect(before, 0)

    def arm(self):
        """The leader, which kills itself when it is about to write its next decision."""
        cluster, group = self.cluster, self.cluster.group
        leader = group.leader()
        group.process(leader).stop()  # it hands its leadership over
        cluster.restart(group.name(leader), "--crash-at", "append.before.COMMIT")
        group.await_caught_up(leader)
        group.transfer(leader)
        cluster.wait_ready()
        return leader

    def start_transfer(self):
        """In a process of its own, which waits for its outcome."""
        client = subprocess.Popen([self.cluster.program("txsql"), "-C", self.cluster.endpoint], text=True,
                                  env=self.cluster.environment(), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                  stderr=subprocess.STDOUT)
        client.stdin.write(f"{self.begin}\n@bank_pg UPDATE acct SET bal = bal - 100 WHERE id = 1;\n"
                           "@bank_my UPDATE acct SET bal = bal + 100 WHERE id = 1;\n\\commit\n")
        client.stdin.close()
        return client

    def prepared(self):
        return self.cluster.postgres.prepared() + self.cluster.mariadb.prepared()

    def crash(self, before):
        cluster, group = self.cluster, self.cluster.group
        say(f"4. Transfer 100. Kill the leader (kill -9) {DECIDING[self.mode]}.")
        leader = self.arm()
        client = self.start_transfer()
        poll(lambda: not group.process(leader).running(), 30, "the leader is killed")
        group.dead.add(group.name(leader))
        began = time.monotonic()
        say(f"   Replica {leader} is dead. Prepared transactions: {cluster.postgres.prepared()} in PostgreSQL, "
            f"{cluster.mariadb.prepared()} in MariaDB. The application waits.")
        output = client.stdout.read()
        took = time.monotonic() - began
        status = client.wait(60)
        say(f"   Replica {group.leader()} leads now. The application got its answer {took:.1f} s after the kill:")
        self.show(status, output.strip())
        poll(lambda: self.prepared() == 0, 30, "nothing is in doubt")
        before = self.expect(before, 100)
        cluster.restart(group.name(leader))
        group.await_caught_up(leader)
        say(f"   Replica {leader} runs again and has caught up.")
        for line in cluster.txctl("member", "list")[1].splitlines():
            print(f"            {line}")
        return before

    def report_around_transfer(self, begin):
        """Returns the sums of both banks.  A transfer commits after the report has read the first one."""
        def read_sum(rm):
            print(f"@{rm} SELECT sum(bal) AS total FROM acct;", file=report.stdin, flush=True)
            if not (line := report.stdout.readline()):
                raise Failure(f"the report cannot read {rm}")
            return int(json.loads(line)[0]["total"])

        with subprocess.Popen([self.cluster.program("txsql"), "-C", self.cluster.endpoint, "--json", "--quiet"],
                              text=True,
                              env=self.cluster.environment(), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as report:
            print(begin, file=report.stdin)
            pg = read_sum("bank_pg")
            status, output = self.txsql(self.begin, "@bank_pg UPDATE acct SET bal = bal - 100 WHERE id = 1;",
                                        "@bank_my UPDATE acct SET bal = bal + 100 WHERE id = 1;", "\\commit")
            if status:
                raise Failure(f"the transfer has failed: {output}")
            my = read_sum("bank_my")
            print("\\commit", file=report.stdin)
        return pg, my

    def report(self, before):
        say("5. A report adds up both banks. A transfer of 100 commits between its two reads.")
        for begin, error in (("\\begin repeatable-read", 100), ("\\snapshot", 0)):
            pg, my = self.report_around_transfer(begin)
            if pg + my != self.total + error:
                raise Failure(f"the report after {begin} has the total {pg + my}")
            print(f"            {begin:<23} {pg} + {my} = {pg + my} ({f'wrong by {error}' if error else 'right'})")
        return self.expect(before, 200)

    def said_of_members(self):
        lines = "".join(self.cluster.tail(f"agent_{kind}", 1000) for kind in ("pg", "my", "standby")).splitlines()
        return [line for line in lines if "decided without the coordinator" in line]

    def no_coordinator(self, before):
        cluster, group = self.cluster, self.cluster.group
        say("6. Start a standby agent. Transfer 100. Kill all replicas and both other agents at the same moment.")
        cluster.sections["standby"] = cluster.agent_config("both").split("\nrm\n")[1]
        cluster.start_agent("standby")
        leader = self.arm()
        poll(lambda: all(rm.get("standby") for rm in cluster.rms().values()), 30, "the standby has registered")
        said_before = self.said_of_members()
        client = self.start_transfer()
        poll(lambda: not group.process(leader).running(), 30, "the leader is killed")
        replicas = [leader, *group.running()]
        for number in replicas:
            group.kill(number)
        for kind in cluster.agents:
            cluster.processes.pop(f"agent_{kind}").kill()
        began = time.monotonic()
        say("   Only the standby agent and the databases are left. Prepared transactions: "
            f"{cluster.postgres.prepared()} in PostgreSQL, {cluster.mariadb.prepared()} in MariaDB.")
        poll(lambda: self.prepared() == 0, 60, "the agents end the transaction")
        said = [line for line in self.said_of_members() if line not in said_before]
        if not said:
            raise Failure("no agent says that the members have ended the transaction")
        say(f"   The standby has finished the transaction {time.monotonic() - began:.1f} s after the kill. Its log:")
        for line in said:
            print(f"            {line}")
        before = self.expect(before, 100)
        for number in replicas:
            group.start(number)
        output = client.stdout.read()
        say("   The replicas run again. They learn the outcome from the standby and tell the application:")
        self.show(client.wait(60), output.strip())
        return before

    def check_mode(self):
        status, output = self.txsql(self.begin, "\\rollback")
        if status:
            raise Failure(f"no transaction begins in mode {self.mode}: {output}")

    def run(self):
        self.check_mode()
        say(f"commit protocol: {NAMES[self.mode]}")
        before = self.balances()
        for step in (self.commit, self.rollback, self.constraint, self.crash, self.report):
            before = step(before)
        if self.mode == "3pc":
            self.no_coordinator(before)
            say("Done: no money was lost, not even by the death of all replicas and agents.")
        else:
            say("Done: no money was lost, not even by the death of the leader.")


def open_shell(cluster):
    """A shell in which the tools, the clients of both databases and Python find the demonstration; until it ends."""
    top = cluster.source
    tools = ":".join(os.path.dirname(cluster.program(name)) for name in ("txsql", "txctl"))
    add_shop(cluster)
    cluster.agents += ("payment",)
    cluster.start_agent("payment")
    cluster.wait_ready()
    gate = Gateway(cluster, token=True).start()
    environment = cluster.environment() | gate.environment() | {
        "PATH": f"{tools}:{os.environ['PATH']}",
        "TXCOORD": f"tcp://127.0.0.1:{cluster.settings['port']}",
        "PYTHONPATH": os.path.join(top, "clients", "python"),
        "TXCOORD_LIBRARY": os.path.join(cluster.build, "src/libtxcoord/.libs/libtxcoord.so.3"),
        "MYSQL_URL": f"mysql://app@localhost/bank?socketPath={cluster.mariadb.socket}",
        "PGHOST": cluster.postgres.folder, "PGUSER": "postgres", "PGDATABASE": "bank"}
    print(f"""
Everything is running until you leave this shell (exit).  The console is

  {gate.link()}

Try:

  txsql                      # \\help
  txctl status
  python3 doc/examples/transfer.py
  sh doc/examples/http/transfer.sh
  python3 doc/examples/http/order.py A17 1 1 5.10
  python3 doc/examples/saga_order.py A18 1 1 5.10 "Main Street"
  (cd doc/examples/http && npm install && PGUSER=app node transfer.mjs)
  psql -c "SELECT * FROM acct WHERE id = 1"
  mariadb --no-defaults -u root -S {cluster.mariadb.socket} bank -e "SELECT * FROM acct WHERE id = 1"
""", flush=True)
    subprocess.run([os.environ.get("SHELL", "/bin/sh")], cwd=top, env=environment, check=False)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--keep", action="store_true")
    parser.add_argument("--mode", choices=sorted(NAMES), default="2pc")
    options = parser.parse_args()
    # How long a member of a three-phase commit hears nothing before it asks the others.
    settings = {"agent": "    terminate = 2s"} if options.mode == "3pc" else {}
    settings["whole_database"] = options.keep  # The user of the shell may create tables.
    if options.keep:
        settings["port"] = 7400  # where the examples connect
    cluster = Cluster(build=options.build, replicas=3, settings=settings)
    try:
        say("starting a private PostgreSQL and a private MariaDB, each with a bank of 1,000 accounts")
        cluster.start_databases(rows=1000, balance=1000)
        say("starting three replicas of txcoord, and an agent beside each database")
        cluster.start_daemons()
        Demo(cluster, options.mode).run()
        if options.keep:
            open_shell(cluster)
    except (Failure, subprocess.SubprocessError) as failure:
        print(f"demo: {failure}", file=sys.stderr)
        return 1
    finally:
        cluster.__exit__()
    return 0


if __name__ == "__main__":
    sys.exit(main())
