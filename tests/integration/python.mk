# The Python package on real databases.
if HAVE_PGSQL
if HAVE_MYSQL
check_PROGRAMS += tests/integration/python_layout
PLAIN_TESTS += tests/integration/python tests/integration/python_async tests/integration/python_failures tests/integration/frameworks tests/integration/differential tests/integration/endings tests/integration/readme
PLAIN_TESTS += tests/integration/python_names tests/integration/python_servers tests/integration/python_interrupts
endif
endif
tests_integration_python_layout_SOURCES = tests/integration/python_layout.c
EXTRA_DIST += tests/integration/python tests/integration/python_async tests/integration/python_failures tests/integration/frameworks tests/integration/differential tests/integration/endings tests/integration/readme
EXTRA_DIST += tests/integration/frameworks_current tests/integration/python_connector tests/integration/python_names
EXTRA_DIST += tests/integration/python_servers tests/integration/python_interrupts tests/lib/asgi_app.py tests/lib/wsgi_app.py
