# src/config: reads a configuration file, and checks it against a table of keys.
noinst_LTLIBRARIES += src/config/libconfig.la
src_config_libconfig_la_SOURCES = \
	src/config/settings.c src/config/settings.h src/config/value.c src/config/value.h src/config/zpl.c \
	src/config/zpl.h
src_config_libconfig_la_CFLAGS = $(AM_CFLAGS) $(CZMQ_CFLAGS)
src_config_libconfig_la_LIBADD = src/os/libsecret.la $(CZMQ_LIBS)
