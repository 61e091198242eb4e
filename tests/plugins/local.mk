# The plugins on real servers.  test_versions.py runs them with other versions of the databases.

include tests/plugins/contract/local.mk
include tests/plugins/mysql/local.mk
include tests/plugins/pgsql/local.mk
