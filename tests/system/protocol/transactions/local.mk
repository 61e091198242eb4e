# The ways in which a transaction commits, rolls back or is refused, on real databases.
if HAVE_PGSQL
if HAVE_MYSQL
check_PROGRAMS += tests/system/protocol/transactions/oneshots
check_PROGRAMS += tests/system/protocol/transactions/reader
endif
endif

tests_system_protocol_transactions_oneshots_SOURCES = tests/system/protocol/transactions/oneshots.c
tests_system_protocol_transactions_oneshots_CFLAGS = $(AM_CFLAGS) $(JANSSON_CFLAGS)
tests_system_protocol_transactions_oneshots_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=list_queues_add,--wrap=list_queues_gather
tests_system_protocol_transactions_oneshots_LDADD = src/libtxcoord/libclient.la src/net/libnet.la src/wire/libwire.la \
	$(JANSSON_LIBS)

tests_system_protocol_transactions_reader_SOURCES = tests/system/protocol/transactions/reader.c
tests_system_protocol_transactions_reader_CFLAGS = $(AM_CFLAGS) $(JANSSON_CFLAGS)
tests_system_protocol_transactions_reader_LDADD = src/libtxcoord/libtxcoord.la $(JANSSON_LIBS)
