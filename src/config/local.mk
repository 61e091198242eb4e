# src/config: reads a configuration file, and checks it against a table of keys.  Link src/os/libsecret.la with it.
noinst_LTLIBRARIES += src/config/libconfig.la
src_config_libconfig_la_SOURCES = \
	src/config/client_file.c src/config/client_file.h \
	src/config/settings.c src/config/settings.h src/config/value.c src/config/value.h src/config/zpl.c \
	src/config/zpl.h
