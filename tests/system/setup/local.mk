# The commands that set up an installation and check it.
if HAVE_PGSQL
if HAVE_MYSQL
PLAIN_TESTS += tests/system/setup/test_setup.py
endif
endif
if HAVE_PGSQL
if HAVE_MYSQL
if HAVE_MICROHTTPD
PLAIN_TESTS += tests/system/setup/test_doctor.py
PLAIN_TESTS += tests/system/setup/test_cluster_page.py
endif
endif
endif
EXTRA_DIST += tests/system/setup/own_connections.py
EXTRA_DIST += tests/system/setup/test_doctor.py tests/system/setup/test_setup.py
EXTRA_DIST += tests/system/setup/test_cluster_page.py tests/lib/machines.py tests/lib/systemctl
