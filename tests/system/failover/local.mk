# Databases that fail over or do not answer, standby agents, and directories that are put back from copies.
if HAVE_PGSQL
if HAVE_MYSQL
PLAIN_TESTS += tests/system/failover/copies tests/system/failover/test_failover.py \
	tests/system/failover/test_other_copies.py tests/system/failover/test_silent_databases.py \
	tests/system/failover/test_read_only_members.py
endif
endif
EXTRA_DIST += tests/system/failover/prepare_and_wait.py
EXTRA_DIST += tests/system/failover/copies tests/system/failover/test_failover.py \
	tests/system/failover/test_other_copies.py tests/system/failover/test_silent_databases.py \
	tests/system/failover/test_read_only_members.py tests/system/failover/test_takeover.py tests/system/failover/topologies
