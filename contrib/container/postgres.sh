#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Creates the bank at the first start of PostgreSQL's container.
set -e
psql -v ON_ERROR_STOP=1 -U postgres -d bank -v rows=10 -v balance=1000 -f /sql/postgresql/bank.sql
