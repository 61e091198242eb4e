# The ways in which a transaction commits, rolls back or is refused, on real databases.
if HAVE_PGSQL
if HAVE_MYSQL
TESTS += tests/system/transactions/test_one_phase.py tests/system/transactions/test_three_phase.py \
	tests/system/transactions/test_last_resource.py tests/system/transactions/test_sessions.py
PLAIN_TESTS += tests/system/transactions/test_early_prepare.py tests/system/transactions/test_bad_input.py \
	tests/system/transactions/test_deadlocks.py tests/system/transactions/endings
endif
endif
EXTRA_DIST += tests/system/transactions/test_early_prepare.py tests/system/transactions/test_one_phase.py \
	tests/system/transactions/test_deadlocks.py tests/system/transactions/test_bad_input.py \
	tests/system/transactions/test_three_phase.py tests/system/transactions/test_last_resource.py \
	tests/system/transactions/endings tests/system/transactions/test_sessions.py
