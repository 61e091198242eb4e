# Unit tests of src/log.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/log/test_log tests/unit/log/test_log_damage tests/unit/log/test_log_store
endif

LOG_LDADD = tests/lib/libfakedisk.la src/log/liblog.la src/core/libcore.la src/base/libbase.la $(CMOCKA_LIBS)
LOG_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/tests/lib
LOG_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)

tests_unit_log_test_log_store_SOURCES = tests/unit/log/test_log_store.c tests/unit/log/log_model.c \
	tests/unit/log/log_model.h
tests_unit_log_test_log_store_CPPFLAGS = $(LOG_CPPFLAGS)
tests_unit_log_test_log_store_CFLAGS = $(LOG_CFLAGS)
tests_unit_log_test_log_store_LDADD = $(LOG_LDADD)

tests_unit_log_test_log_SOURCES = tests/unit/log/test_log.c
tests_unit_log_test_log_CPPFLAGS = $(LOG_CPPFLAGS)
tests_unit_log_test_log_CFLAGS = $(LOG_CFLAGS)
tests_unit_log_test_log_LDADD = $(LOG_LDADD)

tests_unit_log_test_log_damage_SOURCES = tests/unit/log/test_log_damage.c
tests_unit_log_test_log_damage_CPPFLAGS = $(LOG_CPPFLAGS)
tests_unit_log_test_log_damage_CFLAGS = $(LOG_CFLAGS)
tests_unit_log_test_log_damage_LDADD = $(LOG_LDADD)
