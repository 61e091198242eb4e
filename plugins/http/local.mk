# plugins/http: services, by try, confirm and cancel.
if HAVE_CURL
plugin_LTLIBRARIES += plugins/http/txc_rm_http.la
plugins_http_txc_rm_http_la_SOURCES = plugins/http/http.h plugins/http/request.c plugins/http/switch.c \
	src/dialect/exact_json.h plugins/shared/numbers.c plugins/shared/numbers.h
plugins_http_txc_rm_http_la_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/plugins
plugins_http_txc_rm_http_la_CFLAGS = $(AM_CFLAGS) $(CURL_CFLAGS) $(JANSSON_CFLAGS)
plugins_http_txc_rm_http_la_LIBADD = src/os/libsecret.la src/base/libbase.la $(CURL_LIBS) $(JANSSON_LIBS)
# nodelete: the TLS library leaves destructors in the threads that used it.
plugins_http_txc_rm_http_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version -export-symbols-regex '^txc_rm_switch$$' \
	-Wl,-z,nodelete
endif
