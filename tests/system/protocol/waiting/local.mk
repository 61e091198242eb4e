# Calls that wait for whatever is busy or changing hands, on real databases.
if HAVE_PGSQL
if HAVE_MYSQL
check_PROGRAMS += tests/system/protocol/waiting/callers tests/system/protocol/waiting/retries
endif
endif

waiting_cppflags = $(AM_CPPFLAGS) $(LIBPQ_CFLAGS) $(MYSQL_CFLAGS)
waiting_libs = src/libtxcoord/libtxcoord-pg.la src/libtxcoord/libtxcoord-mysql.la src/libtxcoord/libtxcoord.la \
	$(LIBPQ_LIBS) $(MYSQL_LIBS)

tests_system_protocol_waiting_callers_CPPFLAGS = $(waiting_cppflags)
tests_system_protocol_waiting_callers_LDADD = $(waiting_libs)
tests_system_protocol_waiting_retries_CPPFLAGS = $(waiting_cppflags)
tests_system_protocol_waiting_retries_LDADD = $(waiting_libs)
