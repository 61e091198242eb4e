# plugins/xa: a vendor's XA switch, the agent's side.
plugin_LTLIBRARIES += plugins/xa/txc_rm_xa.la
noinst_LTLIBRARIES += plugins/xa/libxa.la
plugins_xa_libxa_la_SOURCES = \
	src/dialect/xa_code.c src/dialect/xa_code.h plugins/xa/xa_conn.c plugins/xa/xa_rm.h plugins/xa/xa_switch.c
plugins_xa_libxa_la_LIBADD = src/base/libbase.la
plugins_xa_txc_rm_xa_la_SOURCES =
plugins_xa_txc_rm_xa_la_LIBADD = plugins/xa/libxa.la
plugins_xa_txc_rm_xa_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version
include_HEADERS += src/include/xa.h

# A switch for this plugin that calls a Java XA resource.  It stays loaded, because a process can start only one JVM.
if HAVE_JAVA
plugin_LTLIBRARIES += plugins/xa/java_xa.la
plugins_xa_java_xa_la_SOURCES = plugins/xa/java_xa.c
plugins_xa_java_xa_la_CPPFLAGS = $(AM_CPPFLAGS) -isystem '$(JAVA_HOME)/include' -isystem '$(JAVA_HOME)/include/linux' \
	-DDEFAULT_JAVA_HOME='"$(JAVA_HOME)"' -DDEFAULT_JAR='"$(javadir)/txcoord.jar"'
plugins_xa_java_xa_la_LIBADD = src/os/libsecret.la
plugins_xa_java_xa_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version -Wl,-z,nodelete
endif
