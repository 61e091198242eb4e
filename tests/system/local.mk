# The C programs of the system tests.  tests/conftest.py says how to write such a test.

include tests/system/connections/local.mk
include tests/system/crashes/local.mk
include tests/system/documentation/local.mk
include tests/system/enlist/local.mk
include tests/system/library/local.mk
include tests/system/names/local.mk
include tests/system/python/local.mk
include tests/system/setup/local.mk
include tests/system/soak/local.mk
include tests/system/tools/local.mk
include tests/system/transactions/local.mk
include tests/system/upgrade/local.mk
include tests/system/xopen/local.mk
