-- SPDX-License-Identifier: Apache-2.0
-- The procedures with which the agent makes MariaDB agree with its binary log after a crash.  MySQL needs none.
--
-- MariaDB logs each step of a prepared branch before InnoDB has it on disk, and does not repair that after a crash
-- (MDEV-21469).  A replica then stops.  The repair needs BINLOG MONITOR and BINLOG ADMIN, with which an account could
-- read all rows of the server from the log, or purge it.  So only the locked definer of these procedures has them.
-- They work only after a restart, until the agent has finished, and show no event from before the saved position.
--
-- This file is a template, as procedures.sql is.  "txctl setup" also creates two tables beside the procedures.  Their
-- rows never enter the binary log, because they belong to one server:
--   log_position  for each resource manager, the position from which the log may differ from InnoDB.  The row with
--                 an empty name is that of txcoord_binlog_watch, and stands for each name that has no row yet.
--   stand_in      see txcoord_binlog_stand_in

-- Tells in which second the server has started, and where the last commit in its binary log ends.
CREATE PROCEDURE txcoord_binlog_now (OUT this_run BIGINT, OUT file_name VARCHAR(512), OUT end_offset BIGINT)
READS SQL DATA SQL SECURITY DEFINER
BEGIN
    SET SESSION timestamp = DEFAULT;
    SELECT UNIX_TIMESTAMP() - MAX(IF(VARIABLE_NAME = 'UPTIME', VARIABLE_VALUE, NULL)),
        MAX(IF(VARIABLE_NAME = 'BINLOG_SNAPSHOT_FILE', VARIABLE_VALUE, NULL)),
        MAX(IF(VARIABLE_NAME = 'BINLOG_SNAPSHOT_POSITION', VARIABLE_VALUE, NULL))
    INTO this_run, file_name, end_offset FROM information_schema.SESSION_STATUS
    WHERE VARIABLE_NAME IN ('UPTIME', 'BINLOG_SNAPSHOT_FILE', 'BINLOG_SNAPSHOT_POSITION');
END;

-- Returns at most one row: whether a repair is due, the saved position, the number of the last file, and what an
-- earlier repair has left.  If the server has been a replica meanwhile, its own log may lack the ends of branches.
-- A repair would then do harm.
CREATE PROCEDURE txcoord_binlog_state (rm_name VARBINARY(31))
READS SQL DATA SQL SECURITY DEFINER
BEGIN
    DECLARE this_run, end_offset BIGINT;
    DECLARE file_name VARCHAR(512);
    CALL txcoord_binlog_now (this_run, file_name, end_offset);
    SELECT run <> this_run AND replicated = MD5(@@gtid_slave_pos), saved_file, saved_offset,
        CAST(SUBSTRING_INDEX(file_name, '.', -1) AS UNSIGNED), problem
    FROM log_position WHERE server = @@server_id AND rm IN (rm_name, '') ORDER BY rm DESC LIMIT 1;
END;

-- Saves the position that the previous call has noted, and notes the present one.  The agent calls this every few
-- seconds, and the commit of this row flushes all that InnoDB has done until then.  The first call after a restart ends
-- the repair, and can record a problem.  If the log has not grown, nothing is written.
--
-- The first call for a name continues from the row of the setup.  The second call deletes that row, because the other
-- agents of this database have had their first call by then.
CREATE PROCEDURE txcoord_binlog_save (rm_name VARBINARY(31), new_problem BLOB)
MODIFIES SQL DATA SQL SECURITY DEFINER
BEGIN
    DECLARE this_run, end_file, end_offset BIGINT;
    DECLARE file_name VARCHAR(512);
    CALL txcoord_binlog_now (this_run, file_name, end_offset);
    SET end_file = SUBSTRING_INDEX(file_name, '.', -1);
    IF EXISTS (SELECT 1 FROM log_position WHERE server = @@server_id AND rm = rm_name) THEN
        SET STATEMENT sql_log_bin = 0, lock_wait_timeout = 0 FOR
        DELETE FROM log_position WHERE server = @@server_id AND rm = '';
    ELSE
        SET STATEMENT sql_log_bin = 0, lock_wait_timeout = 0 FOR
        INSERT INTO log_position
        SELECT server, rm_name, run, replicated, saved_file, saved_offset, noted_file, noted_offset, NULL
        FROM log_position WHERE server = @@server_id AND rm = '';
    END IF;
    SET STATEMENT sql_log_bin = 0, lock_wait_timeout = 0 FOR
    INSERT INTO log_position VALUES (@@server_id, rm_name, this_run, MD5(@@gtid_slave_pos),
        end_file, end_offset, end_file, end_offset, new_problem)
    ON DUPLICATE KEY UPDATE
        saved_file = IF(run = this_run AND replicated = VALUES(replicated), noted_file, end_file),
        saved_offset = IF(run = this_run AND replicated = VALUES(replicated), noted_offset, end_offset),
        noted_file = end_file, noted_offset = end_offset, run = this_run, replicated = VALUES(replicated),
        problem = IFNULL(new_problem, problem);
END;

-- Saves the first position of this server, so that a crash is repaired as soon as "txctl setup" has ended.  An agent
-- that runs already would save one only some seconds later.  Any other agent does so before it serves the database,
-- and must not have to read all that was logged until then.
CREATE PROCEDURE txcoord_binlog_watch (has_agent BOOL)
MODIFIES SQL DATA SQL SECURITY DEFINER
BEGIN
    IF has_agent AND @@log_bin AND NOT EXISTS (SELECT 1 FROM log_position WHERE server = @@server_id) THEN
        CALL txcoord_binlog_save ('', NULL);
    END IF;
END;

-- Fails unless a repair is due, and the given position is not before the saved one.  NULL is the end of the log.
CREATE PROCEDURE txcoord_binlog_allow (rm_name VARBINARY(31), from_file BIGINT, from_offset BIGINT,
    OUT file_name VARCHAR(512))
READS SQL DATA SQL SECURITY DEFINER
BEGIN
    DECLARE this_run, end_offset BIGINT;
    CALL txcoord_binlog_now (this_run, file_name, end_offset);
    IF (SELECT run <> this_run AND (from_file IS NULL OR (from_file, from_offset) >= (saved_file, saved_offset))
        FROM log_position WHERE server = @@server_id AND rm IN (rm_name, '') ORDER BY rm DESC LIMIT 1) IS NOT TRUE
    THEN
        SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'txcoord: no repair is due for this part of the binary log';
    END IF;
END;

-- Lists at most 10,000 events of one file.  A procedure cannot filter the result of SHOW.
CREATE PROCEDURE txcoord_binlog_read (rm_name VARBINARY(31), from_file INT UNSIGNED, from_offset BIGINT UNSIGNED)
READS SQL DATA SQL SECURITY DEFINER
BEGIN
    DECLARE file_name VARCHAR(512);
    CALL txcoord_binlog_allow (rm_name, IFNULL(from_file, 0), IFNULL(from_offset, 0), file_name);
    SET file_name = REGEXP_REPLACE(file_name, '[0-9]+$', LPAD(from_file, GREATEST(6, LENGTH(from_file)), '0'));
    EXECUTE IMMEDIATE CONCAT('SHOW BINLOG EVENTS IN ', QUOTE(file_name), ' FROM ', from_offset, ' LIMIT 10000');
END;

-- Lists the files of the log, with their sizes.
CREATE PROCEDURE txcoord_binlog_files (rm_name VARBINARY(31))
READS SQL DATA SQL SECURITY DEFINER
BEGIN
    DECLARE file_name VARCHAR(512);
    CALL txcoord_binlog_allow (rm_name, NULL, NULL, file_name);
    SHOW BINARY LOGS;
END;

-- Repeats the end of a branch that the log has, and InnoDB lacks.  1415070513 is the format of txcoord's names.
CREATE PROCEDURE txcoord_binlog_end (rm_name VARBINARY(31), gtrid VARBINARY(64), token BINARY(16), is_commit BOOL)
MODIFIES SQL DATA SQL SECURITY DEFINER
BEGIN
    DECLARE file_name VARCHAR(512);
    CALL txcoord_binlog_allow (rm_name, NULL, NULL, file_name);
    EXECUTE IMMEDIATE CONCAT('SET STATEMENT sql_log_bin = 0 FOR XA ', IF(is_commit, 'COMMIT', 'ROLLBACK'),
        ' 0x', HEX(gtrid), ',0x', HEX(CONCAT(rm_name, '.', token)), ',1415070513');
END;

-- If only the log has the prepare of a branch, replicas keep its locks until the log has its rollback.  The server logs
-- a rollback only for a prepared branch that has written.  So this procedure prepares a stand-in with the same name,
-- unless a branch has that name.  It returns 1 if a stand-in has the name now, which can also be from an earlier call.
-- With pseudo_slave_mode, the session gives the branch up at its prepare.
CREATE PROCEDURE txcoord_binlog_stand_in (rm_name VARBINARY(31), gtrid VARBINARY(64), token BINARY(16))
MODIFIES SQL DATA SQL SECURITY DEFINER
BEGIN
    DECLARE xid VARBINARY(300) DEFAULT CONCAT('0x', HEX(gtrid), ',0x', HEX(CONCAT(rm_name, '.', token)), ',1415070513');
    DECLARE file_name VARCHAR(512);
    CALL txcoord_binlog_allow (rm_name, NULL, NULL, file_name);
    BEGIN
        DECLARE EXIT HANDLER FOR 1440 BEGIN END; -- The name is taken.
        DECLARE EXIT HANDLER FOR SQLEXCEPTION
        BEGIN
            BEGIN
                DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;
                EXECUTE IMMEDIATE CONCAT('XA END ', xid);
                IF @@in_transaction THEN
                    EXECUTE IMMEDIATE CONCAT('XA ROLLBACK ', xid);
                END IF;
                SET SESSION sql_log_bin = 1, pseudo_slave_mode = 0;
            END;
            RESIGNAL;
        END;
        SET SESSION sql_log_bin = 0, pseudo_slave_mode = 1;
        EXECUTE IMMEDIATE CONCAT('XA START ', xid);
        INSERT INTO stand_in (branch) VALUES (xid);
        EXECUTE IMMEDIATE CONCAT('XA END ', xid);
        EXECUTE IMMEDIATE CONCAT('XA PREPARE ', xid);
    END;
    SET SESSION sql_log_bin = 1, pseudo_slave_mode = 0;
    SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED;
    SELECT COUNT(*) > 0 FROM stand_in WHERE branch = xid;
END;
