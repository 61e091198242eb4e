# src/plugin: loads the plugin of a resource manager, for txagent and txctl, and sets a database up with it.
noinst_LTLIBRARIES += src/plugin/libplugin.la
src_plugin_libplugin_la_SOURCES = \
	src/plugin/module.c src/plugin/module.h \
	src/plugin/setup.c src/plugin/setup.h \
	src/plugin/url.c src/plugin/url.h
