# src/net: messages over ZeroMQ, which is named here and nowhere above.
noinst_LTLIBRARIES += src/net/libnet.la
src_net_libnet_la_SOURCES = \
	src/net/replica_links.c src/net/replica_links.h \
	src/net/endpoint.c src/net/endpoint.h \
	src/net/host.c src/net/host.h \
	src/net/keyring.c src/net/keyring.h \
	src/net/net.c src/net/net.h \
	src/net/net_send.c \
	src/net/net_impl.h src/net/net_keys.c src/net/net_peers.c \
	src/net/send_quota.c src/net/send_quota.h \
	src/net/roles.c src/net/roles.h \
	src/net/routes.c src/net/routes.h \
	src/net/secure.c src/net/secure.h \
	src/net/socket.c src/net/socket.h
src_net_libnet_la_CFLAGS = $(AM_CFLAGS) $(ZMQ_CFLAGS)
src_net_libnet_la_LIBADD = src/os/libsecret.la $(ZMQ_LIBS)
