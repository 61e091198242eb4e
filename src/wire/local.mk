# src/wire: the schema of what processes send and keep, and its codec.
noinst_LTLIBRARIES += src/wire/libwire.la
src_wire_libwire_la_SOURCES = \
	src/wire/arena.c src/wire/arena.h \
	src/wire/codec.c src/wire/codec.h \
	src/wire/frame.c src/wire/frame.h \
	src/wire/message_shapes.inc \
	src/wire/rows.c src/wire/rows.h \
	src/wire/schema.c src/wire/shape.c src/wire/shape.h \
	src/wire/statement.c src/wire/statement.h \
	src/wire/values.c src/wire/values.h
nodist_src_wire_libwire_la_SOURCES = src/wire/txcoord.pb-c.c src/wire/txcoord.pb-c.h
src_wire_libwire_la_CFLAGS = $(AM_CFLAGS) $(PROTOBUF_C_CFLAGS)
src_wire_libwire_la_LIBADD = src/core/protocol/libprotocol.la src/base/libbase.la $(PROTOBUF_C_LIBS)

BUILT_SOURCES += src/wire/txcoord.pb-c.c src/wire/txcoord.pb-c.h
CLEANFILES += src/wire/txcoord.pb-c.c src/wire/txcoord.pb-c.h
src/wire/txcoord.pb-c.c: $(top_srcdir)/src/wire/txcoord.proto
	$(AM_V_GEN)$(MKDIR_P) src/wire && \
	$(PROTOC_C) --proto_path=$(top_srcdir)/src/wire --c_out=src/wire $(top_srcdir)/src/wire/txcoord.proto
src/wire/txcoord.pb-c.h: src/wire/txcoord.pb-c.c

EXTRA_DIST += src/wire/generate

# A client in another language begins with the schema.
protodir = $(pkgdatadir)
dist_proto_DATA = src/wire/txcoord.proto
