# Unit tests of src/libtxcoord-tx.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/libtxcoord-tx/test_tx_states tests/unit/libtxcoord-tx/test_tx_rms
endif
dist_check_SCRIPTS += tests/unit/libtxcoord-tx/test_tx_symbols

tests_unit_libtxcoord_tx_test_tx_states_SOURCES = tests/unit/libtxcoord-tx/test_tx_states.c \
	tests/unit/libtxcoord-tx/tx_world.c tests/unit/libtxcoord-tx/tx_world.h
tests_unit_libtxcoord_tx_test_tx_states_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_libtxcoord_tx_test_tx_states_LDADD = src/libtxcoord-tx/libxo.la $(CMOCKA_LIBS)

tests_unit_libtxcoord_tx_test_tx_rms_SOURCES = tests/unit/libtxcoord-tx/test_tx_rms.c \
	tests/unit/libtxcoord-tx/tx_world.c tests/unit/libtxcoord-tx/tx_world.h
tests_unit_libtxcoord_tx_test_tx_rms_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_libtxcoord_tx_test_tx_rms_LDADD = src/libtxcoord-tx/libxo.la $(CMOCKA_LIBS)
