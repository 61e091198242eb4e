"""Runs the JUnit tests of the Java transaction manager, with a coordinator, MariaDB and two XA resources."""
import os
import subprocess

import jvm
from cluster import poll
from paths import TOP
from programs import run

CLASSES = ["TransactionManagerTest", "SqlCallbacksTest"]
LAYOUT = {
    "txc_tx_options_t": {"timeout_ms": 0, "recorded": 16},
    "txc_sql_reply_t": {"lost": 0, "native": 4, "sqlstate": 8, "tag": 16, "text": 80, "warned": 336, "n_values": 340,
                        "values": 344, "values[1]": 440, "values[7]": 1016},
    "txc_branch_name_t": {"gtrid": "sizeof (long)", "bqual": "sizeof (long) + 65"},
}


def test_the_structures_are_as_java_expects():
    """Libtxcoord.java repeats these layouts. The library would read beyond a structure that has grown."""
    facts = [f"offsetof ({name}, {field}) == {at}" for name, fields in LAYOUT.items() for field, at in fields.items()]
    facts += ["sizeof (txc_tx_options_t) <= 64", "sizeof (txc_enlist_driver_t) == 10 * sizeof (void *)"]
    text = "#include <txcoord/txc_enlist.h>\n" + "".join(f'_Static_assert ({fact}, "{fact}");\n' for fact in facts)
    subprocess.run(["cc", "-fsyntax-only", f"-I{TOP}/src/include", "-xc", "-"], input=text, text=True, check=True)


def purse(cluster, name):
    os.mkdir(cluster.path(name))
    return f"""    {name}
        plugin = xa
        switch = "{cluster.build}/tests/lib/.libs/txc_file_xa.so"
        symbol = file_xa
        open_info = "{cluster.path(name)}"
"""


def test_the_rules_of_jta(tmp_path):
    path = jvm.javac(tmp_path, [f"{jvm.TESTS}/txcoord/{name}.java" for name in CLASSES], *jvm.JUNIT, *jvm.JDBC)
    with jvm.jdbc_cluster(rows=2, agents=("my", "xa")) as cluster:
        cluster.sections["xa"] = purse(cluster, "a") + purse(cluster, "b")
        cluster.start_daemons()
        poll(lambda: [rm["up"] for rm in cluster.rms().values()] == [True] * 3, 60, "all resource managers are up")
        jvm.junit(path, CLASSES, {**cluster.properties, "test.purses": cluster.folder})


def test_the_reference_builds_without_a_warning():
    run("make", "javadoc")
