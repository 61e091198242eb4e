# src/txctl: what operators ask and tell the daemons.
bin_PROGRAMS += src/txctl/txctl
src_txctl_txctl_SOURCES = src/txctl/txctl.c src/txctl/ctl.h src/txctl/ctl_agents.c src/txctl/ctl_dump.c \
	src/txctl/ctl.c \
	src/txctl/ctl_commands.c src/txctl/ctl_commands.h src/txctl/ctl_doctor.c src/txctl/ctl_health.c src/txctl/ctl_help.c \
	src/txctl/ctl_group.c src/txctl/ctl_history.c src/txctl/ctl_key.c src/txctl/ctl_lock.c \
	src/txctl/ctl_lock_run.c src/txctl/ctl_lost.c src/txctl/ctl_entry.c src/txctl/ctl_probe.c src/txctl/ctl_setup.c \
	src/txctl/ctl_resolve.c \
	src/txctl/ctl_consent.c src/txctl/ctl_show.c src/txctl/ctl_status.c src/txctl/ctl_waits.c \
	src/txctl/ctl_table.c
src_txctl_txctl_SOURCES += src/txctl/ctl_init.c src/txctl/ctl_replace.c src/txctl/files.c src/txctl/files.h \
	src/txctl/log_history.c src/txctl/log_history.h src/txctl/log_json.c src/txctl/log_json.h \
	src/txctl/ctl_apply.c src/txctl/ctl_verify.c \
	src/txctl/apply/bundle.c src/txctl/apply/bundle.h \
	src/txctl/apply/certificate.c src/txctl/apply/certificate.h \
	src/txctl/apply/gateways.c src/txctl/apply/gateways.h \
	src/txctl/apply/description.c src/txctl/apply/description.h \
	src/txctl/apply/preflight.c src/txctl/apply/preflight.h \
	src/txctl/apply/layout.c src/txctl/apply/layout.h \
	src/txctl/apply/plan.c src/txctl/apply/plan.h \
	src/txctl/apply/render.c src/txctl/apply/render.h \
	src/txctl/apply/steps.c src/txctl/apply/steps.h \
	src/txctl/apply/store.c src/txctl/apply/store.h
src_txctl_txctl_SOURCES += src/txctl/ctl_backup.c src/txctl/dumper.c src/txctl/dumper.h src/dialect/my_url.c \
	src/dialect/link.h src/dialect/my_options.c src/txctl/dump_link.c src/txctl/dump_link.h \
	src/txctl/dump_losses.c src/txctl/dump_losses.h src/txctl/dump_rows.c src/txctl/dump_rows.h
EXTRA_DIST += src/txctl/apply/install.sh
src/txctl/apply/txctl-bundle.$(OBJEXT): src/txctl/apply/install.sh
src_txctl_txctl_CFLAGS = $(AM_CFLAGS) $(JANSSON_CFLAGS) $(GNUTLS_CFLAGS)
# With its own copy of the client library: txctl has the parts below that library anyway.
src_txctl_txctl_LDADD = src/plugin/libplugin.la src/config/libwriter.la \
	src/admin/libadmin.la src/libtxcoord/libclient.la $(program_libs) src/log/liblog.la \
	src/net/libnet.la src/wire/libwire.la src/core/libcore.la src/base/libbase.la $(JANSSON_LIBS) $(GNUTLS_LIBS)
