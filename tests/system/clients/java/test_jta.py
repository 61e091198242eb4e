# SPDX-License-Identifier: Apache-2.0
"""Runs the JUnit tests of the Java transaction manager, with a coordinator, MariaDB and two XA resources."""
import pathlib
import re
import subprocess

import jvm
from cluster import poll
from paths import TOP

CLASSES = ["TransactionManagerTest", "SqlStepsTest", "XaCodesTest"]
SOURCES = pathlib.Path(TOP, "clients/java/txcoord/src/main/java/txcoord")
# Java has these numbers without names.
LAYOUT = {
    "txc_tx_options_t": {"timeout_ms": 0, "isolation": 4, "recorded": 16},
    "txc_connection_t": {"dialect": 0, "read_only": 12, "session": 24},
    "txc_error_info_t": {"code": 0, "native": 4, "sqlstate": 8, "rm": 16, "text": 24, "gtrid": 32, "constraint": 40},
    "txc_batch_order_t": {"verb": 0, "call": 8, "first": 16},
    "txc_batch_counts_t": {"batches": 0, "calls": 8, "largest": 16, "repeated": 24},
}
EVENT_PREFIXES = {"TICK": "BATCHER", "COMMITTED": "BATCH", "ROLLED_BACK": "BATCH", "IN_DOUBT": "BATCH"}
REPLY_SIZES = {"sqlstate": 8, "text": 256, "values[0]": 96, "values": 8 * 96}
REPLY_FIELDS = {"NUMBER": "reply.native",
                **{name: f"reply.{name.lower()}" for name in "LOST SQLSTATE TEXT WARNED N_VALUES VALUES".split()}}


def constants(file, first):
    """The names and values in the declaration that begins with this constant."""
    return re.findall(r"(\w+) = (-?\d+)", re.search(rf"int {first} = [^;]*", (SOURCES / file).read_text())[0])


def enumerated(file, name):
    """The values and names of an enum."""
    return enumerate(re.findall(r"\w+", re.search(rf"enum {name} {{([^}}]*)}}", (SOURCES / file).read_text())[1]))


def test_the_structures_are_as_java_expects():
    """Libtxcoord.java and Batcher.java repeat these layouts."""
    facts = [f"offsetof ({name}, {field}) == {at}" for name, fields in LAYOUT.items() for field, at in fields.items()]
    facts += ["(int32_t) TXC_DEFAULT_WAIT == -2", "sizeof (txc_error_info_t) == 48"]
    facts += [f"sizeof ((txc_sql_reply_t *) 0)->{field} == {size}" for field, size in REPLY_SIZES.items()]
    facts += [f"offsetof (txc_step_t, {REPLY_FIELDS.get(name, name.lower())}) == {at}"
              for name, at in constants("Libtxcoord.java", "LOST")]
    facts += [f"TXC_{name} == {value}" for name, value in constants("Libtxcoord.java", "OK")]
    facts += [f"TXC_DIALECT_{name} == {value}" for name, value in constants("Branch.java", "POSTGRESQL")]
    facts += [f"TXC_XA_{name} == {value}" for value, name in enumerated("Branch.java", "Call") if value]
    facts += [f"TXC_ORDER_{name} == {value}" for value, name in enumerated("Batcher.java", "Order") if value]
    facts += [f"TXC_{EVENT_PREFIXES.get(name, 'CALL')}_{name} == {value}"
              for value, name in enumerated("Batcher.java", "Event")]
    facts += ["sizeof (txc_batch_order_t) == 24", "sizeof (txc_batch_counts_t) == 32"]
    text = "#include <txcoord/txc_batcher.h>\n#include <txcoord/txc_steps.h>\n"
    text += "".join(f'_Static_assert ({fact}, "{fact}");\n' for fact in facts)
    subprocess.run(["cc", "-fsyntax-only", f"-I{TOP}/src/include", "-xc", "-"], input=text, text=True, check=True)


def test_the_rules_of_jta(tmp_path):
    path = jvm.javac(tmp_path, [f"{jvm.TESTS}/txcoord/{name}.java" for name in CLASSES], *jvm.JUNIT, *jvm.JDBC)
    with jvm.jdbc_cluster(rows=2, agents=("my", "xa")) as cluster:
        cluster.sections["xa"] = jvm.purse(cluster, "a") + jvm.purse(cluster, "b")
        cluster.start_daemons()
        poll(lambda: [rm["up"] for rm in cluster.rms().values()] == [True] * 3, 60, "all resource managers are up")
        jvm.junit(path, CLASSES, {**cluster.properties, "test.purses": cluster.folder})
