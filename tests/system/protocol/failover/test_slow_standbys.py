# SPDX-License-Identifier: Apache-2.0
"""The only standby of PostgreSQL fails or is slow: commits pause, and no call fails.  -s shows the times."""
import itertools
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import poll
from network import Relay
from replicated import DefaultPatroni
from replicated_site import await_commits, installation, judge, start_clients, start_daemons, stop_clients
from standby_site import new_site
from txcoord import Code

pytestmark = [pytest.mark.slow, pytest.mark.damages, pytest.mark.timeout(900)]


def changes_of_health(cluster, until):
    """Asks txctl status twice a second, and returns its verdicts without their repetitions."""
    verdicts = []
    deadline = time.monotonic() + 180
    while not until():
        assert time.monotonic() < deadline, verdicts
        verdicts.append("healthy" if cluster.txctl("status")[0] == 0 else "not healthy")
        time.sleep(0.5)
    return [verdict for verdict, _ in itertools.groupby(verdicts)]


def stall(site, standby):
    site.start()
    standby.signal(signal.SIGSTOP)


def lag(site, standby):
    socket, target = site.cluster.path(".s.PGSQL.5432"), f"{site.primary.folder}/.s.PGSQL.5432"
    relay = Relay({socket: target})
    site.cluster.others.append(relay.process)
    subprocess.run(["chmod", "777", socket], check=True)
    standby.psql("-c", f"ALTER SYSTEM SET primary_conninfo = 'host={site.cluster.folder} user=postgres "
                 "application_name=relayed'", "-c", "SELECT pg_reload_conf()")
    poll(lambda: site.primary.rows("SELECT application_name, state FROM pg_stat_replication") ==
         [["relayed", "streaming"]], 30, "the standby streams through the relay")
    site.start()
    relay.delay("local", target, 3000)


@pytest.mark.parametrize("fault", [stall, lag])
def test_commits_pause_and_go_on_at_full_speed(fault):
    with new_site() as site, ThreadPoolExecutor(3) as pool:
        standby = site.follow()
        fault(site, standby)
        began = time.monotonic()

        def transfer_until_quick(account, way):
            """Returns when the last transfer ended that had to wait."""
            last_wait = began
            while time.monotonic() < last_wait + 15:
                start = time.monotonic()
                assert site.transfer(account, way) == Code.OK
                if time.monotonic() > start + 4:
                    last_wait = time.monotonic()
                time.sleep(0.1)
            return last_wait - began

        callers = [pool.submit(transfer_until_quick, *case) for case in enumerate(("executed", "hinted", "enlisted"))]
        health = changes_of_health(site.cluster, lambda: all(one.done() for one in callers))
        pause = max(one.result() for one in callers)
        print(f"\n    full speed after {pause:.1f} s")
        assert pause > 30, "the wait outlasts the demotion of a primary that is cut off"
        assert health == ["healthy", "not healthy"]
        assert "never_promoted" in site.status()[1]
        assert site.torn() == []
        standby.kill()


@pytest.mark.environment("topologies")
def test_no_call_fails_when_the_machine_vanishes():
    with installation(DefaultPatroni, synchronous=False) as (cluster, patroni):
        start_daemons(cluster, patroni)
        clients = start_clients(cluster, patroni)
        patroni.network.cut_off(patroni.standby)
        began = time.monotonic()  # After 60 s the server gives the link up, which must change nothing.
        assert changes_of_health(cluster, lambda: time.monotonic() > began + 70) == ["healthy", "not healthy"]
        await_commits(clients, 20, "all clients go on")
        stop_clients(clients)
        assert all(len(client.told) == len(client.commits) for client in clients[1:])
        judge(cluster, clients, may_lose=False)


@pytest.mark.environment("topologies")
def test_a_large_load_commits_behind_a_narrow_link():
    rows = 40_000
    with installation(DefaultPatroni, synchronous=False) as (cluster, patroni):
        cluster.postgres.psql("-c", "CREATE TABLE notes (text text); GRANT ALL ON notes TO txagent")
        start_daemons(cluster, patroni)
        dump = cluster.write("notes.sql", "COPY notes FROM stdin;\n" + f"{'x' * 999}\n" * rows + "\\.\n")
        entry = cluster.write("entry.sql", "UPDATE acct SET bal = bal + 1 WHERE id = 1;\n")
        with patroni.network.limited(patroni.primary, 20):
            subprocess.run([cluster.program("txsql"), "-C", cluster.endpoint, "--load", f"bank_pg={dump}", "--load",
                            f"bank_my={entry}"], env=cluster.environment(), check=True)
        assert cluster.postgres.psql("-c", "SELECT count(*) FROM notes") == str(rows)
