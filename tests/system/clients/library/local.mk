# The tests compile these programs themselves, as a user would.
EXTRA_DIST += tests/system/clients/batches/puppet.c
EXTRA_DIST += tests/system/clients/library/calls.c tests/system/clients/library/host.c tests/system/clients/library/program.h \
	tests/system/clients/library/random_calls.c tests/system/clients/library/refusals.c tests/system/clients/library/unload.c \
	tests/system/clients/library/load.c
