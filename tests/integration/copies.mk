# Databases that fail over or do not answer, folders that are put back from copies, and the manual's procedures for all
# of that.
copies_suites = tests/integration/copies tests/integration/procedures tests/integration/failover \
	tests/integration/other_copies tests/integration/silent_databases tests/integration/early_prepare
if HAVE_PGSQL
if HAVE_MYSQL
PLAIN_TESTS += $(copies_suites)
endif
endif
EXTRA_DIST += $(copies_suites) tests/integration/takeover tests/lib/copies.py tests/lib/fates.py \
	tests/integration/topologies tests/lib/replicated.py
