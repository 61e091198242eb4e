-- in_doubt.sql - views of prepared branches (branches in doubt), for MariaDB.
--
-- Run it as an administrator: mariadb < in_doubt.sql
--
--     CALL txcoord.in_doubt ();                     all prepared branches, with their XIDs
--     SELECT * FROM txcoord.in_doubt_attached;      those whose session still exists, with their age
--     SELECT * FROM txcoord.in_doubt_detached;      those without a session: transaction, age, number of rows
--     SELECT * FROM txcoord.in_doubt_waits;         the sessions that wait for a branch without a session
--
-- in_doubt is a procedure, because only XA RECOVER lists the XIDs, and no view can read its result. If the session of a
-- branch is gone, MariaDB does not say which XID belongs to which transaction. The age and the number of rows in
-- in_doubt_detached can help you to find out. in_doubt_attached is empty unless performance_schema is ON, and its
-- instrument "transaction" and its consumer "events_transactions_current" are enabled.
--
-- Do not finish a branch by hand in the database while its coordinator can be repaired. Use txctl resolve, which
-- records your decision.

CREATE DATABASE IF NOT EXISTS txcoord CHARACTER SET utf8mb4;
USE txcoord;

DELIMITER //

-- Lists formatID, the lengths of gtrid and bqual, and the XID in the form for XA COMMIT and XA ROLLBACK.
CREATE OR REPLACE PROCEDURE in_doubt ()
SQL SECURITY INVOKER
BEGIN
    XA RECOVER FORMAT = 'SQL';
END//

DELIMITER ;

-- The performance schema shows a wrong XID after a branch has called the procedure that inserts its marker. The marker
-- names the session instead: read the column holder of txcoord_branch, at the isolation level READ UNCOMMITTED.
CREATE OR REPLACE VIEW in_doubt_attached AS
SELECT t.PROCESSLIST_ID AS session, t.PROCESSLIST_USER AS user, t.PROCESSLIST_HOST AS host,
       e.TIMER_WAIT DIV 1000000000000 AS age_s
FROM performance_schema.events_transactions_current e JOIN performance_schema.threads t ON t.THREAD_ID = e.THREAD_ID
WHERE e.XA_STATE = 'PREPARED';

-- Session 0: the branch is prepared or is being rolled back, and its session has ended, or the server was restarted.
CREATE OR REPLACE VIEW in_doubt_detached AS
SELECT trx_id, trx_started AS started, TIMESTAMPDIFF(SECOND, trx_started, NOW()) AS age_s,
       trx_rows_locked AS rows_locked, trx_rows_modified AS rows_modified
FROM information_schema.INNODB_TRX
WHERE trx_mysql_thread_id = 0 AND trx_id <> 0;

CREATE OR REPLACE VIEW in_doubt_waits AS
SELECT w.blocking_trx_id AS branch_trx_id, r.trx_mysql_thread_id AS waiting_session,
       TIMESTAMPDIFF(SECOND, r.trx_wait_started, NOW()) AS waits_s, l.lock_table AS waits_for_table,
       l.lock_index AS waits_for_index, r.trx_query AS waiting_statement
FROM information_schema.INNODB_LOCK_WAITS w
JOIN information_schema.INNODB_TRX b ON b.trx_id = w.blocking_trx_id
JOIN information_schema.INNODB_TRX r ON r.trx_id = w.requesting_trx_id
JOIN information_schema.INNODB_LOCKS l ON l.lock_id = w.requested_lock_id
WHERE b.trx_mysql_thread_id = 0;
