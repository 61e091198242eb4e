# Unit tests of src/core/client.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/core/client/test_core_client tests/unit/core/client/test_core_ticket \
	tests/unit/core/client/test_core_enlisted tests/unit/core/client/test_core_snapshot \
	tests/unit/core/client/test_core_links tests/unit/core/client/test_core_batches \
	tests/unit/core/client/test_core_leader_search tests/unit/core/client/test_core_agent_lease
endif

tests_unit_core_client_test_core_client_SOURCES = tests/unit/core/client/test_core_client.c
tests_unit_core_client_test_core_client_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_client_test_core_client_LDADD = $(core_ldadd)

tests_unit_core_client_test_core_ticket_SOURCES = tests/unit/core/client/test_core_ticket.c
tests_unit_core_client_test_core_ticket_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_client_test_core_ticket_LDADD = $(core_ldadd)

app_rig = tests/unit/core/client/app_rig.c tests/unit/core/client/app_rig.h

tests_unit_core_client_test_core_enlisted_SOURCES = tests/unit/core/client/test_core_enlisted.c $(app_rig)
tests_unit_core_client_test_core_enlisted_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_client_test_core_enlisted_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=script_pg,--wrap=script_probably_reads
tests_unit_core_client_test_core_enlisted_LDADD = src/core/client/libclient.la src/wire/libwire.la $(CMOCKA_LIBS)

tests_unit_core_client_test_core_snapshot_SOURCES = tests/unit/core/client/test_core_snapshot.c $(app_rig)
tests_unit_core_client_test_core_snapshot_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_client_test_core_snapshot_LDADD = src/core/client/libclient.la src/wire/libwire.la $(CMOCKA_LIBS)

tests_unit_core_client_test_core_batches_SOURCES = tests/unit/core/client/test_core_batches.c $(app_rig)
tests_unit_core_client_test_core_batches_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_client_test_core_batches_LDADD = src/core/client/libclient.la src/wire/libwire.la $(CMOCKA_LIBS)

tests_unit_core_client_test_core_links_SOURCES = tests/unit/core/client/test_core_links.c $(app_rig)
tests_unit_core_client_test_core_links_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_client_test_core_links_LDADD = src/core/client/libclient.la src/wire/libwire.la $(CMOCKA_LIBS)

tests_unit_core_client_test_core_leader_search_SOURCES = tests/unit/core/client/test_core_leader_search.c $(app_rig)
tests_unit_core_client_test_core_leader_search_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_client_test_core_leader_search_LDADD = src/core/client/libclient.la src/wire/libwire.la $(CMOCKA_LIBS)

tests_unit_core_client_test_core_agent_lease_SOURCES = tests/unit/core/client/test_core_agent_lease.c $(app_rig)
tests_unit_core_client_test_core_agent_lease_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_client_test_core_agent_lease_LDADD = src/core/client/libclient.la src/wire/libwire.la $(CMOCKA_LIBS)
