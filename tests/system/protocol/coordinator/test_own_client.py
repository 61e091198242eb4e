# SPDX-License-Identifier: Apache-2.0
"""A client that knows nothing of txcoord but src/wire/txcoord.proto: it transfers money between both banks."""
import pytest

from cluster import Cluster, balances, poll
from wire import Peer


class Transaction:
    """Of one session, with a branch at each agent."""

    def __init__(self, proto, session, number):
        self.proto, self.session, self.branches = proto, session, []
        self.gtrid = proto.Gtrid(cluster=session.cluster, session=session.session, n=number, mode=proto.MODE_2PC)

    def execute(self, entry, sql):
        """The first statement of a branch, and the last one: its vote comes with the reply."""
        statement = self.proto.Statements(statements=[{"sql": sql.encode()}])
        reply = Peer(self.proto, entry.endpoint.decode()).ask(
            "exec", "exec_reply", gtrid=self.gtrid, rm=entry.rm, incarnation=entry.incarnation,
            seq=1, low=self.gtrid.n, timeout_ms=30000, flags=self.proto.FLAG_LAST, body=statement.SerializeToString())
        assert reply.code == 0, f"{sql}: {reply.error.text}"
        self.branches.append(self.proto.BranchRef(rm=entry.rm, token=reply.token, count=1, vote=reply.vote,
                                                  vote_epoch=reply.epoch, lock=reply.lock, marked=reply.marked))

    def commit(self, coordinator):
        return coordinator.ask("commit", "outcome", gtrid=self.gtrid, low=self.gtrid.n, timeout_ms=30000,
                               branches=self.branches).code


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "60s"}) as cluster:  # It sends no keepalives.
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        yield cluster


def test_it_transfers_money(cluster, proto):
    before = balances(cluster)
    coordinator = Peer(proto, cluster.endpoint)
    session = coordinator.ask("session_open", "session_opened", nonce=4711)
    assert session.code == 0 and session.session, f"a session is open: {session}"
    entries = {entry.rm: entry for entry in coordinator.ask("directory", "directory_reply").entries}
    transaction = Transaction(proto, session, 1)
    transaction.execute(entries[b"bank_pg"], "UPDATE acct SET bal = bal - 5 WHERE id = 1")
    transaction.execute(entries[b"bank_my"], "UPDATE acct SET bal = bal + 5 WHERE id = 1")
    assert transaction.commit(coordinator) == 0, "it is committed"
    assert balances(cluster) == (before[0] - 5, before[1] + 5), "both sides moved"
    closed = coordinator.ask("session_close", "session_alive", session=session.session, cluster=session.cluster)
    assert closed.code == -13, "the session is closed"
    poll(lambda: cluster.postgres.prepared() + cluster.mariadb.prepared() == 0, 30, "nothing is left prepared")
