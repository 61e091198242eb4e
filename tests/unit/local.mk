# Unit tests: cmocka programs, in a directory for each directory of src.  The scripts here check the whole tree.
EXTRA_DIST += tests/unit/tsan.supp tests/unit/test_documentation tests/unit/test_purity tests/unit/test_hardening

include tests/unit/base/local.mk
include tests/unit/core/local.mk
include tests/unit/daemon/local.mk
include tests/unit/dialect/local.mk
include tests/unit/lib/local.mk
include tests/unit/libtxcoord/local.mk
include tests/unit/libtxcoord-tx/local.mk
include tests/unit/log/local.mk
include tests/unit/net/local.mk
include tests/unit/plugins/local.mk
include tests/unit/admin/local.mk
include tests/unit/txagent/local.mk
include tests/unit/txcoord/local.mk
include tests/unit/txsql/local.mk
include tests/unit/wire/local.mk
