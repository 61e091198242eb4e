# Operators' commands, and bad input of all kinds, at daemons with real databases.
if HAVE_PGSQL
if HAVE_MYSQL
if HAVE_MICROHTTPD
PLAIN_TESTS += tests/integration/http_attacks tests/integration/console tests/integration/monitoring tests/integration/names_tools
endif
PLAIN_TESTS += tests/integration/bad_input tests/integration/deadlocks tests/integration/prepared_branches tests/integration/waits
TESTS += tests/integration/left_behind tests/integration/operators tests/integration/old_logs tests/integration/three_phase tests/integration/last_resource
endif
endif
EXTRA_DIST += tests/integration/http_attacks tests/integration/console tests/integration/monitoring tests/integration/names_tools tests/integration/deadlocks tests/integration/prepared_branches tests/integration/left_behind tests/integration/operators tests/integration/waits tests/integration/old_logs tests/integration/bad_input tests/integration/three_phase tests/integration/last_resource tests/lib/cases.py

if HAVE_PGSQL
if HAVE_MYSQL
if HAVE_MICROHTTPD
PLAIN_TESTS += tests/integration/doctor
endif
endif
endif
EXTRA_DIST += tests/integration/doctor

# These have the suite "http" of contrib/check.
EXTRA_DIST += tests/integration/http_api tests/integration/http_examples tests/integration/sagas tests/integration/services \
	tests/lib/shop.py

clean-local: clean-pictures
clean-pictures:
	rm -rf tests/integration/console.png
.PHONY: clean-pictures
