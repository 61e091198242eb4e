# Unit tests of src/core/branch.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/core/branch/test_client_script_my tests/unit/core/branch/test_client_script_pg \
	tests/unit/core/branch/test_client_script_xa
endif

tests_unit_core_branch_test_client_script_my_SOURCES = tests/unit/core/branch/test_client_script_my.c tests/unit/test.h
tests_unit_core_branch_test_client_script_my_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_branch_test_client_script_my_LDADD = src/core/branch/libbranch.la src/base/libbase.la $(CMOCKA_LIBS)

tests_unit_core_branch_test_client_script_pg_SOURCES = tests/unit/core/branch/test_client_script_pg.c tests/unit/test.h
tests_unit_core_branch_test_client_script_pg_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_branch_test_client_script_pg_LDADD = src/core/branch/libbranch.la src/base/libbase.la $(CMOCKA_LIBS)

tests_unit_core_branch_test_client_script_xa_SOURCES = tests/unit/core/branch/test_client_script_xa.c tests/unit/test.h
tests_unit_core_branch_test_client_script_xa_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_branch_test_client_script_xa_LDADD = src/core/branch/libbranch.la src/base/libbase.la $(CMOCKA_LIBS)
