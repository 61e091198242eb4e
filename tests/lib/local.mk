# tests/lib: what several subjects use.
noinst_LTLIBRARIES += tests/lib/libfakedisk.la
tests_lib_libfakedisk_la_SOURCES = tests/lib/fake_disk.c tests/lib/fake_disk.h

# Preloaded into daemons under test.  (A path, wherever it leads, makes libtool build what can be loaded.)
check_LTLIBRARIES += tests/lib/txc_bad_disk.la tests/lib/txc_scripted_xa.la tests/lib/txc_file_xa.la
tests_lib_txc_bad_disk_la_SOURCES = tests/lib/bad_disk.c
tests_lib_txc_bad_disk_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version -shared -rpath /nowhere

# An in-memory resource manager with faults on demand.
check_LTLIBRARIES += tests/lib/mem/txc_rm_mem.la
tests_lib_mem_txc_rm_mem_la_SOURCES = \
	tests/lib/mem/mem.h tests/lib/mem/mem_fault.c tests/lib/mem/mem_file.c \
	tests/lib/mem/mem_markers.c tests/lib/mem/mem_participants.c tests/lib/mem/mem_sessions.c \
	tests/lib/mem/mem_statement.c tests/lib/mem/mem_store.c tests/lib/mem/mem_switch.c
tests_lib_mem_txc_rm_mem_la_LIBADD = src/base/libbase.la
tests_lib_mem_txc_rm_mem_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version -shared -rpath /nowhere

# The same resource manager without markers, like an XA switch.
check_LTLIBRARIES += tests/lib/mem/txc_rm_unmarked.la
tests_lib_mem_txc_rm_unmarked_la_SOURCES = $(tests_lib_mem_txc_rm_mem_la_SOURCES)
tests_lib_mem_txc_rm_unmarked_la_CPPFLAGS = $(AM_CPPFLAGS) -DMEM_HAS_MARKERS=0
tests_lib_mem_txc_rm_unmarked_la_LIBADD = $(tests_lib_mem_txc_rm_mem_la_LIBADD)
tests_lib_mem_txc_rm_unmarked_la_LDFLAGS = $(tests_lib_mem_txc_rm_mem_la_LDFLAGS)

EXTRA_DIST += tests/lib/control.h tests/lib/last.h tests/lib/mode.h tests/lib/one_statement.h tests/lib/pace.h

# A vendor's XA switch, as tests want it.
tests_lib_txc_scripted_xa_la_SOURCES = tests/lib/scripted_xa.c tests/lib/scripted_xa.h
tests_lib_txc_scripted_xa_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version -shared -rpath /nowhere

# A resource manager with an XA switch that keeps what it is given.
tests_lib_txc_file_xa_la_SOURCES = tests/lib/file_xa.c tests/lib/file_xa.h
tests_lib_txc_file_xa_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version -shared -rpath /nowhere

if HAVE_CMOCKA
noinst_LTLIBRARIES += tests/lib/libfakepeer.la
endif

tests_lib_libfakepeer_la_SOURCES = tests/lib/fake_peer.c tests/lib/fake_peer.h
