-- SPDX-License-Identifier: Apache-2.0
-- The tables and functions of txcoord in PostgreSQL.
--
-- "txctl setup" runs this file, and adds the roles and their grants.  "txctl setup --dry-run" prints all of that.
--
-- The file is a single statement, so it is atomic with any tool, inside or outside of a transaction.  Run it as the
-- owner of the database or as a superuser.  It can be repeated at any time, in a database of any name.  It changes
-- nothing outside the schema txcoord, and leaves the session as it was.  So it fits into a migration.
--
-- A branch is the part of a global transaction in one database.  The agent is txcoord's daemon for this database.

DO $schema$
DECLARE
    former_path pg_catalog.text := pg_catalog.current_setting('search_path');
    former_role pg_catalog.text := pg_catalog.current_setting('role');
    former_messages pg_catalog.text := pg_catalog.current_setting('client_min_messages');
BEGIN

-- Without this setting, a repeated run would print a notice for each object that exists.
SET LOCAL client_min_messages = warning;

-- With this path, no user of the database can make the administrator call one of that user's functions.
SET LOCAL search_path = pg_catalog, pg_temp;

-- The owner of the database can attach code to each object of txcoord, and that code would run with the
-- administrator's privileges.  So this file never reads an existing table, and never calls an existing function.
DO $$
BEGIN
    IF (SELECT substring(prosrc FROM '([0-9]+)[^0-9]*$')::int FROM pg_proc
        WHERE oid = to_regproc('txcoord.version')) > 4 THEN
        RAISE 'the schema txcoord is newer than this script: use the script of a later release';
    END IF;

    -- Schemas before 0.5 have no version, so a function's name or its number of parameters identifies them.
    IF EXISTS (SELECT FROM pg_proc WHERE pronamespace = to_regnamespace('txcoord')
               AND (proname = 'mark_enlisted' OR proname = 'mark_enlisted_branch' AND pronargs = 11))
    THEN
        RAISE 'this database was set up by a version before 0.5: upgrade the cluster to 0.5 first';
    END IF;

    -- A new table would lack the vote of a prepared three-phase commit, so the agent would refuse that branch falsely.
    IF to_regclass('txcoord.participant') IS NULL AND EXISTS (
        SELECT FROM pg_prepared_xacts WHERE database = current_database() AND gid ~ '^txc-[0-9a-f.]+[qt]:')
    THEN
        RAISE 'a three-phase commit is prepared, and its table was dropped: '
              'end the branch in the database, as txctl show says';
    END IF;
END
$$;

-- The schema -----------------------------------------------------------------------------------------------------

CREATE SCHEMA IF NOT EXISTS txcoord AUTHORIZATION pg_database_owner;

-- Whoever owns one of these objects can make the agent run code.  So they all belong to the database's owner.  After
-- pg_restore --no-owner, they belong to the role that has restored them.
DO $$
DECLARE
    object record;
BEGIN
    FOR object IN SELECT * FROM (
        SELECT 1, 'SCHEMA txcoord', nspowner FROM pg_namespace WHERE nspname = 'txcoord'
        UNION SELECT 2, 'TABLE ' || oid::regclass, relowner FROM pg_class
              WHERE relnamespace = 'txcoord'::regnamespace AND relkind <> 'i'
        UNION SELECT 3, 'ROUTINE ' || oid::regprocedure, proowner FROM pg_proc
              WHERE pronamespace = 'txcoord'::regnamespace) objects (step, name, owner)
        WHERE owner <> 'pg_database_owner'::regrole ORDER BY step
    LOOP
        IF NOT pg_has_role(object.owner, 'pg_database_owner', 'MEMBER') THEN
            RAISE 'role % owns the schema txcoord or a part of it, but not the database: '
                  'if you trust it, run ALTER DATABASE ... OWNER TO this role', object.owner::regrole;
        END IF;
        EXECUTE format('ALTER %s OWNER TO pg_database_owner', object.name);
    END LOOP;
END
$$;

-- With this role, the administrator's default privileges do not apply to the new objects.
SET LOCAL ROLE pg_database_owner;

-- The result is the oldest version whose agents can serve this schema.  The last number of the text is its own version.
CREATE OR REPLACE FUNCTION txcoord.version() RETURNS int LANGUAGE sql AS 'SELECT 1 /* version 4 */';

-- Tables ---------------------------------------------------------------------------------------------------------

-- A random number identifies the database.  Its replicas and backups have the same number.
-- A missing marker (see below) proves a lost commit only if its table was never dropped.  So a database whose tables
-- are created again gets a new number.
DO $$
BEGIN
    IF (to_regclass('txcoord.identity'), to_regclass('txcoord.branch'), to_regclass('txcoord.swept')) IS NOT NULL THEN
        RETURN;
    END IF;
    DROP TABLE IF EXISTS txcoord.identity;
    CREATE TABLE txcoord.identity (
        only_row bool PRIMARY KEY DEFAULT true CHECK (only_row),
        database int8 NOT NULL CHECK (database <> 0)
    );
    INSERT INTO txcoord.identity (database)
    VALUES (('x' || encode(sha256(uuid_send(gen_random_uuid())), 'hex'))::bit(64)::int8 | 1);
    GRANT SELECT ON txcoord.identity TO PUBLIC;
END
$$;

-- With this secret, txcoord.mark tells real markers from forged ones.  The server draws it.  No stored value depends
-- on it, so it can be replaced.
DO $$
BEGIN
    IF to_regclass('txcoord.secret') IS NOT NULL THEN
        RETURN;
    END IF;
    CREATE TABLE txcoord.secret (
        only_row bool PRIMARY KEY DEFAULT true CHECK (only_row),
        high     int8 NOT NULL DEFAULT ('x' || encode(sha256(uuid_send(gen_random_uuid())), 'hex'))::bit(64)::int8,
        low      int8 NOT NULL DEFAULT ('x' || encode(sha256(uuid_send(gen_random_uuid())), 'hex'))::bit(64)::int8
    );
    INSERT INTO txcoord.secret DEFAULT VALUES;
END
$$;

-- A branch that writes also inserts a row here: its marker.  So a copy of the database has the marker exactly if it
-- has the branch's work.  The agent deletes the marker soon after the transaction has ended.
-- The agent also writes rows: 'refused' keeps a late branch from committing, and 'lost' and 'unsure' list the commits
-- that this copy lacks, or may lack.
-- Most rows live for about a second.  So autovacuum must come often, clean the indexes each time, and not pause.
CREATE TABLE IF NOT EXISTS txcoord.branch (
    rm      int8,                -- stands for the cluster, and for this database's name in it
    session int8,                -- session, n and mode are the id of the global transaction
    n       int8,
    token   int8,                -- the random id of the branch
    mode    varchar(1) NOT NULL, -- has a limit, because the caller of txcoord.mark chooses it
    state   text NOT NULL,       -- committed, one-phase, refused, lost or unsure
    xid     xid8 DEFAULT pg_current_xact_id(),
    CONSTRAINT txcoord_marker PRIMARY KEY (rm, session, n, token)
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000,
        autovacuum_vacuum_cost_delay = 0, vacuum_index_cleanup = on);

-- The position in the coordinator's log up to which the agent has checked and deleted the markers.
CREATE TABLE IF NOT EXISTS txcoord.swept (
    rm      int8 PRIMARY KEY,
    round   int8 NOT NULL DEFAULT 0,
    replica int8 NOT NULL DEFAULT 0,
    slot    int8 NOT NULL DEFAULT 0,
    gap     bool NOT NULL DEFAULT false -- the log has forgotten commits that were never checked
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000);

-- The state of each running three-phase commit.  With these rows, agents can end it without the coordinator.
CREATE TABLE IF NOT EXISTS txcoord.participant (
    rm        text,          -- the database's name in the cluster
    cluster   int8,
    session   int8,
    n         int8,
    token     int8,
    mode      varchar(1) NOT NULL,
    elected   int8 NOT NULL, -- the highest attempt to end the transaction that this database has allowed
    attempt   int8 NOT NULL, -- the last attempt whose proposal it has accepted
    attempted text NOT NULL, -- that proposal: empty, commit or abort
    outcome   text NOT NULL, -- empty, commit, abort or refused
    readers   int8 NOT NULL, -- one bit for each branch that has only read
    roster    text NOT NULL, -- all branches, and their agents
    PRIMARY KEY (rm, cluster, session, n, token)
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000,
        autovacuum_vacuum_cost_delay = 0, vacuum_index_cleanup = on);

-- A branch of a serializable transaction inserts a row here, and deletes it at once.  So no query ever sees a row.  But
-- a query that looks for it makes PostgreSQL examine the conflicts of that branch: see txcoord.is_overtaken.
CREATE TABLE IF NOT EXISTS txcoord.serializable (
    xid int8 PRIMARY KEY -- of the branch, as pg_prepared_xacts shows it
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000,
        autovacuum_vacuum_cost_delay = 0, vacuum_index_cleanup = on, vacuum_truncate = off);

-- IF NOT EXISTS and OR REPLACE would make these two statements wait for all open branches.
DO $$
BEGIN
    -- With this index, the agent finds the new markers without reading the deleted ones.
    IF to_regclass('txcoord.branch_xid') IS NULL THEN
        CREATE INDEX branch_xid ON txcoord.branch (xid);
    END IF;

    -- Each branch on an application's own connection locks this view, and is recognized by that lock after RESET ALL.
    -- It is a view because VACUUM FULL skips views.
    IF to_regclass('txcoord.enlisted') IS NULL THEN
        CREATE VIEW txcoord.enlisted AS SELECT true AS unused;
        -- The view takes no rows.  INSERT only allows the lock that a branch needs, and no stronger one.
        GRANT SELECT, INSERT ON txcoord.enlisted TO PUBLIC;
    END IF;
END
$$;

-- Functions ------------------------------------------------------------------------------------------------------

-- Each branch on an application's own connection has a cursor WITH HOLD that calls this function.  COMMIT runs the
-- queries of such cursors, so it fails until txcoord.mark_enlisted_branch has closed that one.  With "ends_session",
-- the error also ends the session, in which the application's next statement would commit by itself.
CREATE OR REPLACE FUNCTION txcoord.refuse_commit(ends_session bool) RETURNS bool
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF ends_session THEN
        SET LOCAL exit_on_error = on;
    END IF;
    RAISE 'txcoord: COMMIT is refused inside of a global transaction, which is now rolled back (TXC04): '
          'remove that COMMIT' USING ERRCODE = 'TXC04';
END
$$;

-- Fails if the caller may have locked a table, and then missed its current rows.  Above READ COMMITTED, a transaction
-- whose first statement is LOCK TABLE takes its snapshot afterwards.  But the cursor that refuses a COMMIT has taken it
-- before.  PostgreSQL tells neither when a lock was taken nor which tables another transaction has changed.
CREATE OR REPLACE FUNCTION txcoord.check_table_locks() RETURNS void
    LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
    AS $$
DECLARE
    replaced regclass;
    locked regclass;
    later int8;
BEGIN
    -- Reading the locks costs more than all the rest of a branch.  It is needless unless a transaction has committed
    -- since the snapshot.
    IF NOT EXISTS (SELECT FROM pg_snapshot_xip(pg_current_snapshot()) xid WHERE pg_xact_status(xid) = 'committed') THEN
        later := pg_snapshot_xmax(pg_current_snapshot())::text;
        BEGIN
            WHILE pg_xact_status(later::text::xid8) IS DISTINCT FROM 'committed' LOOP
                later := later + 1;
            END LOOP;
        EXCEPTION WHEN invalid_parameter_value THEN -- No transaction has this id yet.
            RETURN;
        END;
    END IF;

    -- The usual branch has neither a strong lock nor a rewritten table, and this query is cheaper than the next one.
    IF NOT EXISTS (
        SELECT FROM pg_lock_status() l WHERE pid = pg_backend_pid() AND relation IS NOT NULL
        AND (mode = ANY ('{ShareLock,ShareRowExclusiveLock,ExclusiveLock,AccessExclusiveLock}')
             OR (SELECT relfilenode NOT IN (0, pg_relation_filenode(oid)) FROM pg_class WHERE oid = l.relation)))
    THEN
        RETURN;
    END IF;

    -- Other statements take strong locks, too.  So a table does not count if the caller has created it, and with it its
    -- row type; or if the caller has truncated or altered it, and has not read it.
    SELECT min(c.oid) FILTER (WHERE c.relfilenode NOT IN (0, pg_relation_filenode(c.oid))),
           min(c.oid) FILTER (WHERE modes && '{ShareLock,ShareRowExclusiveLock,ExclusiveLock,AccessExclusiveLock}'
                              AND (age(c.xmin) > 0 OR modes && '{AccessShareLock,RowShareLock}')
                              AND (SELECT age(xmin) > 0 FROM pg_type WHERE oid = c.reltype))
    INTO replaced, locked
    FROM (SELECT relation, array_agg(mode) AS modes FROM pg_lock_status() WHERE pid = pg_backend_pid() GROUP BY 1) l,
         LATERAL (SELECT xmin, * FROM pg_class WHERE oid = l.relation LIMIT 1) c
    WHERE c.relkind IN ('r', 'p') AND c.relpersistence <> 't';
    IF replaced IS NOT NULL THEN
        RAISE 'txcoord: the table % was emptied or rewritten after the snapshot of the branch: run the transaction '
              'again', replaced USING ERRCODE = 'serialization_failure';
    ELSIF locked IS NOT NULL THEN
        RAISE 'txcoord: the branch took its snapshot before it locked the table %, so it may have missed rows: lock '
              'tables only at the level READ COMMITTED', locked USING ERRCODE = 'serialization_failure';
    END IF;
END
$$;

-- Inserts the marker of the caller's branch, just before PREPARE TRANSACTION or COMMIT.  Returns true if the branch has
-- written.  A branch that has not written gets a marker only with "always", because it will be prepared in any case.
--
-- This function runs with its owner's privileges.  It keeps the caller's search_path, because setting
-- the path would cost as much as the INSERT.  So it MUST name the schema of each function, type and operator.
CREATE OR REPLACE FUNCTION txcoord.mark(agent_lock int8, rm int8, session int8, n int8, token int8,
                                        mode text, proof int8, one_phase bool, always bool) RETURNS bool
    LANGUAGE plpgsql SECURITY DEFINER
    AS $$
DECLARE
    wrote pg_catalog.bool := pg_catalog.pg_current_xact_id_if_assigned() IS NOT NULL;
BEGIN
    -- PL/pgSQL sets an expression up again in each transaction that runs it.  So the usual case has only one test.
    IF one_phase OR NOT wrote OR pg_catalog.pg_try_advisory_xact_lock_shared(agent_lock) THEN
        -- The agent holds this lock on the server that it serves.  A branch must not commit in a clone or in a former
        -- primary, where the agent would never look.  A branch that has only read there may have seen old data.
        IF pg_catalog.pg_try_advisory_xact_lock_shared(agent_lock) THEN
            RAISE 'txcoord: the agent does not serve this database now: run the transaction again'
                USING ERRCODE = 'TXC01';
        END IF;

        -- A write to a foreign table gets no transaction id here, and a COMMIT would commit it first, and by itself.
        -- PREPARE TRANSACTION refuses such a branch, but lets one pass that has only planned the write.
        IF (CASE WHEN EXISTS (SELECT FROM pg_catalog.pg_foreign_table) THEN EXISTS (
            SELECT FROM pg_catalog.pg_lock_status() l, pg_catalog.pg_foreign_table f
            WHERE l.pid OPERATOR(pg_catalog.=) pg_catalog.pg_backend_pid()
              AND l.relation OPERATOR(pg_catalog.=) f.ftrelid
              AND l.mode OPERATOR(pg_catalog.=) ANY ('{RowExclusiveLock,AccessExclusiveLock}')) END)
        THEN
            IF one_phase THEN
                RAISE 'txcoord: a write to a foreign table cannot commit atomically: give its database an agent, and '
                      'write there. If this branch has only locked one, use the option recorded'
                    USING ERRCODE = 'TXC06';
            END IF;
            wrote := true;
        ELSIF NOT (wrote OR always) THEN
            RETURN false;
        ELSIF NOT wrote AND pg_catalog.current_setting('transaction_read_only')::pg_catalog.bool THEN
            RAISE 'txcoord: a READ ONLY transaction cannot be prepared as a branch' USING ERRCODE = 'TXC02';
        END IF;
    END IF;

    -- The proof keeps a client from marking another client's branch.  The inner digest is a key that only this
    -- client's session has got.  The secret must never be in a variable, because debug_print_plan would show it.
    -- Without the LIMIT, the planner expects many secrets, and therefore plans each call anew.
    INSERT INTO txcoord.branch
    SELECT rm, session, n, token, mode, CASE WHEN one_phase THEN 'one-phase' ELSE 'committed' END
    FROM (TABLE txcoord.secret LIMIT 1) secret
    WHERE pg_catalog.int8send(proof) OPERATOR(pg_catalog.=) pg_catalog.substr(pg_catalog.sha256(
        pg_catalog.substr(pg_catalog.sha256(
            pg_catalog.int8send(high) OPERATOR(pg_catalog.||) pg_catalog.int8send(low) OPERATOR(pg_catalog.||)
            pg_catalog.int8send(rm) OPERATOR(pg_catalog.||) pg_catalog.int8send(session)), 1, 16)
        OPERATOR(pg_catalog.||) pg_catalog.int8send(n) OPERATOR(pg_catalog.||) pg_catalog.int8send(token)), 1, 8);
    IF NOT FOUND THEN
        RAISE 'txcoord: the proof of the marker is wrong' USING ERRCODE = 'TXC01';
    END IF;
    RETURN wrote;
END
$$;

-- Each of the next two functions does all that a branch needs before PREPARE TRANSACTION or COMMIT:
--   - It fails unless the open transaction is still the branch.
--   - It runs the deferred triggers, so that no code of the application runs after the marker.
--   - It calls txcoord.mark.
--   - It makes the end wait for the disk and for synchronous standbys.  A cancelled wait shows only in a warning.
-- They run the application's triggers, so they must have only their caller's privileges.

-- This function is for the branches whose statements the agent runs.
CREATE OR REPLACE FUNCTION txcoord.mark_executed(gid text, owner name, agent_lock int8,
    rm int8, session int8, n int8, token int8, mode text, proof int8, one_phase bool) RETURNS bool
    LANGUAGE plpgsql
    AS $$
DECLARE
    wrote pg_catalog.bool;
BEGIN
    SET CONSTRAINTS ALL IMMEDIATE;
    IF (pg_catalog.current_setting('txcoord.branch', true) OPERATOR(pg_catalog.=) gid
        AND current_user OPERATOR(pg_catalog.=) owner) IS NOT TRUE
    THEN
        RAISE 'txcoord: this is not the transaction of the branch. '
              'If the program has run COMMIT, that part stays committed' USING ERRCODE = 'TXC03';
    END IF;
    wrote := txcoord.mark(agent_lock, rm, session, n, token, mode, proof, one_phase, NOT one_phase);
    RESET ALL;

    IF pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.<>) ALL ('{on,remote_apply}')
        OR pg_catalog.current_setting('client_min_messages') OPERATOR(pg_catalog.=) ANY ('{error,fatal,panic}')
    THEN
        PERFORM pg_catalog.set_config('synchronous_commit', 'on', true)
        WHERE pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.<>) 'remote_apply';
        PERFORM pg_catalog.set_config('client_min_messages', 'warning', true)
        WHERE pg_catalog.current_setting('client_min_messages') OPERATOR(pg_catalog.=) ANY ('{error,fatal,panic}');
    END IF;
    RETURN wrote;
END
$$;

-- This function is for the branches on an application's own connection.  Only the role that has prepared a branch can
-- end it.  So the branch is prepared as "owner": a group of which both the application and the agent are members.
--
-- If the current role equals the parameter "restorable", the session also keeps the group after the prepare.  The
-- library then ends the branch, and restores the former role.  Behind a pooler, this parameter is NULL, because the
-- session's next client would get the group.
CREATE OR REPLACE FUNCTION txcoord.mark_enlisted_branch(gid text, owner name, restorable text, agent_lock int8,
    rm int8, session int8, n int8, token int8, mode text, proof int8, one_phase bool, always bool) RETURNS bool
    LANGUAGE plpgsql
    AS $$
DECLARE
    wrote pg_catalog.bool;
    former pg_catalog.text;
    unused pg_catalog.text; -- An assignment is cheaper than PERFORM.
    refusal pg_catalog.refcursor := 'txcoord_refusal';
BEGIN
    -- RESET ALL empties the setting, but the branch keeps its lock.  Reading all locks is slow, so it comes second.
    IF (pg_catalog.current_setting('txcoord.branch', true) OPERATOR(pg_catalog.=) gid) IS NOT TRUE THEN
        IF (pg_catalog.current_setting('txcoord.branch', true) OPERATOR(pg_catalog.=) '' AND EXISTS (
            SELECT FROM pg_catalog.pg_lock_status() l
            WHERE l.pid OPERATOR(pg_catalog.=) pg_catalog.pg_backend_pid()
              AND l.relation OPERATOR(pg_catalog.=) pg_catalog.to_regclass('txcoord.enlisted')
              AND l.mode OPERATOR(pg_catalog.=) 'RowExclusiveLock')) IS NOT TRUE
        THEN
            RAISE 'txcoord: this is not the transaction of the branch. '
                  'If the program has run COMMIT, that part stays committed' USING ERRCODE = 'TXC03';
        END IF;
    END IF;
    SET CONSTRAINTS ALL IMMEDIATE;

    BEGIN
        CLOSE refusal;
    EXCEPTION WHEN invalid_cursor_name THEN -- The application has run CLOSE ALL.
    END;

    -- As in txcoord.mark, one test covers all that is unusual.
    IF pg_catalog.current_setting('transaction_isolation') OPERATOR(pg_catalog.<>) 'read committed'
        OR pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.<>) 'on'
        OR pg_catalog.current_setting('client_min_messages') OPERATOR(pg_catalog.=) ANY ('{error,fatal,panic}')
    THEN
        IF pg_catalog.current_setting('transaction_isolation')
            OPERATOR(pg_catalog.=) ANY ('{repeatable read,serializable}')
        THEN
            PERFORM txcoord.check_table_locks();
        END IF;

        -- A value that is too low is first replaced by the session's default, because that may be remote_apply.
        unused := CASE
            WHEN pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.=) ANY ('{on,remote_apply}')
            THEN NULL
            WHEN pg_catalog.set_config('synchronous_commit', NULL, true) OPERATOR(pg_catalog.<>) 'remote_apply'
            THEN pg_catalog.set_config('synchronous_commit', 'on', true) END;
        unused := CASE
            WHEN pg_catalog.current_setting('client_min_messages') OPERATOR(pg_catalog.=) ANY ('{error,fatal,panic}')
            THEN pg_catalog.set_config('client_min_messages', 'warning', true) END;
    END IF;

    -- A branch that will surely be prepared keeps the role at once.  If the transaction fails, that is undone, too.
    IF always THEN
        unused := pg_catalog.set_config('role', owner::pg_catalog.text,
            (pg_catalog.current_setting('role') OPERATOR(pg_catalog.=) restorable) IS NOT TRUE);
        RETURN txcoord.mark(agent_lock, rm, session, n, token, mode, proof, one_phase, always);
    END IF;

    former := pg_catalog.current_setting('role');
    unused := pg_catalog.set_config('role', owner::pg_catalog.text, true);
    wrote := txcoord.mark(agent_lock, rm, session, n, token, mode, proof, one_phase, always);

    -- A branch that is not prepared gets its role back, because COMMIT runs the queries of holdable cursors.
    unused := CASE WHEN one_phase OR NOT wrote THEN pg_catalog.set_config('role', former, true)
                   WHEN former OPERATOR(pg_catalog.=) restorable
                   THEN pg_catalog.set_config('role', owner::pg_catalog.text, false) END;
    RETURN wrote;
END
$$;

-- Tells the agent the state of a marker; or 'held' if its branch is open or prepared; or 'absent'.  With "refuse", an
-- absent marker is inserted as 'refused', so that its branch can never commit.  The first five arguments are the first
-- five columns of txcoord.branch.
--
-- Only an INSERT notices an uncommitted row, by waiting for it.  The time-out of this wait is caught, so that it does
-- not fill the server's log.
CREATE OR REPLACE FUNCTION txcoord.settle(int8, int8, int8, int8, text, refuse bool) RETURNS text
    LANGUAGE plpgsql SET lock_timeout = 1000 SET enable_seqscan = off
    AS $$
DECLARE
    context text;
BEGIN
    IF NOT refuse THEN
        SET LOCAL synchronous_commit = off;
    END IF;
    LOCK txcoord.branch IN ROW EXCLUSIVE MODE;
    BEGIN
        SET LOCAL lock_timeout = 1;
        INSERT INTO txcoord.branch VALUES ($1, $2, $3, $4, $5, 'refused') ON CONFLICT DO NOTHING;
        IF FOUND AND NOT refuse THEN
            RAISE no_data_found; -- This undoes the INSERT.
        END IF;
    EXCEPTION
        WHEN lock_not_available THEN
            -- The time-out can also end a wait for the table to grow, and then the result is NULL.  Only a wait for a
            -- row has the row's position in its context: two numbers, in every language.
            GET STACKED DIAGNOSTICS context = PG_EXCEPTION_CONTEXT;
            RETURN CASE WHEN split_part(context, chr(10), 1) ~ '[0-9][^0-9$]{1,3}[0-9]' THEN 'held' END;
        WHEN no_data_found THEN RETURN 'absent';
    END;
    RETURN (SELECT state FROM txcoord.branch WHERE (rm, session, n, token) = ($1, $2, $3, $4));
END
$$;

-- Serializable transactions --------------------------------------------------------------------------------------

-- Transactions are serializable across databases if each database commits them in the order of their conflicts (Raz,
-- "The Principle of Commitment Ordering", 1992).  PostgreSQL breaks this order in one way: a writer can commit before a
-- transaction that has read the old value.  The writer then "overtakes" the reader.  So each branch is prepared, and
-- must pass txcoord.validate before it votes.

-- Makes the caller's branch known to txcoord.is_overtaken.  "wrote" is the result of the function that has inserted the
-- marker, and is returned.  A branch that must only read cannot be READ ONLY, because it needs its marker.
--
-- The DELETE must not scan the table or its index, because that would make all branches conflict with each other.
CREATE OR REPLACE FUNCTION txcoord.mark_serializable(wrote bool, read_only bool) RETURNS bool
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_tidscan = on
    AS $$
DECLARE
    place tid;
BEGIN
    -- An overtaken branch holds the others up for as long as it is prepared, so not every role may have one.
    IF NOT has_function_privilege(coalesce(nullif(current_setting('role'), 'none')::name, session_user),
                                  'txcoord.mark'::regproc::oid, 'EXECUTE') THEN
        RAISE 'txcoord: this role may not mark a branch' USING ERRCODE = 'insufficient_privilege';
    ELSIF current_setting('transaction_isolation') <> 'serializable' THEN
        RAISE 'txcoord: the transaction is serializable, but its own SQL has lowered the isolation level: '
              'remove that statement' USING ERRCODE = 'TXC05';
    ELSIF wrote AND read_only THEN
        RAISE 'txcoord: the transaction was begun as read-only, but has written or locked rows' USING ERRCODE = 'TXC05';
    END IF;

    INSERT INTO txcoord.serializable VALUES (pg_current_xact_id()::xid::text::int8) RETURNING ctid INTO place;
    DELETE FROM txcoord.serializable WHERE ctid = place;
    RETURN wrote;
END
$$;

-- Returns true if one of these prepared branches has been overtaken by a prepared or committed transaction.  The caller
-- must be SERIALIZABLE, and not READ ONLY.
--
-- No function of PostgreSQL tells this.  But the caller's search for the branch's row is a conflict into the branch.
-- With a conflict out to an overtaker, that is the "dangerous structure" of Serializable Snapshot Isolation (Ports and
-- Grittner, 2012).  A prepared transaction cannot be rolled back for it, so the search fails.  The extra row and its
-- reader are the idea of Sonata (Tang and others, VLDB 2025).
--
-- VACUUM FULL would wait for the caller's prepared branch, and the search behind it.  The time-out ends that deadlock.
CREATE OR REPLACE FUNCTION txcoord.is_overtaken(branches int8[]) RETURNS bool
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_indexscan = on SET lock_timeout = 1000
    AS $$
BEGIN
    PERFORM FROM txcoord.serializable WHERE xid = ANY (branches);
    RETURN false;
EXCEPTION WHEN serialization_failure THEN
    RETURN true;
END
$$;

-- Fails if the prepared branch with this name has been overtaken, or may have overtaken another one.  PostgreSQL does
-- not tell who the overtaker is.  So a branch that has written waits a moment until no other branch is overtaken: each
-- such branch either fails its own validation, or commits first after all.  A branch that is prepared later need not
-- be examined, because it would find itself overtaken.
CREATE OR REPLACE FUNCTION txcoord.check_order(branch text, wrote bool) RETURNS bool
    LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
    AS $$
DECLARE
    own int8[];
    examined int8[];
    deadline timestamptz;
BEGIN
    SELECT array_agg(transaction::text::int8) FILTER (WHERE gid = branch),
           array_agg(transaction::text::int8) FILTER (WHERE gid = branch OR wrote)
    INTO own, examined FROM pg_prepared_xact();
    IF own IS NULL THEN
        RAISE 'txcoord: the branch is no longer prepared' USING ERRCODE = 'serialization_failure';
    ELSIF NOT txcoord.is_overtaken(examined) THEN
        RETURN true;
    ELSIF txcoord.is_overtaken(own) THEN
        RAISE 'txcoord: could not serialize access across databases: another transaction has changed what this one '
              'has read' USING ERRCODE = 'serialization_failure';
    END IF;

    deadline := clock_timestamp() + interval '20 ms';
    LOOP
        examined := ARRAY(SELECT other FROM pg_prepared_xact(), CAST(transaction::text AS int8) other
                          WHERE CASE WHEN other = ANY (examined) THEN txcoord.is_overtaken(ARRAY[other]) END);
        EXIT WHEN examined = '{}';
        IF clock_timestamp() > deadline THEN
            RAISE 'txcoord: could not serialize access across databases: this transaction may have changed what an '
                  'earlier one has read, which is still being committed' USING ERRCODE = 'serialization_failure';
        END IF;
        PERFORM pg_sleep(0.001);
    END LOOP;
    RETURN true;
END
$$;

-- Runs txcoord.check_order in a transaction of its own, which writes nothing.  So the caller needs only one statement,
-- and its session has no open transaction afterwards, also after an error.
CREATE OR REPLACE PROCEDURE txcoord.validate(gid text, wrote bool)
    LANGUAGE plpgsql
    AS $$
DECLARE
    unused pg_catalog.bool;
BEGIN
    COMMIT;
    SET TRANSACTION ISOLATION LEVEL SERIALIZABLE, READ WRITE;
    unused := txcoord.check_order(gid, wrote);
    ROLLBACK;
END
$$;

-- What every role may do -----------------------------------------------------------------------------------------

-- These statements run only for objects that are new or were restored without privileges, so later changes stay.  The
-- other functions remain open to all: they have only their caller's privileges, test the caller, or change nothing.
DO $$
BEGIN
    IF (SELECT nspacl FROM pg_namespace WHERE nspname = 'txcoord') IS NULL THEN
        GRANT USAGE ON SCHEMA txcoord TO PUBLIC;
        GRANT SELECT ON txcoord.identity TO PUBLIC;
        GRANT SELECT, INSERT ON txcoord.enlisted TO PUBLIC;
    END IF;
    IF (SELECT proacl FROM pg_proc WHERE oid = 'txcoord.mark'::regproc) IS NULL THEN
        REVOKE ALL ON FUNCTION txcoord.mark FROM PUBLIC;
    END IF;
END
$$;

-- The next statement of a migration may run in the same transaction.
PERFORM set_config('role', former_role, true);
PERFORM set_config('client_min_messages', former_messages, true);
PERFORM set_config('search_path', former_path, true);

END
$schema$;
