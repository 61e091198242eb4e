# src/base: what every room uses, pure.
noinst_LTLIBRARIES += src/base/libbase.la
src_base_libbase_la_SOURCES = \
	src/base/accept.c src/base/accept.h \
	src/base/check.c src/base/check.h \
	src/base/blob.c src/base/blob.h \
	src/base/buffer.c src/base/buffer.h \
	src/base/codes.c src/base/txc_codes.h \
	src/base/cut.h src/base/drain.h src/base/duration.c src/base/duration.h \
	src/base/error.c src/base/error.h src/base/setting.h src/base/sized.h src/base/activity_limits.h \
	src/base/hash.c src/base/hash.h \
	src/base/heap.c src/base/heap.h \
	src/base/id.c src/base/id.h \
	src/base/redaction.c src/base/redaction.h \
	src/base/bounds.h src/base/bytes.h src/base/list.h \
	src/base/mem.c src/base/mem.h \
	src/base/parts.c src/base/parts.h \
	src/base/proof.c src/base/proof.h \
	src/base/quote.c src/base/quote.h \
	src/base/unit.c src/base/unit.h \
	src/base/utf8.c src/base/utf8.h \
	src/base/txc_types.h src/base/version.h
src_base_libbase_la_CFLAGS = $(AM_CFLAGS) $(SODIUM_CFLAGS)
src_base_libbase_la_LIBADD = $(SODIUM_LIBS)
pkginclude_HEADERS += src/base/txc_codes.h src/base/txc_types.h
# The public names of them in the source tree: links.
EXTRA_DIST += src/include/txcoord/txc_codes.h src/include/txcoord/txc_types.h
