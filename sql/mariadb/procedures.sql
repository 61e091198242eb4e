-- SPDX-License-Identifier: Apache-2.0
-- The procedures of txcoord in MariaDB and MySQL.  tables.sql explains the terms.
--
-- The procedures have a database of their own.  In the application's database, its owner could neither dump nor load
-- them, because they have another definer: a locked account that has no privileges on the application's tables.
--
-- This file is a template.  "txctl setup" adds that database and that definer to each CREATE PROCEDURE, and fills in:
--   {database}        the quoted name of the application's database
--   {database_bytes}  the same name as a hexadecimal constant
--   {may_have_temporary_tables}  a condition on the session, which differs between the servers
--   {secret}          32 random hexadecimal digits
-- "txctl setup --dry-run" prints the result, for each procedure that is missing or differs.
--
-- MySQL can only drop a procedure and create it again, and calls fail in between.  So a change for MariaDB goes into a
-- comment with M! and a version, on lines of its own.  In MySQL, such lines do not count as a difference.

-- With this secret, txcoord_mark tells real markers from forged ones.  The secret is in a procedure, because any
-- caller can put a temporary table in the place of a table.  In MariaDB, RENAME TABLE does that even in a database
-- where the caller has no privilege.
CREATE PROCEDURE txcoord_secret (OUT digits BINARY(32))
NO SQL SQL SECURITY DEFINER
BEGIN
    SET digits = '{secret}';
END;

-- Tells the agent the secret, as a row.  An OUT parameter would need a user variable, which other accounts can read in
-- MySQL's performance schema.
CREATE PROCEDURE txcoord_tell_secret ()
CONTAINS SQL SQL SECURITY DEFINER
BEGIN
    DECLARE digits BINARY(32);
    CALL txcoord_secret (digits);
    SELECT CONV(LEFT(digits, 16), 16, 10), CONV(RIGHT(digits, 16), 16, 10);
END;

-- Fails unless the agent holds its lock for this database on this server.  A branch must not commit in a clone or in a
-- former primary, where the agent would never look.  A call costs more than the test of the lock, so the procedures
-- that write a marker make this test themselves, and call this one only to choose the error.
CREATE PROCEDURE txcoord_check (database_id BIGINT, agent BIGINT)
READS SQL DATA SQL SECURITY DEFINER
BEGIN
    IF IS_USED_LOCK(CONCAT('txcoord.', agent, '.', CRC32({database_bytes}))) IS NULL THEN
        IF NOT EXISTS (SELECT 1 FROM {database}.txcoord_database WHERE id = database_id) THEN
            SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 31002,
                MESSAGE_TEXT = 'txcoord: this is not the database of the resource manager';
        END IF;
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 31001,
            MESSAGE_TEXT = 'txcoord: the agent does not serve this database on this server now';
    END IF;
END;

-- Lets InnoDB join the caller's serializable branch, and reads no row.  InnoDB otherwise joins at the first use of a
-- table.  Until then, MariaDB's query cache answers without a lock.  And a rollback to an earlier savepoint would end
-- InnoDB's whole transaction, and so free the locks of what the branch has read.
CREATE PROCEDURE txcoord_begin ()
READS SQL DATA SQL SECURITY DEFINER
BEGIN
    DO (SELECT 1 FROM {database}.txcoord_database LIMIT 0);
END;

-- Inserts the marker of the caller's branch.
--
-- The proof keeps a client from marking another client's branch.  Its inner digest is a key that only this client's
-- session has got.
--
-- The marker must reach the replicas, or they would stop when the agent deletes it.  Only MariaDB has skip_replication,
-- and only MariaDB runs a comment that begins with M!.
CREATE PROCEDURE txcoord_mark (database_id BIGINT, agent BIGINT,
    rm_id BIGINT, session_id BIGINT, number BIGINT, token_id BIGINT, proof BIGINT, letter CHAR(1), one_phase BOOL)
MODIFIES SQL DATA SQL SECURITY DEFINER
BEGIN
    DECLARE this_run BIGINT UNSIGNED DEFAULT UUID_SHORT();
    DECLARE digits BINARY(32);
    IF IS_USED_LOCK(CONCAT('txcoord.', agent, '.', CRC32({database_bytes}))) IS NULL THEN
        CALL txcoord_check (database_id, agent);
    END IF;
    IF @@log_bin AND (NOT @@sql_log_bin /*M! OR @@skip_replication */) THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 31003,
            MESSAGE_TEXT = 'txcoord: a branch must not run with sql_log_bin = 0 or skip_replication = 1';
    END IF;
    CALL txcoord_secret (digits);
    IF (UNHEX(LPAD(HEX(proof), 16, '0')) = UNHEX(LEFT(SHA2(UNHEX(CONCAT(
        LEFT(SHA2(UNHEX(CONCAT(digits, LPAD(HEX(rm_id), 16, '0'), LPAD(HEX(session_id), 16, '0'))), 256), 32),
        LPAD(HEX(number), 16, '0'), LPAD(HEX(token_id), 16, '0'))), 256), 16))) IS NOT TRUE
    THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 31001, MESSAGE_TEXT = 'txcoord: the proof of the marker is wrong';
    END IF;
    INSERT INTO {database}.txcoord_branch (rm, session, n, token, mode, state, holder, stamp)
    VALUES (rm_id, session_id, number, token_id, letter, IF(one_phase, 'one-phase', 'committed'),
        CONNECTION_ID(), this_run);
END;

-- Fails if the caller's open branch must not vote yes.  The arguments name its marker, and are NULL if it has none yet.
-- With only rm_id, the caller has just seen the marker.
--
-- InnoDB can undo a branch, and leave it active.  Its marker is then gone.
--
-- A rollback to a new savepoint undoes nothing, but warns if the branch has changed a table without transactions.  It
-- also warns after the use of a temporary table, so the warning proves nothing in a session that may have one.  The
-- library then learns more from a rollback, and only the agent, which gives no marker, gets an error.
--
-- Such a session also gets a note for txcoord_check_rollback: the branch's token, or 0, if the branch has used no table
-- of Aria.  MariaDB refuses SAVEPOINT after such a use, but forgets the use at a rollback to an earlier savepoint.  So
-- the session must have made no such rollback besides those of this procedure.  The second counter leaves these out by
-- itself, because they run in a function, but it works only in a branch that has begun with its marker.
CREATE PROCEDURE txcoord_check_branch (rm_id BIGINT, session_id BIGINT, number BIGINT, token_id BIGINT)
READS SQL DATA SQL SECURITY DEFINER
BEGIN
    DECLARE has_warned BOOL;
    DECLARE markers INT;
    DECLARE CONTINUE HANDLER FOR 1196 SET has_warned = TRUE;
    DECLARE CONTINUE HANDLER FOR 1178, 1305, 1370 BEGIN END; -- There is no savepoint, or no function.
    IF token_id IS NOT NULL THEN
        SELECT COUNT(*) INTO markers FROM {database}.txcoord_branch
        WHERE rm = rm_id AND session = session_id AND n = number AND token = token_id LIMIT 1;
        IF markers = 0 THEN
            SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 31005, MESSAGE_TEXT = 'txcoord: the server has undone the branch';
        END IF;
    END IF;
    /*M! SET has_warned = txcoord_savepoint_warns(); */
    IF has_warned IS NULL THEN
        SAVEPOINT txcoord_check;
        ROLLBACK TO txcoord_check;
    END IF;
    IF has_warned THEN
        /*M!100500 IF {may_have_temporary_tables} THEN BEGIN
            DECLARE EXIT HANDLER FOR 1178 BEGIN END;
            SET @txcoord_without_aria = NULL, @txcoord_checks = IFNULL(@txcoord_checks, 0) + 1;
            SAVEPOINT txcoord_check;
            IF EXISTS (SELECT 1 FROM information_schema.SESSION_STATUS
                WHERE VARIABLE_NAME = 'COM_ROLLBACK_TO_SAVEPOINT' AND VARIABLE_VALUE = @txcoord_checks
                   OR VARIABLE_NAME = 'HANDLER_SAVEPOINT_ROLLBACK' AND VARIABLE_VALUE = '0' AND token_id IS NOT NULL)
            THEN
                SET @txcoord_without_aria = IFNULL(token_id, 0);
            END IF;
        END; END IF; */
        IF NOT {may_have_temporary_tables} THEN
            SIGNAL SQLSTATE 'TXC11' SET MYSQL_ERRNO = 31006,
                MESSAGE_TEXT = 'txcoord: the branch has written to a table without transactions';
        ELSEIF rm_id IS NULL THEN
            SIGNAL SQLSTATE 'TXC12' SET MYSQL_ERRNO = 31007,
                MESSAGE_TEXT = 'txcoord: the branch may have written to a table without transactions';
        END IF;
    END IF;
END;

-- Changes the marker of the caller's open branch, because the branch will commit without the leader.  In MariaDB with
-- a binary log, a crash can undo such a commit, unless the caller prepares the branch first.
CREATE PROCEDURE txcoord_alone (database_id BIGINT, agent BIGINT,
    rm_id BIGINT, session_id BIGINT, number BIGINT, token_id BIGINT, proof BIGINT, prepares BOOL)
MODIFIES SQL DATA SQL SECURITY DEFINER
BEGIN
    DECLARE digits BINARY(32);
    IF IS_USED_LOCK(CONCAT('txcoord.', agent, '.', CRC32({database_bytes}))) IS NULL THEN
        CALL txcoord_check (database_id, agent);
    END IF;
    CALL txcoord_secret (digits);
    IF (UNHEX(LPAD(HEX(proof), 16, '0')) = UNHEX(LEFT(SHA2(UNHEX(CONCAT(
        LEFT(SHA2(UNHEX(CONCAT(digits, LPAD(HEX(rm_id), 16, '0'), LPAD(HEX(session_id), 16, '0'))), 256), 32),
        LPAD(HEX(number), 16, '0'), LPAD(HEX(token_id), 16, '0'))), 256), 16))) IS NOT TRUE
    THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 31001, MESSAGE_TEXT = 'txcoord: the proof of the marker is wrong';
    END IF;
    UPDATE {database}.txcoord_branch SET state = 'one-phase'
    WHERE rm = rm_id AND session = session_id AND n = number AND token = token_id AND state = 'committed'
      AND holder = CONNECTION_ID();
    IF ROW_COUNT() <> 1 THEN
        CALL txcoord_check_branch (rm_id, session_id, number, token_id);
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 31004,
            MESSAGE_TEXT = 'txcoord: the open transaction does not have the marker of this branch';
    END IF;
    IF FALSE /*M! OR @@log_bin AND NOT prepares */ THEN
        SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT =
            'txcoord: with a binary log, a crash can undo a commit in one phase: upgrade the library of this program';
    END IF;
END;

-- Fails unless the marker shows that a prepared branch has ended as the caller has ordered.  Another account could
-- have ended the branch first, and prepared a transaction of its own under the same name.
--
-- In a session without autocommit, the query begins a transaction, which must not stay open.  Maintenance on the table
-- must not hold the caller for the default lock_wait_timeout, which can be a year.
CREATE PROCEDURE txcoord_verify (rm_id BIGINT, session_id BIGINT, number BIGINT, token_id BIGINT, is_commit BOOL)
READS SQL DATA SQL SECURITY DEFINER
BEGIN
    DECLARE markers INT;
    DECLARE former_timeout INT DEFAULT @@lock_wait_timeout;
    DECLARE EXIT HANDLER FOR SQLEXCEPTION
    BEGIN
        SET SESSION lock_wait_timeout = former_timeout;
        ROLLBACK AND NO CHAIN NO RELEASE;
        RESIGNAL;
    END;
    SET SESSION lock_wait_timeout = 1;
    SELECT COUNT(*) INTO markers FROM {database}.txcoord_branch
    WHERE rm = rm_id AND session = session_id AND n = number AND token = token_id AND state = 'committed'
    LIMIT 1;
    IF markers <> is_commit THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 31004,
            MESSAGE_TEXT = 'txcoord: the prepared transaction of this name was not the branch';
    END IF;
    SET SESSION lock_wait_timeout = former_timeout;
    ROLLBACK AND NO CHAIN NO RELEASE;
END;

-- Fails if a branch that is rolled back has left a write in a table without transactions, or may have.  The branch
-- began age_ms ago.  has_warned: its rollback has given warning 1196, which can be about a temporary table.  Otherwise
-- the server has rolled it back, and its warnings are lost.  Only MyISAM tells when a table was last changed.
-- has_warned is 2 if txcoord_check_branch has found that the branch has used no table of Aria.  That says nothing about
-- a table with TRANSACTIONAL = 0.
CREATE PROCEDURE txcoord_check_rollback (has_warned BOOL, age_ms BIGINT)
READS SQL DATA SQL SECURITY INVOKER
BEGIN
    DECLARE began BIGINT DEFAULT FLOOR(UNIX_TIMESTAMP(SYSDATE(3)) - age_ms / 1000);
    DECLARE suspects INT;
    DECLARE former_expiry BIGINT /*!80000 DEFAULT @@information_schema_stats_expiry */;
    DECLARE CONTINUE HANDLER FOR 1399 BEGIN END; -- The agent calls this procedure inside of its branch.
    IF has_warned THEN
        IF NOT {may_have_temporary_tables} THEN
            SIGNAL SQLSTATE 'TXC11' SET MYSQL_ERRNO = 31006,
                MESSAGE_TEXT = 'txcoord: the branch has written to a table without transactions';
        END IF;
    END IF;
    /*!80000 SET SESSION information_schema_stats_expiry = 0; */
    SELECT COUNT(*) INTO suspects FROM information_schema.TABLES
    WHERE TABLE_SCHEMA = _utf8mb4 {database_bytes} AND TABLE_TYPE <> 'SEQUENCE' AND ENGINE <> 'InnoDB'
      /*M!100500 AND (has_warned = 2 AND ENGINE = 'Aria' AND CREATE_OPTIONS LIKE '%transactional=1%') IS NOT TRUE */
      AND IF(ENGINE = 'MyISAM', DATA_LENGTH > 0 AND UNIX_TIMESTAMP(UPDATE_TIME) >= began, has_warned AND TABLE_ROWS > 0)
    LIMIT 1;
    IF suspects = 0 AND has_warned THEN
        SELECT COUNT(*) INTO suspects FROM information_schema.TABLES
        WHERE TABLE_SCHEMA NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys')
          AND TABLE_TYPE <> 'SEQUENCE' AND ENGINE <> 'InnoDB'
          /*M!100500 AND (has_warned = 2 AND ENGINE = 'Aria' AND CREATE_OPTIONS LIKE '%transactional=1%') IS NOT TRUE */
          AND IF(ENGINE = 'MyISAM', DATA_LENGTH > 0 AND UNIX_TIMESTAMP(UPDATE_TIME) >= began, TABLE_ROWS > 0)
        LIMIT 1;
    END IF;
    /*!80000 SET SESSION information_schema_stats_expiry = former_expiry; */
    ROLLBACK AND NO CHAIN NO RELEASE;
    IF suspects > 0 THEN
        SIGNAL SQLSTATE 'TXC12' SET MYSQL_ERRNO = 31007,
            MESSAGE_TEXT = 'txcoord: the branch may have written to a table without transactions';
    END IF;
END;

-- The name tells the version of txcoord's tables and procedures, so this one comes last.
CREATE PROCEDURE txcoord_version_4 ()
NO SQL SQL SECURITY INVOKER
BEGIN
END;
