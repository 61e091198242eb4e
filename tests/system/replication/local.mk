# A group of replicas whose members, disks and networks fail.
if HAVE_PGSQL
if HAVE_MYSQL
TESTS += tests/system/replication/test_left_behind.py
PLAIN_TESTS += tests/system/replication/kills
endif
endif
TESTS += tests/system/replication/follow_leader tests/system/replication/test_host_names.py
PLAIN_TESTS += tests/system/replication/test_new_group.py
EXTRA_DIST += tests/system/replication/kills tests/system/replication/group tests/system/replication/group_disks.py \
	tests/system/replication/group_crash tests/system/replication/follow_leader \
	tests/system/replication/test_host_names.py tests/system/replication/test_new_group.py \
	tests/system/replication/test_left_behind.py
