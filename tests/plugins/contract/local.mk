# The contract between the agent and every plugin.
if HAVE_CMOCKA
check_PROGRAMS += tests/plugins/contract/rm_contract
endif

tests_plugins_contract_rm_contract_SOURCES = tests/plugins/contract/rm_contract.c
tests_plugins_contract_rm_contract_CFLAGS = $(tests_unit_lib_test_mem_rm_CFLAGS)
tests_plugins_contract_rm_contract_LDADD = $(tests_unit_txagent_test_agent_pool_LDADD)
