# tests/bench: built by `make bench`, run by tests/bench/run.
EXTRA_PROGRAMS = tests/bench/transfers
tests_bench_transfers_SOURCES = tests/bench/transfers.c
tests_bench_transfers_LDADD = src/libtxcoord/libtxcoord.la
tests_bench_transfers_CPPFLAGS = $(AM_CPPFLAGS)
if HAVE_LIBPQ
if HAVE_MYSQL
tests_bench_transfers_SOURCES += tests/bench/own.c tests/bench/own.h
tests_bench_transfers_CPPFLAGS += -DBENCH_OWN $(LIBPQ_CFLAGS) $(MYSQL_CFLAGS)
tests_bench_transfers_LDADD += src/libtxcoord/libtxcoord-pg.la src/libtxcoord/libtxcoord-mysql.la $(LIBPQ_LIBS) $(MYSQL_LIBS)
endif
endif
EXTRA_PROGRAMS += tests/bench/arrivals
tests_bench_arrivals_SOURCES = tests/bench/arrivals.c
tests_bench_arrivals_LDADD = src/libtxcoord/libtxcoord.la -lm
EXTRA_PROGRAMS += tests/bench/held
tests_bench_held_SOURCES = tests/bench/held.c
tests_bench_held_LDADD = src/libtxcoord/libtxcoord.la
EXTRA_PROGRAMS += tests/bench/latency
tests_bench_latency_SOURCES = tests/bench/latency.c
tests_bench_latency_LDADD = src/libtxcoord/libtxcoord.la
EXTRA_PROGRAMS += tests/bench/snapshots
tests_bench_snapshots_SOURCES = tests/bench/snapshots.c
tests_bench_snapshots_LDADD = src/libtxcoord/libtxcoord.la
EXTRA_PROGRAMS += tests/bench/kv
tests_bench_kv_SOURCES = tests/bench/kv.c
tests_bench_kv_LDADD = src/libtxcoord/libtxcoord.la
EXTRA_PROGRAMS += tests/bench/outcomes
tests_bench_outcomes_SOURCES = tests/bench/outcomes.c
tests_bench_outcomes_LDADD = src/wire/libwire.la src/core/libcore.la src/base/libbase.la
EXTRA_PROGRAMS += tests/bench/decisions
tests_bench_decisions_SOURCES = tests/bench/decisions.c
tests_bench_decisions_CFLAGS = $(AM_CFLAGS) $(ZMQ_CFLAGS)
tests_bench_decisions_LDADD = src/net/libnet.la src/wire/libwire.la src/core/libcore.la src/base/libbase.la $(ZMQ_LIBS)
EXTRA_PROGRAMS += tests/bench/replicated_log_floor
tests_bench_replicated_log_floor_SOURCES = tests/bench/replicated_log_floor.c
tests_bench_replicated_log_floor_CFLAGS = $(AM_CFLAGS) $(ZMQ_CFLAGS) -Wno-conversion
tests_bench_replicated_log_floor_LDADD = src/log/liblog.la src/base/libbase.la $(ZMQ_LIBS)
if HAVE_PGSQL
if HAVE_MYSQL
EXTRA_PROGRAMS += tests/bench/naive_2pc
tests_bench_naive_2pc_SOURCES = tests/bench/naive_2pc.c
tests_bench_naive_2pc_CFLAGS = $(AM_CFLAGS) $(LIBPQ_CFLAGS) $(MYSQL_CFLAGS) $(ZMQ_CFLAGS) -Wno-conversion -Wno-shadow
tests_bench_naive_2pc_LDADD = $(LIBPQ_LIBS) $(MYSQL_LIBS) $(ZMQ_LIBS)
EXTRA_PROGRAMS += tests/bench/orders
tests_bench_orders_SOURCES = tests/bench/orders.c tests/bench/terminal.c tests/bench/terminal.h
tests_bench_orders_CPPFLAGS = $(AM_CPPFLAGS) $(LIBPQ_CFLAGS) $(MYSQL_CFLAGS)
tests_bench_orders_LDADD = src/libtxcoord/libtxcoord-pg.la src/libtxcoord/libtxcoord-mysql.la \
	src/libtxcoord/libtxcoord.la $(LIBPQ_LIBS) $(MYSQL_LIBS)
EXTRA_PROGRAMS += tests/bench/loads/load
tests_bench_loads_load_SOURCES = tests/bench/loads/load.c
tests_bench_loads_load_CPPFLAGS = $(tests_bench_orders_CPPFLAGS)
tests_bench_loads_load_LDADD = src/libtxcoord-tx/libtxcoord-tx-pg.la src/libtxcoord-tx/libtxcoord-tx-mysql.la \
	src/libtxcoord-tx/libtxcoord-tx.la $(tests_bench_orders_LDADD)
EXTRA_PROGRAMS += tests/bench/loads/batches
tests_bench_loads_batches_SOURCES = tests/bench/loads/batches.c
tests_bench_loads_batches_CPPFLAGS = $(tests_bench_orders_CPPFLAGS)
tests_bench_loads_batches_LDADD = $(tests_bench_orders_LDADD)
EXTRA_PROGRAMS += tests/bench/decision_logger
tests_bench_decision_logger_SOURCES = tests/bench/decision_logger.c
tests_bench_decision_logger_CFLAGS = $(AM_CFLAGS) $(ZMQ_CFLAGS)
tests_bench_decision_logger_LDADD = $(ZMQ_LIBS)
endif
endif
EXTRA_DIST += tests/bench/budgets.json tests/bench/run tests/bench/run_etcd $(etcd_sources)
CLEANFILES += $(EXTRA_PROGRAMS)

# tests/go.mod names the client of etcd.
etcd_sources = tests/bench/etcd.go tests/bench/etcd_kv.go tests/bench/etcd_puts.go
tests/bench/etcd_kv tests/bench/etcd_puts: $(etcd_sources)
	GOWORK=off go build -C $(srcdir)/tests -o $(abs_builddir)/$@ bench/$(@F).go bench/etcd.go
CLEANFILES += tests/bench/etcd_kv tests/bench/etcd_puts

# After all, not beside it: both would make the same libraries at the same time.  The simulator counts what `latency` is
# set against.
.PHONY: bench
EXTRA_LTLIBRARIES = tests/bench/slow_fsync.la
tests_bench_slow_fsync_la_SOURCES = tests/bench/slow_fsync.c
tests_bench_slow_fsync_la_LDFLAGS = -module -avoid-version -shared -rpath /nowhere
CLEANFILES += $(EXTRA_LTLIBRARIES)

bench: all
	$(MAKE) $(AM_MAKEFLAGS) $(EXTRA_PROGRAMS) $(EXTRA_LTLIBRARIES) tests/sim/txsim
