# src/status: the answers in which daemons describe themselves, as structs and as JSON.
noinst_LTLIBRARIES += src/status/libstatus.la
src_status_libstatus_la_SOURCES = \
	src/status/any_text.h src/status/region.c src/status/region.h src/status/fields.c src/status/fields.h \
	src/status/answers.c src/status/answers.h src/status/status.c src/status/status.h \
	src/status/values.c src/status/values.h
src_status_libstatus_la_CFLAGS = $(AM_CFLAGS) $(JANSSON_CFLAGS)
