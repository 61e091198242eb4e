# src/config: reads a configuration file, and checks it against a table of keys.  Link src/os/libsecret.la with it.
noinst_LTLIBRARIES += src/config/libconfig.la
src_config_libconfig_la_SOURCES = \
	src/config/client_file.c src/config/client_file.h \
	src/config/settings.c src/config/settings.h src/config/value.c src/config/value.h src/config/zpl.c \
	src/config/zpl.h

# The writer of such files, for the tools.
noinst_LTLIBRARIES += src/config/libwriter.la
src_config_libwriter_la_SOURCES = src/config/writer.c src/config/writer.h
src_config_libwriter_la_CFLAGS = $(AM_CFLAGS) $(CZMQ_CFLAGS)
src_config_libwriter_la_LIBADD = $(CZMQ_LIBS)
