# The plugins on real servers.  "contrib/check versions" runs them with other versions of the databases.
EXTRA_DIST += tests/plugins/versions

include tests/plugins/contract/local.mk
include tests/plugins/mysql/local.mk
include tests/plugins/pgsql/local.mk
