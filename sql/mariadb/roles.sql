-- roles.sql - prepares a database in MariaDB for txcoord. For MySQL see ../mysql/roles.sql.
--
-- Run it as an administrator on the primary, in each database that is a resource manager. Run it again after you
-- have created a table, a view or a routine: it grants each of them by name.
--
--     mariadb bank < roles.sql
--     mariadb --init-command="SET @app = 'shop@localhost'" bank < roles.sql
--
-- It creates the agent's two accounts, and the tables and procedures of the commit markers. Replicas get them through
-- the binary log. These variables are optional; write a host with wildcards as in "txagent@'10.0.%'":
--
--     @work       the account that runs the statements of applications (default: txagent@localhost)
--     @recovery   the account that reads and deletes markers (default: the name of @work with _recovery at its end)
--     @account    the account of one key ("accounts" in txagent.cfg), which the script then sets up instead of @work.
--                 Run the script once without it first, and give @work and @recovery the same values each time.
--     @app        the accounts of applications that enlist their own connections, separated by commas
--
-- In MariaDB, every account can list, commit and roll back all prepared branches. So give accounts on this server only
-- to people whom you trust.

-- The server's own sql_mode, such as ORACLE, would change how this script is read, and how its procedures run.
SET SESSION sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION';

SET @work = COALESCE(@work, 'txagent@localhost');
SET @recovery = COALESCE(@recovery, CONCAT(REPLACE(SUBSTRING_INDEX(@work, '@', 1), '''', ''), '_recovery@',
                                           SUBSTRING_INDEX(@work, '@', -1)));
SET @runner = COALESCE(@account, @work);

-- A recovery account that a run for one key has created would not be the one that the agent uses.
DELIMITER //
IF @account IS NOT NULL AND NOT EXISTS (SELECT 1 FROM information_schema.USER_PRIVILEGES
                                        WHERE REPLACE(GRANTEE, '''', '') = REPLACE(@recovery, '''', '')) THEN
    SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT =
        'the recovery account does not exist: with @account, set @work and @recovery as in the first run of roles.sql';
END IF//
DELIMITER ;

-- --- tables ----------------------------------------------------------------------------------------------------------

-- The tables are in the application's database, so that every dump and every replica of it has the markers that belong
-- to its data. Only the agent's recovery account may change them. So grant no other account the whole database.

-- The markers. holder is the session that has inserted the marker, and stamp tells in which run of which server.
CREATE TABLE IF NOT EXISTS txcoord_branch (
    rm      BIGINT NOT NULL,
    session BIGINT NOT NULL,
    n       BIGINT NOT NULL,
    token   BIGINT NOT NULL,
    mode    CHAR(1) NOT NULL,
    state   VARCHAR(9) NOT NULL, -- committed, one-phase, refused, lost, unsure
    holder  BIGINT UNSIGNED NOT NULL DEFAULT 0,
    stamp   BIGINT UNSIGNED NOT NULL DEFAULT 0,
    proof   BIGINT UNSIGNED, -- shows that the agent has inserted the marker; NULL: the branch is enlisted
    PRIMARY KEY (rm, session, n, token)
) ENGINE = InnoDB CHARACTER SET ascii;

-- This row must stay. In an empty table, MariaDB can lock the whole table for one INSERT. The row also has the secret
-- from which the agent computes the proofs.
SET @secret = SHA2(CONCAT(/*M!101000 HEX(RANDOM_BYTES(32)), */ UUID(), RAND()), 256);
INSERT IGNORE INTO txcoord_branch
VALUES (0, 0, 0, 0, '', 'permanent', 0, CONV(LEFT(@secret, 16), 16, 10), CONV(RIGHT(@secret, 16), 16, 10));

-- How far the agent has checked and deleted the markers.
CREATE TABLE IF NOT EXISTS txcoord_swept (
    rm      BIGINT NOT NULL PRIMARY KEY,
    round   BIGINT NOT NULL,
    replica BIGINT NOT NULL,
    slot    BIGINT NOT NULL,
    gap     BOOL NOT NULL
) ENGINE = InnoDB;

-- A random number that identifies this database, its replicas and its backups. The number is drawn into a variable,
-- because a replica could compute another one from the statement.
CREATE TABLE IF NOT EXISTS txcoord_database (
    one BOOL NOT NULL PRIMARY KEY,
    id  BIGINT NOT NULL
) ENGINE = InnoDB;
SET @id = 1 + CAST(CONV(LEFT(SHA2(CONCAT(UUID(), RAND()), 256), 15), 16, 10) AS SIGNED);
INSERT IGNORE INTO txcoord_database VALUES (TRUE, @id);

-- --- procedures ------------------------------------------------------------------------------------------------------

-- They run with the privileges of the administrator who has created them. A dump has them only with --routines: after
-- you load a dump into a new server, or drop that administrator's account, run this script again.

DELIMITER //

-- Fails unless the agent with this lock serves this database on this server.
CREATE OR REPLACE PROCEDURE txcoord_check (database_id BIGINT, agent BIGINT)
READS SQL DATA SQL SECURITY DEFINER
BEGIN
    IF IS_USED_LOCK(CONCAT('txcoord.', agent, '.', CRC32(DATABASE()))) IS NULL THEN
        IF NOT EXISTS (SELECT 1 FROM txcoord_database WHERE id = database_id) THEN
            SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 31002,
                MESSAGE_TEXT = 'txcoord: this is not the database of the resource manager';
        END IF;
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 31001,
            MESSAGE_TEXT = 'txcoord: the agent does not serve this database on this server now';
    END IF;
END//

-- Inserts the marker of the caller's branch, for an application that enlists its connections.
CREATE OR REPLACE PROCEDURE txcoord_mark (database_id BIGINT, agent BIGINT,
    rm_id BIGINT, session_id BIGINT, number BIGINT, token_id BIGINT, letter CHAR(1), one_phase BOOL)
MODIFIES SQL DATA SQL SECURITY DEFINER
BEGIN
    DECLARE this_run BIGINT UNSIGNED DEFAULT UUID_SHORT();
    IF IS_USED_LOCK(CONCAT('txcoord.', agent, '.', CRC32(DATABASE()))) IS NULL THEN
        CALL txcoord_check (database_id, agent);
    END IF;
    -- A replica would stop when the agent deletes a marker that the replica never got.
    IF @@log_bin AND NOT @@sql_log_bin THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 31003,
            MESSAGE_TEXT = 'txcoord: a branch must not run with sql_log_bin = 0';
    END IF;
    INSERT INTO txcoord_branch VALUES (rm_id, session_id, number, token_id, letter,
                                       IF(one_phase, 'one-phase', 'committed'), CONNECTION_ID(), this_run, NULL);
END//

-- The same for a branch that the agent runs. Clients' SQL can call this procedure, but cannot compute a valid proof.
CREATE OR REPLACE PROCEDURE txcoord_agent_mark (database_id BIGINT, agent BIGINT,
    rm_id BIGINT, session_id BIGINT, number BIGINT, token_id BIGINT, letter CHAR(1), one_phase BOOL,
    agents_proof BIGINT UNSIGNED)
MODIFIES SQL DATA SQL SECURITY DEFINER
BEGIN
    DECLARE this_run BIGINT UNSIGNED DEFAULT UUID_SHORT();
    IF IS_USED_LOCK(CONCAT('txcoord.', agent, '.', CRC32(DATABASE()))) IS NULL THEN
        CALL txcoord_check (database_id, agent);
    END IF;
    -- A replica would stop when the agent deletes a marker that the replica never got.
    IF @@log_bin AND NOT @@sql_log_bin THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 31003,
            MESSAGE_TEXT = 'txcoord: a branch must not run with sql_log_bin = 0';
    END IF;
    INSERT INTO txcoord_branch VALUES (rm_id, session_id, number, token_id, letter,
                                       IF(one_phase, 'one-phase', 'committed'), CONNECTION_ID(), this_run,
                                       COALESCE(agents_proof, 0));
END//

-- Changes the marker of the caller's open branch, because the branch will commit in one phase.
CREATE OR REPLACE PROCEDURE txcoord_one_phase (database_id BIGINT, agent BIGINT,
    rm_id BIGINT, session_id BIGINT, number BIGINT, token_id BIGINT)
MODIFIES SQL DATA SQL SECURITY DEFINER
BEGIN
    CALL txcoord_check (database_id, agent);
    UPDATE txcoord_branch SET state = 'one-phase'
    WHERE rm = rm_id AND session = session_id AND n = number AND token = token_id AND state = 'committed'
      AND holder = CONNECTION_ID();
    IF ROW_COUNT() <> 1 THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 31004,
            MESSAGE_TEXT = 'txcoord: the open transaction does not have the marker of this branch';
    END IF;
END//

DELIMITER ;

-- --- accounts --------------------------------------------------------------------------------------------------------

-- The work account logs in through the server's socket, as the system user with the same name. To use a password,
-- create the account before you run this script, and set password_file in txagent.cfg.
EXECUTE IMMEDIATE IF(@account IS NOT NULL, 'DO 0',
                     CONCAT('CREATE USER IF NOT EXISTS ', @work, ' IDENTIFIED VIA unix_socket'));

-- If the recovery account or @account is new, the script prints its password. Write the password into a file that only
-- the agent's user can read, and name this file in txagent.cfg. (RANDOM_BYTES needs MariaDB 10.10. With an older
-- server, create the account before you run this script.)
DELIMITER //
BEGIN NOT ATOMIC
    DECLARE secret TEXT;
    FOR one IN (SELECT @recovery AS account UNION ALL SELECT @account FROM DUAL WHERE @account IS NOT NULL) DO
        SET @new = one.account;
        IF NOT EXISTS (SELECT 1 FROM information_schema.USER_PRIVILEGES
                       WHERE REPLACE(GRANTEE, '''', '') = REPLACE(@new, '''', '')) THEN
            SET secret = HEX(RANDOM_BYTES(16));
            EXECUTE IMMEDIATE CONCAT('CREATE USER ', @new, ' IDENTIFIED BY PASSWORD ', QUOTE(PASSWORD(secret)));
            SELECT @new AS account, secret AS `generated password`;
        END IF;
    END FOR;
END//

-- What applications can do in the agent's branches: use each table, view and routine, except those of txcoord, and call
-- txcoord_agent_mark. Each run grants all of them again. To keep an account out of a table, revoke it after each run.
BEGIN NOT ATOMIC
    FOR one IN (SELECT CONCAT('SELECT, INSERT, UPDATE, DELETE ON `', REPLACE(TABLE_NAME, '`', '``'), '`') AS privilege
                FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() AND TABLE_TYPE <> 'TEMPORARY'
                    AND TABLE_NAME NOT IN ('txcoord_branch', 'txcoord_swept', 'txcoord_database')
                UNION ALL
                SELECT CONCAT('EXECUTE ON ', ROUTINE_TYPE, ' `', REPLACE(ROUTINE_NAME, '`', '``'), '`')
                FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = DATABASE()
                    AND ROUTINE_NAME NOT IN ('txcoord_check', 'txcoord_mark', 'txcoord_one_phase')) DO
        SET @privilege = one.privilege;
        EXECUTE IMMEDIATE CONCAT('GRANT ', @privilege, ' TO ', @runner);
    END FOR;
END//
DELIMITER ;

-- A privilege on the whole database (*) would include the tables of the markers, so the script revokes all but one. The
-- first GRANT is there because REVOKE fails if there is nothing to revoke. Open sessions keep the revoked privileges.
EXECUTE IMMEDIATE CONCAT('GRANT CREATE TEMPORARY TABLES ON * TO ', @runner);
EXECUTE IMMEDIATE CONCAT('REVOKE ALL PRIVILEGES ON * FROM ', @runner);
EXECUTE IMMEDIATE CONCAT('GRANT CREATE TEMPORARY TABLES ON * TO ', @runner);

EXECUTE IMMEDIATE CONCAT('GRANT SELECT, INSERT, UPDATE, DELETE ON txcoord_branch TO ', @recovery);
EXECUTE IMMEDIATE CONCAT('GRANT SELECT, INSERT, UPDATE ON txcoord_swept TO ', @recovery);
EXECUTE IMMEDIATE CONCAT('GRANT SELECT ON txcoord_database TO ', @recovery);

-- With PROCESS the agent sees the sessions of applications, and who waits for whose locks. Without it, deadlocks
-- between transactions that wait for each other in two databases last until their time-out. The agent also needs it
-- to see that a session is gone before it ends the session's prepared branch.
EXECUTE IMMEDIATE CONCAT('GRANT PROCESS ON *.* TO ', @recovery);

EXECUTE IMMEDIATE IF(@app IS NULL, 'DO 0', CONCAT('GRANT EXECUTE ON PROCEDURE txcoord_mark TO ', @app));
EXECUTE IMMEDIATE IF(@app IS NULL, 'DO 0', CONCAT('GRANT EXECUTE ON PROCEDURE txcoord_one_phase TO ', @app));

-- The agent must end the session of an application that has stopped, or of a key, before it can end the branch.
EXECUTE IMMEDIATE IF(COALESCE(@app, @account) IS NULL, 'DO 0', CONCAT('GRANT CONNECTION ADMIN ON *.* TO ', @recovery));
