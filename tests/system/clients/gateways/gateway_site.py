# SPDX-License-Identifier: Apache-2.0
"""The cluster of doc/operations/cluster.md, with faults for its gateways and its machines, and a program as its load.

The program follows the protocol of day.py: it has one caller for each account among its arguments, and prints a line
for each call.  An account can be named several times.  The program works on its own connections, and gets these
variables:

    TXGATE, TXGATE_KEY, TXCOORD_CA    as cluster.md says, with all gateways
    PG_URL, MYSQL_URL                 postgres://... and mysql://..., with user and password, without TLS
    MYSQL_DSN                         the second one as Go's driver wants it
    PAUSE_MS                          the pause of a caller after each call
"""
import contextlib
import os
import re
import signal
import time
from collections.abc import Callable, Iterator, Sequence

from day import PROGRAMS, Callers
from installation import PATIENCE, blocks
from machines import Machines
from network import HUB
from processes import poll

MACHINES, GATEWAYS = (1, 2, 3), (2, 3)
SHARED_ACCOUNTS = (1, 1, 2, 2, 3, 4)  # Callers wait for the rows of those whose gateway has failed.
APP_PASSWORD = "App-secret1"
PAUSE_MS = "20"

type Command = Sequence[str | os.PathLike[str]]


class GatewaySite(Machines):
    """Call start() inside of the block."""

    def start(self, hosts: int = 3) -> None:
        super().start(hosts)
        self.start_cluster()
        self.postgres.psql("-c", f"CREATE ROLE app LOGIN PASSWORD '{APP_PASSWORD}'; GRANT ALL ON acct TO app; "
                                 "GRANT txcoord_bank TO app")
        self.mariadb.sql(f"CREATE USER app IDENTIFIED BY '{APP_PASSWORD}'; GRANT ALL ON acct TO app")
        self.must(f"mariadb -h {self.network.address(HUB)} -u root -e "
                  "'GRANT txcoord_bank TO app; SET DEFAULT ROLE txcoord_bank FOR app'")

    def on(self, machine: int, command: str) -> str:
        return self.must(f"ssh root@{self.network.address(machine)} '{command}'")

    # --- the load

    def variables_of_page(self) -> dict[str, str]:
        (script,) = blocks("cluster.md", "Connect a program")
        names = ("TXGATE", "TXGATE_KEY", "TXCOORD_CA")
        said = self.must(f"{script.replace('/etc/shop', f'{self.home}/given/application')} printenv {' '.join(names)}")
        return dict(zip(names, said.splitlines(), strict=True))

    def callers(self, command: Command) -> Callers:
        hub, login = self.network.address(HUB), f"app:{APP_PASSWORD}"
        return Callers(self, [*self.prefix, *command], SHARED_ACCOUNTS, **self.variables_of_page(),
                       PG_URL=f"postgres://{login}@{hub}:5432/bank?sslmode=disable",
                       MYSQL_URL=f"mysql://{login}@{hub}:3306/bank", MYSQL_DSN=f"{login}@tcp({hub})/bank",
                       PAUSE_MS=PAUSE_MS)

    def callers_without_gateway(self) -> Callers:
        """Callers in C, whose longest call shows how long the cluster itself pauses."""
        files = self.home / "given/application"
        endpoints = re.findall(r"coordinator = (.*)", (files / "client.cfg").read_text())[0]
        return Callers(self, [*self.prefix, os.path.abspath(f"{PROGRAMS}/callers"), "agents"], (8, 9),
                       TXCOORD=endpoints, TXCOORD_KEY=str(files / "application.key"),
                       TXCOORD_KEYRING=str(files / "keyring"), PAUSE_MS=PAUSE_MS)

    def begun_at(self, machine: int) -> int:
        metrics = self.must(f"curl -sf --cacert cluster/console/ca.pem https://{self.network.address(machine)}:7480"
                            "/metrics")
        return sum(map(int, re.findall(r'txgate_requests_total\{status="201"\} (\d+)', metrics)))

    def lead_to(self, machine: int) -> None:
        """Makes the load use this machine's gateway."""
        others = [other for other in GATEWAYS if other != machine]
        begun = self.begun_at(machine)
        for other in others:
            self.on(other, "systemctl disable --now txgate")
        poll(lambda: self.begun_at(machine) > begun + 50, PATIENCE, f"the load uses the gateway on machine {machine}")
        for other in others:
            self.on(other, "systemctl restart txgate")

    # --- faults, each of which lasts during its block

    @contextlib.contextmanager
    def killed_gateway(self, machine: int) -> Iterator[None]:
        self.on(machine, "systemctl kill txgate")
        yield
        self.on(machine, "systemctl restart txgate")

    @contextlib.contextmanager
    def stopped_gateway(self, machine: int) -> Iterator[None]:
        """The process is frozen, so its connections stay open.  It later goes on where it was."""
        self.on(machine, "kill -STOP $(cat /var/lib/txgate.pid)")
        try:
            yield
        finally:
            self.on(machine, "kill -CONT $(cat /var/lib/txgate.pid)")

    @contextlib.contextmanager
    def restarted_gateway(self, machine: int) -> Iterator[None]:
        self.on(machine, "systemctl restart txgate")
        yield

    @contextlib.contextmanager
    def vanished_machine(self, machine: int) -> Iterator[None]:
        """The machine loses its power, so no peer gets a FIN or a reset.  It keeps its disk."""
        daemons = "txcoord txagent txgate" if machine in GATEWAYS else "txcoord txagent"
        self.network.cut_off(machine)
        self.on(machine, f"systemctl kill {daemons}")
        yield
        self.network.heal()
        self.on(machine, f"systemctl restart {daemons}")

    # --- checks

    def prepared(self) -> int:
        return self.postgres.prepared() + self.mariadb.prepared()

    def longest_pauses(self, command: Command, fault: str) -> dict[int, tuple[int, int]]:
        """Gives each machine this fault in turn.  No call may fail, and the sums must fit the commits.

        Returns for each machine the longest call of the program, and that of callers without a gateway, in ms.
        """
        (first, second), pauses = self.totals(), {}
        with self.callers(command) as program, self.callers_without_gateway() as plain:
            for machine in MACHINES if fault == "vanished_machine" else GATEWAYS:
                if machine in GATEWAYS:
                    self.lead_to(machine)
                program.await_calls(50)
                program.longest_ms = plain.longest_ms = 0
                with getattr(self, fault)(machine):
                    plain.await_calls(20)
                    program.await_calls(300)
                    poll(self._old_branches_have_ended(), PATIENCE, "the branches from before the fault have ended")
                    program.await_calls(20)
                pauses[machine] = program.longest_ms, plain.longest_ms
                self.await_health()

        assert not program.failures, self.logs()
        commits = program.commits + plain.commits
        poll(lambda: self.prepared() == 0, PATIENCE, "nothing is prepared")
        assert self.totals() == [first - commits, second + commits]
        return pauses

    def _branches(self) -> set[str]:
        return {row[-1] for row in (*self.postgres.rows("SELECT gid FROM pg_prepared_xacts"),
                                    *self.mariadb.rows("XA RECOVER"))}

    def _old_branches_have_ended(self) -> Callable[[], bool]:
        old = self._branches()
        return lambda: not old & self._branches()

    def seconds_until_rows_are_free(self, command: Command) -> float:
        """Kills the program while it has prepared branches.  The sums must still fit each other."""
        def stops_with_prepared_branches() -> bool:
            program.child.send_signal(signal.SIGCONT)
            program.await_calls(10)
            program.child.send_signal(signal.SIGSTOP)
            return self.prepared() > 0

        program = self.callers(command)
        try:
            poll(stops_with_prepared_branches, PATIENCE, "the program has prepared a branch")
        finally:
            program.child.kill()
            killed = time.monotonic()
            program.child.wait()
            program.reader.join()
            program.child.stdin.close()
            program.child.stdout.close()

        for database in (self.postgres, self.mariadb):
            database.rows("SELECT bal FROM acct FOR UPDATE")
        seconds = time.monotonic() - killed
        assert sum(self.totals()) == 0
        return seconds
