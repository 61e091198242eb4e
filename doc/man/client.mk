# The manual pages of library and tools, and an example that compiles.
dist_man_MANS += doc/man/libtxcoord.3 doc/man/txctl.8 doc/man/txcoord-cluster.cfg.5 doc/man/txsql.1
dist_man_MANS += doc/man/txcoord-keyring.5

check_PROGRAMS += doc/examples/transfer doc/examples/last_resource
doc_examples_transfer_SOURCES = doc/examples/transfer.c
doc_examples_last_resource_SOURCES = doc/examples/last_resource.c
doc_examples_last_resource_LDADD = src/libtxcoord/libtxcoord.la
doc_examples_transfer_LDADD = src/libtxcoord/libtxcoord.la
check_PROGRAMS += doc/examples/snapshot doc/examples/tutorial
doc_examples_tutorial_SOURCES = doc/examples/tutorial.c
doc_examples_tutorial_LDADD = src/libtxcoord/libtxcoord.la
doc_examples_snapshot_SOURCES = doc/examples/snapshot.c
doc_examples_snapshot_LDADD = src/libtxcoord/libtxcoord.la

# Enlisted connections.
if HAVE_LIBPQ
check_PROGRAMS += doc/examples/mixed
if HAVE_MYSQL
check_PROGRAMS += doc/examples/enlisted doc/examples/batch
endif
endif
doc_examples_mixed_SOURCES = doc/examples/mixed.c
doc_examples_mixed_CPPFLAGS = $(AM_CPPFLAGS) $(LIBPQ_CFLAGS)
doc_examples_mixed_LDADD = src/libtxcoord/libtxcoord-pg.la src/libtxcoord/libtxcoord.la $(LIBPQ_LIBS)
doc_examples_enlisted_SOURCES = doc/examples/enlisted.c
doc_examples_enlisted_CPPFLAGS = $(AM_CPPFLAGS) $(LIBPQ_CFLAGS) $(MYSQL_CFLAGS)
doc_examples_enlisted_LDADD = src/libtxcoord/libtxcoord-pg.la src/libtxcoord/libtxcoord-mysql.la \
	src/libtxcoord/libtxcoord.la $(LIBPQ_LIBS) $(MYSQL_LIBS)
doc_examples_batch_SOURCES = doc/examples/batch.c
doc_examples_batch_CPPFLAGS = $(doc_examples_enlisted_CPPFLAGS)
doc_examples_batch_LDADD = $(doc_examples_enlisted_LDADD)
