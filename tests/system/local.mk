# The C programs of the system tests.  tests/conftest.py says how to write such a test.

include tests/system/clients/connections/local.mk
include tests/system/protocol/crashes/local.mk
include tests/system/operations/documentation/local.mk
include tests/system/clients/enlist/local.mk
include tests/system/clients/library/local.mk
include tests/system/protocol/kv/local.mk
include tests/system/clients/python/local.mk
include tests/system/operations/setup/local.mk
include tests/system/protocol/soak/local.mk
include tests/system/operations/tools/local.mk
include tests/system/protocol/transactions/local.mk
include tests/system/packaging/upgrade/local.mk
include tests/system/protocol/waiting/local.mk
include tests/system/clients/xopen/local.mk
