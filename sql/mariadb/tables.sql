-- SPDX-License-Identifier: Apache-2.0
-- The tables of txcoord in MariaDB and MySQL.
--
-- "txctl setup" runs this file and procedures.sql, and adds the accounts and their grants.  "txctl setup --dry-run"
-- prints all of that.  This file can be repeated at any time, in a database of any name, and leaves the session as it
-- was.  So it fits into a migration.  An empty line follows each statement.
--
-- A branch is the part of a global transaction in one database.  The agent is txcoord's daemon for this database.
-- The tables are in the application's database, so that each dump and each replica has the rows that fit its data.

-- This table has one row.  txctl setup draws the secret, and sets the version when the procedures are complete, too.
CREATE TABLE IF NOT EXISTS txcoord_database (
    one      BOOL NOT NULL PRIMARY KEY,
    id       BIGINT NOT NULL,       -- random, and the same in all replicas and backups of this database
    secret_0 BIGINT UNSIGNED,       -- the two halves of the secret for the proofs in txcoord_participant
    secret_1 BIGINT UNSIGNED,
    version  INT NOT NULL DEFAULT 0 -- the oldest version whose agents can serve this schema
) ENGINE = InnoDB;

-- The number is drawn into a variable, because a replica could compute another one from the statement.
SET @txcoord_id = 1 + CAST(CONV(LEFT(SHA2(CONCAT(UUID(), RAND()), 256), 15), 16, 10) AS SIGNED);

INSERT IGNORE INTO txcoord_database (one, id) VALUES (TRUE, @txcoord_id);

-- A missing marker (see below) proves a lost commit only if its table was never dropped or emptied.  So a database gets
-- a new number before its tables are created or filled again.
SELECT COUNT(*) INTO @txcoord_tables FROM information_schema.TABLES
WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME IN ('txcoord_branch', 'txcoord_swept');

UPDATE txcoord_database SET id = @txcoord_id WHERE @txcoord_tables < 2;

-- A branch that writes also inserts a row here: its marker.  So a copy of the database has the marker exactly if it
-- has the branch's work.  The agent deletes the marker soon after the transaction has ended.
-- The agent also writes rows: 'refused' keeps a late branch from committing, and 'lost' and 'unsure' list the commits
-- that this copy lacks, or may lack.
CREATE TABLE IF NOT EXISTS txcoord_branch (
    rm      BIGINT NOT NULL,                    -- stands for the cluster, and for the name of this database in it
    session BIGINT NOT NULL,                    -- session, n and mode are the id of the global transaction
    n       BIGINT NOT NULL,
    token   BIGINT NOT NULL,                    -- the random id of the branch
    mode    CHAR(1) NOT NULL,
    state   VARCHAR(9) NOT NULL,                -- committed, one-phase, refused, lost or unsure
    holder  BIGINT UNSIGNED NOT NULL DEFAULT 0, -- the connection that has inserted the marker
    stamp   BIGINT UNSIGNED NOT NULL DEFAULT 0, -- from UUID_SHORT: tells in which run of which server that was
    PRIMARY KEY (rm, session, n, token),
    INDEX stamp (stamp)                         -- finds the new markers without reading the deleted ones
) ENGINE = InnoDB CHARACTER SET ascii;

SELECT COUNT(*) INTO @txcoord_rows FROM txcoord_branch WHERE rm = 0 AND session = 0 AND n = 0 AND token = 0;

UPDATE txcoord_database SET id = @txcoord_id WHERE @txcoord_rows = 0;

-- This row must stay.  In an empty table, MariaDB can lock the whole table for one INSERT.  The agent also changes
-- the row when it must wait until earlier commits are on disk.
INSERT IGNORE INTO txcoord_branch (rm, session, n, token, mode, state) VALUES (0, 0, 0, 0, '', 'permanent');

-- The position in the coordinator's log up to which the agent has checked and deleted the markers.
CREATE TABLE IF NOT EXISTS txcoord_swept (
    rm      BIGINT NOT NULL PRIMARY KEY,
    round   BIGINT NOT NULL,
    replica BIGINT NOT NULL,
    slot    BIGINT NOT NULL,
    gap     BOOL NOT NULL -- the log has forgotten commits that were never checked
) ENGINE = InnoDB;

-- The state of each running three-phase commit.  With these rows, agents can end it without the coordinator.
CREATE TABLE IF NOT EXISTS txcoord_participant (
    rm        VARCHAR(31) NOT NULL,      -- the name of this database in the cluster
    cluster   BIGINT NOT NULL,
    session   BIGINT NOT NULL,
    n         BIGINT NOT NULL,
    token     BIGINT NOT NULL,
    mode      CHAR(1) NOT NULL,
    elected   BIGINT NOT NULL,           -- the highest attempt to end the transaction that this database has allowed
    attempt   BIGINT NOT NULL,           -- the last attempt whose proposal it has accepted
    attempted VARCHAR(7) NOT NULL,       -- that proposal: empty, commit or abort
    outcome   VARCHAR(7) NOT NULL,       -- empty, commit, abort or refused
    readers   BIGINT NOT NULL,           -- one bit for each branch that has only read
    roster    TEXT NOT NULL,             -- all branches, and their agents
    proof     BIGINT NOT NULL,           -- shows that an agent has written these values
    readings  BIGINT NOT NULL DEFAULT 0, -- an agent raises it, to be sure that the row which it reads is durable
    PRIMARY KEY (rm, cluster, session, n, token)
) ENGINE = InnoDB CHARACTER SET ascii;

SET @txcoord_id = NULL, @txcoord_tables = NULL, @txcoord_rows = NULL;
