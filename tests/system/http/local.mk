# Transactions over HTTP, services as participants, and sagas.
if HAVE_PGSQL
if HAVE_MYSQL
if HAVE_MICROHTTPD
PLAIN_TESTS += tests/system/http/test_http_attacks.py
endif
endif
endif
EXTRA_DIST += tests/system/http/test_http_attacks.py tests/system/http/test_http_api.py \
	tests/system/http/test_http_examples.py tests/system/http/test_sagas.py tests/system/http/test_services.py
