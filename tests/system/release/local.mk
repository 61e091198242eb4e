# The files of a release that need no compiler.
if HAVE_PGSQL
if HAVE_MYSQL
if HAVE_MICROHTTPD
PLAIN_TESTS += tests/system/release/test_bundle.py tests/system/release/test_tutorial.py
endif
endif
endif
EXTRA_DIST += tests/system/release/conftest.py tests/system/release/test_bundle.py tests/system/release/test_tutorial.py
