# SPDX-License-Identifier: Apache-2.0
"""The contract of a pool that joins: a program gets what the plain pool gives, or a refusal that rolls everything back.

Each program runs twice, without and with txcoord, and this module compares the two.  pool_cases.py has the table of
cases, and random_programs.py draws more.  A language takes part through an adapter.

An adapter finds the databases `bank` at 127.0.0.1, with the ports in PG_PORT and MY_PORT, and the account `app`.  It
prints "ready", and then answers each line of JSON with one line:

    {"lane": 3, "db": "pg", "scope": "global", "isolation": "", "throws": false, "steps": [["a", "take", ""], ...]}
    {"lane": 3, "results": ["ok", ...], "outcome": "committed"}

Each lane has its own pools of four connections, plain ones and joining ones, to "pg" and to "my".  Requests of
different lanes may run at the same time, and may be answered in any order.

    scope      "plain": the plain pools.  "global": the joining pools, in one global transaction with `isolation`, whose
               function fails at its end if `throws` is true.  "alone": the joining pools, outside of any transaction.
    outcome    "committed"; "thrown" for the planned failure; "refused: TEXT" for an error of txcoord that promises a
               rollback, except a time-out; or else "failed: TEXT".

A step is a handle, an operation and an argument.  The adapter catches the error of each step, and goes on.

    pool       a statement on the pool itself, with the operation sql or one for savepoints
    other      the same on the pool of the other database
    outside    the same on the plain pool, outside of the transaction's context
    a, b, ...  a connection that the program takes from the pool

    take, release, discard                      "discard" tells the pool to close the connection
    begin, commit, rollback                     begin's argument is "", "read only", or a level such as "read committed"
    savepoint, rollback_to, release_savepoint   with a name
    sql                                         a statement; it returns rows if it begins with SELECT
    open, drain                                 a query as a stream: its first row, and later the other rows
    together                                    has no handle.  Its argument has lists of steps, which run concurrently
                                                where the language can do that in a transaction

Each step but `together` has one result, in the order of the text: "ok", "count 1", "rows 1,0;2,1", "error 42P01" with
the SQLSTATE or MariaDB's number, "refused: TEXT", or "failed: TEXT" for any other error.
"""
import concurrent.futures
import dataclasses
import json
import queue
import subprocess
import threading

import psycopg2
import pymysql

from processes import Failure

LANES, CELLS = 24, 64  # Each lane has its own rows of the table `cell`.
WITNESS = CELLS - 1  # the row that each program writes in the other database
ANSWER_TIME = 90  # seconds

# The operations that only a program's text has.  {0} is the argument, or the ids of the cells that it numbers.
MACROS = {
    "write": {"pg": "UPDATE cell SET n = n + 1, zone = current_setting('TimeZone') WHERE id = {0}",
              "my": "UPDATE cell SET n = n + 1, zone = @@time_zone WHERE id = {0}"},
    "call": "SELECT bump({0})",
    "lock": "SELECT n FROM cell WHERE id = {0} FOR UPDATE",
    "read": "SELECT id, n FROM cell WHERE id IN ({0}) ORDER BY id",
    "count": "SELECT count(*) FROM cell WHERE id IN ({0}) GROUP BY n ORDER BY n",
    "stream": "SELECT id, n FROM cell WHERE id IN ({0}) ORDER BY id",
    "fail": "SELECT * FROM absent",
    "set": {"pg": "SET TimeZone = 'Etc/GMT-{0}'", "my": "SET time_zone = '+0{0}:00'"},
    "set_local": {"pg": "SET LOCAL TimeZone = 'Etc/GMT-{0}'"},
    "set_config": {"pg": "SELECT set_config('TimeZone', 'Etc/GMT-{0}', true)"},
    "reset": {"pg": "RESET TimeZone", "my": "SET time_zone = DEFAULT"},
    "tenant": {"pg": "SET search_path = tenant", "my": "USE tenant"},
}
NAME_CELLS = "write", "call", "lock", "read", "count", "stream"

PROBES = {
    "pg": "SELECT concat_ws(' ', current_setting('TimeZone'), current_setting('search_path'), current_user, "
          "current_setting('transaction_read_only'), current_setting('transaction_isolation'), "
          "current_setting('application_name') LIKE 'txc:%', pg_current_xact_id_if_assigned())",
    "my": "SELECT concat_ws(' ', @@time_zone, database(), @@autocommit, @@in_transaction, @@tx_read_only, "
          "@@tx_isolation)",
}


@dataclasses.dataclass(frozen=True)
class Program:
    """text: steps with semicolons between them, such as "a take; a write 1; a release".  Concurrent helpers are written
    as "together a take, a write 1 | pool write 2".

    Without txcoord, a flat program runs in one local transaction, and any other one directly on the pool.
    """

    db: str
    text: str
    is_healthy: bool = False  # It must not be refused.
    is_flat: bool = False
    throws: bool = False
    isolation: str = ""

    def steps(self, lane):
        return [self._step(step.strip(), lane) for step in f"other write {WITNESS}; {self.text}".split(";")]

    def _step(self, text, lane):
        if text.startswith("together "):
            helpers = [steps.split(",") for steps in text.removeprefix("together ").split("|")]
            return ["", "together", [[self._step(step.strip(), lane) for step in steps] for steps in helpers]]

        handle, operation, argument = [*text.split(" ", 2), ""][:3]
        if operation not in MACROS:
            return [handle, operation, argument]
        if operation in NAME_CELLS:
            argument = ", ".join(str(lane * CELLS + int(cell)) for cell in argument.split())
        sql = MACROS[operation]
        if isinstance(sql, dict):
            sql = sql[other_of(self.db) if handle == "other" else self.db]
        return [handle, "open" if operation == "stream" else "sql", sql.format(argument)]


@dataclasses.dataclass
class Seen:
    """All that a run of a program has shown."""

    results: list
    outcome: str
    rows: list  # the changed cells of both databases
    sessions: set  # what the next users of the pool see, apart from the default


def other_of(db):
    return "my" if db == "pg" else "pg"


def difference(program, plain, joined, outside_rows=()):
    """Returns how the run with txcoord breaks the contract, or "".  outside_rows: what `outside` has written."""
    if problem := next((result for result in plain.results if result.startswith(("refused", "failed"))), ""):
        return f"the plain pool cannot run the program: {problem}"

    first = next((pair for pair in zip(joined.results, plain.results) if pair[0] != pair[1]), None)
    is_refused = joined.outcome.startswith("refused") or bool(first and first[0].startswith("refused"))
    if first and not first[0].startswith("refused"):
        return f"a step gives {first[0]!r} in place of {first[1]!r}"
    if is_refused and program.is_healthy:
        return "a healthy program is refused"

    if joined.outcome == "committed":
        if is_refused or program.throws:
            return "the transaction has committed after a refusal or a failure"
        if len(joined.results) != len(plain.results) or joined.rows != plain.rows:
            return "the rows differ"
        return "" if joined.sessions == plain.sessions else "the next user of the pool sees other settings"

    if not joined.outcome.startswith("refused") and not (program.throws and joined.outcome == "thrown"):
        return "the transaction has failed, but not with a refusal"
    if any(row not in outside_rows for row in joined.rows):
        return "a part has committed alone"
    return "" if joined.sessions <= plain.sessions else "the next user of the pool sees other settings"


class Adapter:
    """A process that runs programs.  Use it as a context manager.

    shares: its handles can have transactions of their own in a global one.  Otherwise only flat programs are healthy.
    """

    def __init__(self, cluster, command, shares, lanes=LANES):
        self.cluster, self.shares, self.lanes = cluster, shares, lanes
        with open(cluster.path("adapter.log"), "wb") as log:
            self.child = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True,
                                          env=cluster.environment(), cwd=cluster.folder)
        if (first := self.child.stdout.readline()) != "ready\n":
            raise Failure(f"the adapter has not started: {first}{cluster.tail('adapter', 40)}")

        self.answers = [queue.SimpleQueue() for _ in range(lanes)]
        self.free_lanes = queue.LifoQueue()
        for lane in reversed(range(lanes)):
            self.free_lanes.put(lane)
        self.writing = threading.Lock()
        self.connections, self.defaults = {}, {}
        threading.Thread(target=self._read_answers, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *unused):
        self.child.kill()
        self.child.wait()
        for connection in self.connections.values():
            connection.close()

    def _read_answers(self):
        for line in self.child.stdout:
            answer = json.loads(line)
            self.answers[answer["lane"]].put(answer)
        for answers in self.answers:
            answers.put(None)

    def _ask(self, lane, db, scope, steps, isolation="", throws=False):
        request = {"lane": lane, "db": db, "scope": scope, "isolation": isolation, "throws": throws, "steps": steps}
        with self.writing:
            print(json.dumps(request), file=self.child.stdin, flush=True)
        try:
            answer = self.answers[lane].get(timeout=ANSWER_TIME)
        except queue.Empty:
            answer = None
        if answer is None:
            raise Failure(f"the adapter does not answer {request}:\n{self.cluster.tail('adapter', 40)}")
        return answer

    def _cursor(self, lane, db):
        if (lane, db) not in self.connections:
            if db == "pg":
                connection = psycopg2.connect(self.cluster.postgres.conninfo())
                connection.autocommit = True
            else:
                connection = pymysql.connect(unix_socket=self.cluster.mariadb.socket, user="root", database="bank",
                                             autocommit=True)
            self.connections[lane, db] = connection
        return self.connections[lane, db].cursor()

    def _take_rows(self, lane):
        """Returns the changed cells, and clears them."""
        found = []
        for db in "pg", "my":
            with self._cursor(lane, db) as cursor:
                cursor.execute(f"SELECT id, n, zone FROM cell WHERE id BETWEEN {lane * CELLS} AND "
                               f"{lane * CELLS + WITNESS} AND n <> 0 ORDER BY id")
                rows = cursor.fetchall()
                for cell, *_ in rows:  # A scan would wait for the rows of other lanes.
                    cursor.execute(f"UPDATE cell SET n = 0, zone = '' WHERE id = {cell}")
            found += [(db, cell % CELLS, n, zone) for cell, n, zone in rows]
        return found

    def _probe(self, lane, db, scope, end):
        steps = [[handle, operation, argument] for operation, argument in (("take", ""), ("sql", PROBES[db]), (end, ""))
                 for handle in "abcd"]
        return set(self._ask(lane, db, scope, steps)["results"]) - {"ok"}

    def _take_sessions(self, lane, db, scope):
        """Returns the changed settings of the pool's connections, and closes these."""
        changed = self._probe(lane, db, scope, "release") - self.defaults[db]
        if changed:
            self._probe(lane, db, scope, "discard")
        return changed

    def _run(self, lane, program, scope):
        steps = program.steps(lane)
        is_wrapped = scope == "plain" and program.is_flat
        if is_wrapped:
            steps = [["a" if handle == "pool" else handle, *rest] for handle, *rest in steps]
            steps = [["a", "take", ""], ["a", "begin", program.isolation], *steps, ["a", "commit", ""],
                     ["a", "release", ""]]

        answer = self._ask(lane, program.db, scope, steps, program.isolation, program.throws and scope == "global")
        sessions = self._take_sessions(lane, program.db, "plain" if scope == "plain" else "alone")
        results = answer["results"][2:-2] if is_wrapped else answer["results"]
        return Seen(results, answer["outcome"], self._take_rows(lane), sessions)

    def compare(self, program):
        """Returns the two runs of a program: without txcoord, and with it."""
        lane = self.free_lanes.get()
        try:
            if program.db not in self.defaults:
                self.defaults[program.db] = self._probe(lane, program.db, "plain", "release")
            return self._run(lane, program, "plain"), self._run(lane, program, "global")
        finally:
            self.free_lanes.put(lane)

    def _judge(self, program):
        if not self.shares and not program.is_flat:
            # Here "pool" is a session.  If it works alone, its plain counterpart is one local transaction.
            is_flat = all(step.split()[0] == "pool" for step in program.text.split(";"))
            program = dataclasses.replace(program, is_healthy=False, is_flat=is_flat)
        plain, joined = self.compare(program)
        outside = [step.split()[2] for step in program.text.split(";") if step.split()[:2] == ["outside", "write"]]
        problem = difference(program, plain, joined, [row for row in plain.rows if str(row[1]) in outside])
        return joined.outcome.partition(":")[0], problem and f"{problem}:\n  {program}\n  {plain}\n  {joined}"

    def check(self, programs):
        """Fails if a program breaks the contract.  Returns the outcomes."""
        with concurrent.futures.ThreadPoolExecutor(self.lanes) as executor:
            verdicts = list(executor.map(self._judge, programs))
        problems = sorted((problem for _, problem in verdicts if problem), key=len)
        assert not problems, f"{len(problems)} programs break the contract; the shortest:\n" + "\n".join(problems[:8])
        return [outcome for outcome, _ in verdicts]
