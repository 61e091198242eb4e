# Unit tests of tests/lib: the in-memory resource manager, and the checker of what the bank's clients were told.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/lib/test_mem_rm
endif

tests_unit_lib_test_mem_rm_SOURCES = tests/unit/lib/test_mem_rm.c
tests_unit_lib_test_mem_rm_CPPFLAGS = $(AM_CPPFLAGS) -DTEST_PLUGINS='"$(abs_top_builddir)/tests/lib"'
tests_unit_lib_test_mem_rm_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_lib_test_mem_rm_LDADD = $(CMOCKA_LIBS)
