# src/listen: what only a process needs that others connect to.
noinst_LTLIBRARIES += src/listen/liblisten.la
src_listen_liblisten_la_CFLAGS = $(AM_CFLAGS) $(JANSSON_CFLAGS)
src_listen_liblisten_la_SOURCES = \
	src/listen/activity.c src/listen/activity.h src/listen/any_text.h \
	src/listen/resources.c src/listen/resources.h \
	src/listen/own_key.c src/listen/own_key.h
