/* SPDX-License-Identifier: Apache-2.0 */
/* python_layout - how the compiler lays out the structures of the public headers, for what clients/python
 * says of them: a line for each, with its size, and the place of each member. */
#include <stddef.h>
#include <stdio.h>

#include <txcoord/txc_snapshot.h>
#include <txcoord/txc_kv.h>
#include <txcoord/txc_steps.h>

#define STRUCT(name, type)   printf ("%s %zu", name, sizeof (type))
#define MEMBER(type, member) printf (" %s %zu", #member, offsetof (type, member))

static void s_options (void)
{
    STRUCT ("ClientOptions", txc_client_options_t);
    MEMBER (txc_client_options_t, connect_timeout_ms);
    MEMBER (txc_client_options_t, max_transactions);
    MEMBER (txc_client_options_t, key);
    MEMBER (txc_client_options_t, keyring);
    MEMBER (txc_client_options_t, request_timeout_ms);
    MEMBER (txc_client_options_t, whole_results);
    putchar ('\n');
    STRUCT ("TxOptions", txc_tx_options_t);
    MEMBER (txc_tx_options_t, timeout_ms);
    MEMBER (txc_tx_options_t, isolation);
    MEMBER (txc_tx_options_t, commit_return);
    MEMBER (txc_tx_options_t, mode);
    MEMBER (txc_tx_options_t, recorded);
    MEMBER (txc_tx_options_t, name);
    MEMBER (txc_tx_options_t, traceparent);
    MEMBER (txc_tx_options_t, refuse_commit);
    MEMBER (txc_tx_options_t, batch);
    MEMBER (txc_tx_options_t, nonblocking);
    MEMBER (txc_tx_options_t, grace_ms);
    MEMBER (txc_tx_options_t, tries);
    MEMBER (txc_tx_options_t, parallel);
    MEMBER (txc_tx_options_t, read_only);
    MEMBER (txc_tx_options_t, independent_calls);
    MEMBER (txc_tx_options_t, after_try);
    MEMBER (txc_tx_options_t, parent);
    putchar ('\n');
    STRUCT ("Param", txc_param_t);
    MEMBER (txc_param_t, value);
    MEMBER (txc_param_t, size);
    MEMBER (txc_param_t, type);
    MEMBER (txc_param_t, number);
    putchar ('\n');
    STRUCT ("ErrorInfo", txc_error_info_t);
    MEMBER (txc_error_info_t, code);
    MEMBER (txc_error_info_t, native);
    MEMBER (txc_error_info_t, sqlstate);
    MEMBER (txc_error_info_t, rm);
    MEMBER (txc_error_info_t, text);
    MEMBER (txc_error_info_t, gtrid);
    MEMBER (txc_error_info_t, constraint);
    putchar ('\n');
}

static void s_statement (void)
{
    STRUCT ("StatementInfo", txc_statement_t);
    MEMBER (txc_statement_t, rm);
    MEMBER (txc_statement_t, sql);
    MEMBER (txc_statement_t, n_params);
    MEMBER (txc_statement_t, params);
    MEMBER (txc_statement_t, rows);
    MEMBER (txc_statement_t, flags);
    putchar ('\n');
}

static void s_snapshot (void)
{
    STRUCT ("SnapshotOptions", txc_snapshot_options_t);
    MEMBER (txc_snapshot_options_t, wait_ms);
    MEMBER (txc_snapshot_options_t, pause_ms);
    MEMBER (txc_snapshot_options_t, during);
    MEMBER (txc_snapshot_options_t, positions);
    putchar ('\n');
}

static void s_enlisting (void)
{
    STRUCT ("SqlReply", txc_sql_reply_t);
    MEMBER (txc_sql_reply_t, lost);
    MEMBER (txc_sql_reply_t, native);
    MEMBER (txc_sql_reply_t, sqlstate);
    MEMBER (txc_sql_reply_t, tag);
    MEMBER (txc_sql_reply_t, text);
    MEMBER (txc_sql_reply_t, warned);
    MEMBER (txc_sql_reply_t, n_values);
    MEMBER (txc_sql_reply_t, values);
    putchar ('\n');
    STRUCT ("ConnectionInfo", txc_connection_t);
    MEMBER (txc_connection_t, dialect);
    MEMBER (txc_connection_t, in_transaction);
    MEMBER (txc_connection_t, isolation);
    MEMBER (txc_connection_t, read_only);
    MEMBER (txc_connection_t, deferrable);
    MEMBER (txc_connection_t, pipelines);
    MEMBER (txc_connection_t, session);
    MEMBER (txc_connection_t, is_writable);
    MEMBER (txc_connection_t, is_unwatched);
    putchar ('\n');
    STRUCT ("Step", txc_step_t);
    MEMBER (txc_step_t, reply);
    MEMBER (txc_step_t, phase);
    MEMBER (txc_step_t, is_last);
    MEMBER (txc_step_t, needs_autocommit);
    MEMBER (txc_step_t, n_sqls);
    MEMBER (txc_step_t, call);
    MEMBER (txc_step_t, flags);
    MEMBER (txc_step_t, format_id);
    MEMBER (txc_step_t, gtrid);
    MEMBER (txc_step_t, bqual);
    MEMBER (txc_step_t, sqls);
    MEMBER (txc_step_t, rm);
    MEMBER (txc_step_t, next);
    MEMBER (txc_step_t, is_pipeline);
    putchar ('\n');
}

static void s_names (void)
{
    STRUCT ("EntryInfo", txc_entry_t);
    MEMBER (txc_entry_t, name);
    MEMBER (txc_entry_t, data);
    MEMBER (txc_entry_t, size);
    MEMBER (txc_entry_t, version);
    MEMBER (txc_entry_t, position);
    MEMBER (txc_entry_t, ephemeral);
    MEMBER (txc_entry_t, deleted);
    putchar ('\n');
    STRUCT ("EntriesInfo", txc_entries_t);
    MEMBER (txc_entries_t, items);
    MEMBER (txc_entries_t, count);
    MEMBER (txc_entries_t, position);
    putchar ('\n');
}

int main (void)
{
    s_options();
    s_statement();
    s_snapshot();
    s_enlisting();
    s_names();
    return 0;
}
