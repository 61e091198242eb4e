# SPDX-License-Identifier: Apache-2.0
"""SCHEMA_VERSION rises with each change of the SQL that txctl setup runs, so that a stored version tells the truth."""
import hashlib
import re
from pathlib import Path

import pytest

from paths import TOP

pytestmark = pytest.mark.quick

FILES = "postgresql/schema.sql", "mariadb/tables.sql", "mariadb/procedures.sql", "mariadb/binlog.sql"
# The line of a released version never changes.
DIGESTS = {3: "7046f37df5815116", 4: "ec6a349fceee7dd9"}


def script():
    return "".join(Path(TOP, "sql", name).read_text(encoding="utf-8") for name in FILES)


def digest(sql):
    """Comments and spaces do not count."""
    return hashlib.sha256(" ".join(re.sub(r"-- .*|--$", "", sql, flags=re.MULTILINE).split()).encode()).hexdigest()[:16]


def schema_version():
    header = Path(TOP, "src/base/version.h").read_text(encoding="utf-8")
    name = re.search(r"SCHEMA_VERSION = (\w+)", header)[1]
    return int(re.search(rf"{name} = (\d+)", header)[1])


def test_the_sql_is_that_of_its_version():
    assert DIGESTS.get(schema_version()) == digest(script()), \
        f"sql/ has changed: its digest is {digest(script())}; if its version is released, also raise SCHEMA_VERSION"


def test_the_file_for_postgresql_stores_this_version_and_refuses_later_ones():
    assert f"version() RETURNS int LANGUAGE sql AS 'SELECT 1 /* version {schema_version()} */'" in script()
    assert f"to_regproc('txcoord.version')) > {schema_version()} THEN" in script()


def test_a_procedure_for_mariadb_has_this_version_in_its_name():
    assert f"CREATE PROCEDURE txcoord_version_{schema_version()} " in script()


def test_control_a_changed_statement_is_noticed_but_a_comment_is_not():
    assert digest(script().replace("NOT NULL", "NULL", 1)) != digest(script()) == digest(script() + "-- A remark.\n")
