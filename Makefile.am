# One makefile for the tree; each directory adds its own part in a local.mk.
ACLOCAL_AMFLAGS = -I m4
AM_CPPFLAGS = -I$(top_srcdir)/src -I$(top_srcdir)/src/include -I$(top_builddir)/src -I$(top_builddir) \
	-DPLUGIN_DIR='"$(plugindir)"' -DSYSCONF_DIR='"$(sysconfdir)/txcoord"' -DTOP_SOURCE_DIR='"$(top_srcdir)"'
AM_CFLAGS = $(TXC_CFLAGS) $(HARDENING_CFLAGS)
AM_LDFLAGS = $(TXC_LDFLAGS) $(HARDENING_LDFLAGS)

EXTRA_DIST = bootstrap .devcontainer .clang-format .flake8
BUILT_SOURCES =
CLEANFILES =
bin_PROGRAMS =
sbin_PROGRAMS =
lib_LTLIBRARIES =
noinst_LTLIBRARIES =
plugin_LTLIBRARIES =
noinst_PROGRAMS =
check_PROGRAMS =
check_LTLIBRARIES =
check_SCRIPTS =
dist_check_SCRIPTS =
dist_man_MANS =
nodist_man_MANS =
pkgincludedir = $(includedir)/txcoord
pkginclude_HEADERS =
include_HEADERS =
pkgconfigdir = $(libdir)/pkgconfig
pkgconfig_DATA =

# Every program links these.
program_libs = src/status/libstatus.la src/config/libconfig.la src/os/libsecret.la src/cli/libcli.la src/os/libos.la

include src/base/local.mk
include src/os/local.mk
include src/config/local.mk
include src/cli/local.mk
include src/core/local.mk
include src/wire/local.mk
include src/log/local.mk
include src/net/local.mk
include src/status/local.mk
include src/daemon/local.mk
include src/plugin/local.mk
include src/txcoord/local.mk
include src/txagent/local.mk
include src/libtxcoord/local.mk
include src/libtxcoord-tx/local.mk
include src/admin/local.mk
include src/txctl/local.mk
include src/txcoord-dev/local.mk
include src/txgate/local.mk
include src/txsql/local.mk
include plugins/local.mk
include tests/local.mk
include sql/local.mk
include etc/local.mk
include clients/local.mk
include contrib/local.mk
include doc/local.mk
