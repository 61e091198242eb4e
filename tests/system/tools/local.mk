# txsql, txctl and the console.
if HAVE_PGSQL
if HAVE_MYSQL
TESTS += tests/system/tools/test_command_line.py
if HAVE_MICROHTTPD
PLAIN_TESTS += tests/system/tools/test_console.py tests/system/tools/test_console_data.py
PLAIN_TESTS += tests/system/tools/test_dev.py
endif
endif
endif
TESTS += tests/system/tools/client_tools
EXTRA_DIST += tests/system/tools/client_tools tests/system/tools/client_terminal tests/system/tools/test_console.py
EXTRA_DIST += tests/system/tools/test_command_line.py
EXTRA_DIST += tests/system/tools/test_dev.py tests/lib/dev.py
EXTRA_DIST += tests/system/tools/test_console_data.py

clean-local: clean-pictures
clean-pictures:
	rm -rf tests/system/tools/console.png
.PHONY: clean-pictures
