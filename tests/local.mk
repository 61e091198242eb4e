# make only builds the tests.  pytest finds and runs them (tests/run, contrib/check).
EXTRA_DIST += tests/run tests/pytest.ini tests/durations tests/go.mod tests/go.sum tests/lint/eslint.json \
	tests/lib/jars/pom.xml
EXTRA_DIST += $(wildcard $(foreach directory,tests tests/* tests/*/* tests/system/*/*, \
	$(addprefix $(srcdir)/$(directory)/*.,py java go ts cpp pml)))
EXTRA_DIST += tests/system/clients/node/package.json tests/system/clients/node/package-lock.json \
	tests/system/clients/node/bank_pg.prisma tests/system/clients/node/bank_my.prisma
EXTRA_DIST += tests/system/clients/tracing/requirements.txt tests/system/clients/tracing/shipping
EXTRA_DIST += tests/bench/boot tests/system/clients/java/txcoord tests/system/clients/ecosystem/requirements.txt \
	tests/system/clients/ecosystem/adapters tests/system/clients/ecosystem/artemis tests/system/clients/ecosystem/starter \
	tests/system/clients/ecosystem/batches tests/system/clients/ecosystem/calls tests/system/clients/propagation/adapters

.PHONY: check-programs
check-programs: all
	$(MAKE) $(AM_MAKEFLAGS) $(check_PROGRAMS) $(check_LTLIBRARIES)

# "make check" runs the quick tests.  The other modules are not even imported, because they need more packages.
CHECK_OPTIONS =
check-local:
	PYTHON='$(PYTHON)' $(srcdir)/tests/run -m quick $(CHECK_OPTIONS) \
		$$(grep -rl --include='test_*.py' 'pytest\.mark\.quick' $(srcdir)/tests | sort)

include tests/lib/local.mk
include tests/unit/local.mk
include tests/sim/local.mk
include tests/fuzz/local.mk
include tests/bank/local.mk
include tests/plugins/local.mk
include tests/system/local.mk
include tests/bench/local.mk
include tests/install/local.mk
