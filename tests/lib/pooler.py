# SPDX-License-Identifier: Apache-2.0
"""A real PgBouncer in front of a cluster's PostgreSQL."""
import contextlib
import os

import psycopg2

from databases import free_port
from processes import Process, as_user, poll


class Pooler:
    """Lets the accounts app and member reach one database through so many sessions."""

    def __init__(self, cluster, mode, sessions, database="bank"):
        self.port, self.database = free_port(), database
        postgres = cluster.postgres
        users = cluster.write("users.txt", '"app" ""\n"member" ""\n')
        path = cluster.write(f"pgbouncer-{mode}.ini", f"""[databases]
{database} = host={postgres.folder} port={os.environ.get("PGPORT", 5432)}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {self.port}
unix_socket_dir =
auth_type = trust
admin_users = app
auth_file = {users}
pool_mode = {mode}
default_pool_size = {sessions}
ignore_startup_parameters = extra_float_digits
""")
        self.process = Process(["pgbouncer", path], cluster.path(f"pgbouncer-{mode}.log"), **as_user("postgres"))
        line = f"listening on 127.0.0.1:{self.port}"
        poll(lambda: line in cluster.tail(f"pgbouncer-{mode}"), 20, "pgbouncer listens")

    def conninfo(self, user):
        return f"host=127.0.0.1 port={self.port} dbname={self.database} user={user}"

    def has_waiting_client(self):
        with contextlib.closing(psycopg2.connect(self.conninfo("app"), dbname="pgbouncer")) as console:
            console.autocommit = True
            cursor = console.cursor()
            cursor.execute("SHOW CLIENTS")
            return any("waiting" in row for row in cursor)
