# The Python package on real databases.
if HAVE_PGSQL
if HAVE_MYSQL
check_PROGRAMS += tests/system/python/python_layout
endif
endif

tests_system_python_python_layout_SOURCES = tests/system/python/python_layout.c
