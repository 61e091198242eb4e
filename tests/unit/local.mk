# Unit tests: cmocka programs, in a directory for each directory of src.  The scripts here check the whole tree.
# The programs that start threads; contrib/check runs these under ThreadSanitizer too.
TSAN_TESTS =
EXTRA_DIST += tests/unit/tsan.supp

# For contrib/check.
.PHONY: print-tsan-tests print-plain-tests print-quick-tests print-quick-programs print-system-programs
print-tsan-tests:
	@echo $(TSAN_TESTS)
# The suites "copies" and "group" contain the two tests that are left out here.
print-plain-tests:
	@echo $(filter-out tests/system/failover/copies tests/system/replication/kills,$(PLAIN_TESTS))
# The longest tests come first, so that the short ones run beside them.  test_reference needs doxygen.
print-quick-tests:
	@echo tests/system/replication/kills tests/sim/short.sh tests/plugins/contract/plugin_contract \
		$(filter-out tests/unit/test_reference,$(filter tests/unit/%,$(TESTS)))
print-quick-programs:
	@echo tests/sim/txsim tests/bank/bank_load tests/plugins/contract/rm_contract $(filter tests/unit/%,$(check_PROGRAMS))
print-system-programs:
	@echo $(filter tests/bank/% tests/plugins/% tests/system/%,$(check_PROGRAMS))

if HARDENED
PLAIN_TESTS += tests/unit/test_hardening
endif
dist_check_SCRIPTS += tests/unit/test_documentation
TESTS += tests/unit/test_documentation tests/unit/test_purity
EXTRA_DIST += tests/unit/test_purity tests/unit/test_hardening

include tests/unit/base/local.mk
include tests/unit/core/local.mk
include tests/unit/daemon/local.mk
include tests/unit/lib/local.mk
include tests/unit/libtxcoord/local.mk
include tests/unit/libtxcoord-tx/local.mk
include tests/unit/log/local.mk
include tests/unit/net/local.mk
include tests/unit/plugins/local.mk
include tests/unit/tools/local.mk
include tests/unit/txagent/local.mk
include tests/unit/txcoord/local.mk
include tests/unit/txsql/local.mk
include tests/unit/wire/local.mk
