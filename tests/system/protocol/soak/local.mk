# The soak, and the tests of its verdict.
EXTRA_DIST += tests/system/protocol/soak/soak
