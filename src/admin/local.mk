# src/admin: asks the daemons of a cluster, and judges their answers.
noinst_LTLIBRARIES += src/admin/libadmin.la
src_admin_libadmin_la_SOURCES = \
	src/admin/admin.c src/admin/admin.h src/admin/cluster.c src/admin/cluster.h src/admin/cluster_ending.c \
	src/admin/cluster_open.c src/admin/cluster_waits.c src/admin/doctor.c \
	src/admin/doctor.h src/admin/endpoint.c src/admin/endpoint.h src/admin/health.c src/admin/health.h \
	src/admin/lookup.c src/admin/lookup.h \
	src/admin/survey.c src/admin/survey.h src/admin/survey_activity.c src/admin/survey_json.c
src_admin_libadmin_la_CFLAGS = $(AM_CFLAGS) $(JANSSON_CFLAGS)
