# The rooms keep to themselves.
EXTRA_DIST += tests/unit/test_purity
TESTS += tests/unit/test_purity

# The flags of configure reach every program, library and plugin.
EXTRA_DIST += tests/unit/test_hardening
if HARDENED
PLAIN_TESTS += tests/unit/test_hardening
endif
