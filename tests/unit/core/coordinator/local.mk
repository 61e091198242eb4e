# Unit tests of src/core/coordinator.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/core/coordinator/test_core_past \
	tests/unit/core/coordinator/test_core_participant tests/unit/core/coordinator/test_core_replica \
	tests/unit/core/coordinator/test_core_last tests/unit/core/coordinator/test_core_leader \
	tests/unit/core/coordinator/test_core_told tests/unit/core/coordinator/test_core_deadlock \
	tests/unit/core/coordinator/test_core_sweep tests/unit/core/coordinator/test_core_snapshots \
	tests/unit/core/coordinator/test_core_presumed_abort tests/unit/core/coordinator/test_core_closed \
	tests/unit/core/coordinator/test_core_identity tests/unit/core/coordinator/test_core_damage \
	tests/unit/core/coordinator/test_core_barrier tests/unit/core/coordinator/test_core_by_hand \
	tests/unit/core/coordinator/test_core_time_outs tests/unit/core/coordinator/test_core_key_holders \
	tests/unit/core/coordinator/test_core_abandoned
endif

tests_unit_core_coordinator_test_core_last_SOURCES = tests/unit/core/coordinator/test_core_last.c
tests_unit_core_coordinator_test_core_last_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_last_LDADD = $(core_ldadd)

tests_unit_core_coordinator_test_core_replica_SOURCES = tests/unit/core/coordinator/test_core_replica.c
tests_unit_core_coordinator_test_core_replica_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_replica_LDADD = $(core_ldadd)

tests_unit_core_coordinator_test_core_deadlock_SOURCES = tests/unit/core/coordinator/test_core_deadlock.c
tests_unit_core_coordinator_test_core_deadlock_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_deadlock_LDADD = $(core_ldadd)

tests_unit_core_coordinator_test_core_told_SOURCES = tests/unit/core/coordinator/test_core_told.c
tests_unit_core_coordinator_test_core_told_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_told_LDADD = $(core_ldadd)

tests_unit_core_coordinator_test_core_leader_SOURCES = tests/unit/core/coordinator/test_core_leader.c \
	tests/unit/test.h
tests_unit_core_coordinator_test_core_leader_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_leader_LDADD = $(core_ldadd)

tests_unit_core_coordinator_test_core_past_SOURCES = tests/unit/core/coordinator/test_core_past.c tests/unit/test.h
tests_unit_core_coordinator_test_core_past_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_past_LDADD = $(core_ldadd)

tests_unit_core_coordinator_test_core_participant_SOURCES = tests/unit/core/coordinator/test_core_participant.c
tests_unit_core_coordinator_test_core_participant_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_participant_LDADD = $(core_ldadd)

tests_unit_core_coordinator_test_core_sweep_SOURCES = tests/unit/core/coordinator/test_core_sweep.c \
	tests/unit/core/coordinator/played.h tests/unit/test.h
tests_unit_core_coordinator_test_core_sweep_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_sweep_LDADD = src/core/coordinator/libcoordinator.la src/core/paxos/libpaxos.la \
	src/core/kv/libkv.la src/wire/libwire.la src/core/protocol/libprotocol.la src/base/libbase.la \
	$(PROTOBUF_C_LIBS) $(CMOCKA_LIBS)

tests_unit_core_coordinator_test_core_snapshots_SOURCES = tests/unit/core/coordinator/test_core_snapshots.c \
	tests/unit/core/coordinator/played.h tests/unit/test.h
tests_unit_core_coordinator_test_core_snapshots_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_snapshots_LDADD = $(tests_unit_core_coordinator_test_core_sweep_LDADD)

tests_unit_core_coordinator_test_core_presumed_abort_SOURCES = tests/unit/core/coordinator/test_core_presumed_abort.c \
	tests/unit/core/coordinator/played.h tests/unit/test.h
tests_unit_core_coordinator_test_core_presumed_abort_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_presumed_abort_LDADD = $(tests_unit_core_coordinator_test_core_sweep_LDADD)

tests_unit_core_coordinator_test_core_closed_SOURCES = tests/unit/core/coordinator/test_core_closed.c \
	tests/unit/core/coordinator/played.h tests/unit/test.h
tests_unit_core_coordinator_test_core_closed_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_closed_LDADD = $(tests_unit_core_coordinator_test_core_sweep_LDADD)

tests_unit_core_coordinator_test_core_identity_SOURCES = tests/unit/core/coordinator/test_core_identity.c \
	tests/unit/core/coordinator/played.h tests/unit/test.h
tests_unit_core_coordinator_test_core_identity_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_identity_LDADD = $(tests_unit_core_coordinator_test_core_sweep_LDADD)

tests_unit_core_coordinator_test_core_damage_SOURCES = tests/unit/core/coordinator/test_core_damage.c \
	tests/unit/core/coordinator/played.h tests/unit/test.h
tests_unit_core_coordinator_test_core_damage_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_damage_LDADD = $(tests_unit_core_coordinator_test_core_sweep_LDADD)

tests_unit_core_coordinator_test_core_barrier_SOURCES = tests/unit/core/coordinator/test_core_barrier.c \
	tests/unit/core/coordinator/played.h tests/unit/test.h
tests_unit_core_coordinator_test_core_barrier_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_barrier_LDADD = $(tests_unit_core_coordinator_test_core_sweep_LDADD)

tests_unit_core_coordinator_test_core_by_hand_SOURCES = tests/unit/core/coordinator/test_core_by_hand.c \
	tests/unit/core/coordinator/played.h tests/unit/test.h
tests_unit_core_coordinator_test_core_by_hand_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_by_hand_LDADD = $(tests_unit_core_coordinator_test_core_sweep_LDADD)

tests_unit_core_coordinator_test_core_time_outs_SOURCES = tests/unit/core/coordinator/test_core_time_outs.c \
	tests/unit/core/coordinator/played.h tests/unit/test.h
tests_unit_core_coordinator_test_core_time_outs_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_time_outs_LDADD = $(tests_unit_core_coordinator_test_core_sweep_LDADD)

tests_unit_core_coordinator_test_core_key_holders_SOURCES = tests/unit/core/coordinator/test_core_key_holders.c \
	tests/unit/core/coordinator/played.h tests/unit/test.h
tests_unit_core_coordinator_test_core_key_holders_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_key_holders_LDADD = $(tests_unit_core_coordinator_test_core_sweep_LDADD)

tests_unit_core_coordinator_test_core_abandoned_SOURCES = tests/unit/core/coordinator/test_core_abandoned.c \
	tests/unit/core/coordinator/played.h tests/unit/test.h
tests_unit_core_coordinator_test_core_abandoned_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_coordinator_test_core_abandoned_LDADD = $(tests_unit_core_coordinator_test_core_sweep_LDADD)
