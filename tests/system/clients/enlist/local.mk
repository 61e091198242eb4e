# Enlisted connections, on real databases.
if HAVE_PGSQL
if HAVE_MYSQL
check_PROGRAMS += tests/system/clients/enlist/enlist_calls tests/system/clients/enlist/enlist_misuse tests/system/clients/enlist/enlist_lost \
	tests/system/clients/enlist/enlist_borrowed tests/system/clients/enlist/enlist_steps \
	tests/system/clients/enlist/enlist_savepoint \
	tests/system/clients/enlist/enlist_commands
endif
endif

tests_system_clients_enlist_enlist_calls_SOURCES = tests/system/clients/enlist/enlist_calls.c tests/system/clients/enlist/enlist_driver.c \
	tests/system/clients/enlist/enlist_driver.h tests/system/clients/enlist/enlist_fixture.c tests/system/clients/enlist/enlist_fixture.h
tests_system_clients_enlist_enlist_calls_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir) $(LIBPQ_CFLAGS) $(MYSQL_CFLAGS)
tests_system_clients_enlist_enlist_calls_LDADD = src/libtxcoord/libtxcoord-pg.la src/libtxcoord/libtxcoord-mysql.la \
	src/libtxcoord/libtxcoord.la $(LIBPQ_LIBS) $(MYSQL_LIBS)

tests_system_clients_enlist_enlist_misuse_SOURCES = tests/system/clients/enlist/enlist_misuse.c tests/system/clients/enlist/enlist_driver.c \
	tests/system/clients/enlist/enlist_driver.h tests/system/clients/enlist/enlist_fixture.c tests/system/clients/enlist/enlist_fixture.h
tests_system_clients_enlist_enlist_misuse_CPPFLAGS = $(tests_system_clients_enlist_enlist_calls_CPPFLAGS)
tests_system_clients_enlist_enlist_misuse_LDADD = $(tests_system_clients_enlist_enlist_calls_LDADD)

tests_system_clients_enlist_enlist_lost_SOURCES = tests/system/clients/enlist/enlist_lost.c tests/system/clients/enlist/enlist_driver.c \
	tests/system/clients/enlist/enlist_driver.h tests/system/clients/enlist/enlist_fixture.c tests/system/clients/enlist/enlist_fixture.h
tests_system_clients_enlist_enlist_lost_CPPFLAGS = $(tests_system_clients_enlist_enlist_calls_CPPFLAGS)
tests_system_clients_enlist_enlist_lost_LDADD = $(tests_system_clients_enlist_enlist_calls_LDADD)

tests_system_clients_enlist_enlist_steps_SOURCES = tests/system/clients/enlist/enlist_steps.c tests/system/clients/enlist/enlist_driver.c \
	tests/system/clients/enlist/enlist_driver.h tests/system/clients/enlist/enlist_fixture.c tests/system/clients/enlist/enlist_fixture.h
tests_system_clients_enlist_enlist_steps_CPPFLAGS = $(tests_system_clients_enlist_enlist_calls_CPPFLAGS)
tests_system_clients_enlist_enlist_steps_LDADD = $(tests_system_clients_enlist_enlist_calls_LDADD)

tests_system_clients_enlist_enlist_borrowed_SOURCES = tests/system/clients/enlist/enlist_borrowed.c tests/system/clients/enlist/enlist_driver.c \
	tests/system/clients/enlist/enlist_driver.h tests/system/clients/enlist/enlist_fixture.c tests/system/clients/enlist/enlist_fixture.h
tests_system_clients_enlist_enlist_borrowed_CPPFLAGS = $(tests_system_clients_enlist_enlist_calls_CPPFLAGS)
tests_system_clients_enlist_enlist_borrowed_LDADD = $(tests_system_clients_enlist_enlist_calls_LDADD)

tests_system_clients_enlist_enlist_commands_SOURCES = tests/system/clients/enlist/enlist_commands.c \
	tests/system/clients/enlist/enlist_fixture.c tests/system/clients/enlist/enlist_fixture.h
tests_system_clients_enlist_enlist_commands_CPPFLAGS = $(tests_system_clients_enlist_enlist_calls_CPPFLAGS)
tests_system_clients_enlist_enlist_commands_LDADD = $(tests_system_clients_enlist_enlist_calls_LDADD)

tests_system_clients_enlist_enlist_savepoint_SOURCES = tests/system/clients/enlist/enlist_savepoint.c \
	tests/system/clients/enlist/enlist_fixture.c tests/system/clients/enlist/enlist_fixture.h
tests_system_clients_enlist_enlist_savepoint_CPPFLAGS = $(tests_system_clients_enlist_enlist_calls_CPPFLAGS)
tests_system_clients_enlist_enlist_savepoint_LDADD = $(tests_system_clients_enlist_enlist_calls_LDADD)
