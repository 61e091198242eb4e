# The tests compile these programs themselves, as a user would.
EXTRA_DIST += tests/system/library/calls.c tests/system/library/host.c tests/system/library/program.h \
	tests/system/library/refusals.c tests/system/library/unload.c
