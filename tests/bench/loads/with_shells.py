# SPDX-License-Identifier: Apache-2.0
"""The way of load.py that gives scripts to a running txsql, or for plain commits to psql and mariadb."""
import os
import re
import subprocess

from load import COPY, MY, PG, RMS, SELECT, UPDATE, Step, Way, lines, plain_begin

PRICE = re.compile(rb"item-(\d+)")  # The name of an item has its price.


class Shell:
    def __init__(self, *command: str) -> None:
        self.child = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def run(self, script: list[str]) -> bytes:
        """Returns the output of a script, whose last line prints "committed".  Each shell exits after an error."""
        assert self.child.stdin and self.child.stdout
        self.child.stdin.write("\n".join([*script, ""]).encode())
        self.child.stdin.flush()
        output = bytearray()
        while not (output.endswith(b"\n") and b"committed" in output[-200:]):
            if not (more := os.read(self.child.stdout.fileno(), 1 << 16)):
                raise EOFError(f"{self.child.args} has exited")
            output += more
        return bytes(output)


class Shells(Way):
    def __init__(self, is_global: bool, accounts: range) -> None:
        super().__init__(is_global, accounts)
        self.shells = [Shell(os.environ["TXSQL"], "--tuples-only")] if is_global else [
            Shell("psql", "--no-psqlrc", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1"),
            Shell("mariadb", "--no-defaults", "--unbuffered", f"--socket={os.environ['BENCH_MY']}", "--user=app",
                  "bank")]
        self.scripts: list[list[str]] = []
        self.sum_of_prices = 0

    def add(self, database: int, sql: str) -> None:
        if self.is_global:
            self.scripts[0].append(f"@{RMS[database]} {sql}")
        else:
            self.scripts[database].append(sql)

    def update(self, database: int, amount: int) -> None:
        self.add(database, UPDATE.format(amount, next(self.accounts)) + ";")

    def select(self, database: int, count: int) -> None:
        first = next(self.accounts)
        self.add(database, SELECT.format(first, first + count) + ";")
        self.sum_of_prices += sum(range(first, first + count))

    def copy(self, database: int, count: int) -> None:
        self.add(database, f"{COPY};\n{lines(count)}\\.")

    def undo(self, database: int, amount: int) -> None:
        self.add(database, "SAVEPOINT trial;")
        self.update(database, amount)
        self.add(database, "ROLLBACK TO SAVEPOINT trial;")

    def transact(self, kind: str, steps: list[Step]) -> None:
        if self.is_global:
            begin = {"default": "\\begin", "serializable": "\\begin serializable", "snapshot": "\\snapshot"}[kind]
            self.scripts, ends = [[begin]], ["\\commit"]
        else:
            self.scripts = [[f"{sql};" for sql in plain_begin(kind, database)] for database in (PG, MY)]
            ends = ["COMMIT;\n\\echo committed", "COMMIT; SELECT 'committed' AS '';"]
        self.sum_of_prices = 0
        self.work(steps)

        output = b"".join(shell.run([*script, end]) for shell, script, end in zip(self.shells, self.scripts, ends))
        if sum(map(int, PRICE.findall(output))) != self.sum_of_prices:
            raise ValueError("a query has returned wrong rows")
