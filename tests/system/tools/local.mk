# txsql, txctl and the console.
if HAVE_PGSQL
if HAVE_MYSQL
if HAVE_MICROHTTPD
PLAIN_TESTS += tests/system/tools/test_console.py
endif
endif
endif
TESTS += tests/system/tools/client_tools
EXTRA_DIST += tests/system/tools/client_tools tests/system/tools/client_terminal tests/system/tools/test_console.py

clean-local: clean-pictures
clean-pictures:
	rm -rf tests/system/tools/console.png
.PHONY: clean-pictures
