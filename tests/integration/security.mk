# Keys on TCP, and everybody who should not be let in.  With the Python package.
PLAIN_TESTS += tests/integration/security
EXTRA_DIST += tests/integration/security

# Files with passwords and keys.
PLAIN_TESTS += tests/integration/secrets
EXTRA_DIST += tests/integration/secrets

# Real databases: agents that reach them over TLS, their accounts as the boundary between clients, and the limits of keys.
# txctl setup, with the privileges that a managed service gives its administrator.
if HAVE_PGSQL
if HAVE_MYSQL
TESTS += tests/integration/tls
PLAIN_TESTS += tests/integration/accounts tests/integration/boundaries tests/integration/setup
endif
endif
EXTRA_DIST += tests/integration/tls tests/integration/accounts tests/integration/boundaries tests/integration/setup \
	tests/lib/curve.py
