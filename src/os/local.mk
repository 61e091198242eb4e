# src/os: clocks, random numbers, signals, files and secrets.
noinst_LTLIBRARIES += src/os/libos.la
src_os_libos_la_SOURCES = \
	src/os/embed.h src/os/file.c src/os/file.h src/os/program.c src/os/program.h \
	src/os/sanitizer.h src/os/system.c src/os/system.h

# The libraries and the plugins need only the readers of files and secrets.
noinst_LTLIBRARIES += src/os/libsecret.la
src_os_libsecret_la_SOURCES = src/os/input.c src/os/input.h src/os/secret.c src/os/secret.h
