# src/txcoord-dev: "txcoord dev", which runs a coordinator, an agent and the console for a developer.
bin_PROGRAMS += src/txcoord-dev/txcoord-dev
dist_man_MANS += doc/man/txcoord-dev.1
src_txcoord_dev_txcoord_dev_SOURCES = \
	src/txcoord-dev/dev.h src/txcoord-dev/children.c src/txcoord-dev/daemons.c src/txcoord-dev/databases.c \
	src/txcoord-dev/directory.c src/txcoord-dev/text.c src/txcoord-dev/txcoord-dev.c src/txcoord-dev/welcome.c
src_txcoord_dev_txcoord_dev_CFLAGS = $(AM_CFLAGS) $(JANSSON_CFLAGS)
src_txcoord_dev_txcoord_dev_LDADD = src/plugin/libplugin.la src/config/libwriter.la \
	src/admin/libadmin.la src/libtxcoord/libclient.la $(program_libs) src/log/liblog.la \
	src/net/libnet.la src/wire/libwire.la src/core/libcore.la src/base/libbase.la $(JANSSON_LIBS)
