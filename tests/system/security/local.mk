# Keys, accounts, TLS, files with secrets, and peers that mean harm.
if HAVE_PGSQL
if HAVE_MYSQL
TESTS += tests/system/security/test_tls.py
PLAIN_TESTS += tests/system/security/test_accounts.py tests/system/security/test_boundaries.py
endif
endif
PLAIN_TESTS += tests/system/security/test_hostile_peers.py tests/system/security/test_security.py \
	tests/system/security/test_secrets.py
EXTRA_DIST += tests/system/security/test_hostile_peers.py tests/system/security/test_security.py \
	tests/system/security/test_secrets.py tests/system/security/test_tls.py \
	tests/system/security/test_accounts.py tests/system/security/test_boundaries.py
