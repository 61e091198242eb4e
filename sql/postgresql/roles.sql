-- roles.sql - prepares a PostgreSQL database for txcoord: the agent's two roles, and the commit markers.
--
--     psql -d bank -f roles.sql [-v agent=txagent] [-v recovery=txagent_recovery] [-v account=ROLE] [-v app=shop]
--
-- Run it in the database of each resource manager, as a superuser or as the administrator of a managed service (a role
-- with CREATEROLE that owns the database). You can run it again at any time: it keeps all markers.
--
--   agent     The work role runs the statements of applications. Grant it the privileges that these statements need, as
--             bank.sql does for its tables.
--   recovery  The recovery role finishes branches and reads the markers. It never runs a statement of an application.
--             The default is the name of the work role with "_recovery".
--   account   The role of one key, which takes the place of the work role for this key ("accounts" in txagent.cfg). The
--             script then sets up this role instead of the work role. Run it once without account first, and then
--             once for each such role, each time with the same agent and recovery.
--   app       The role with which an application logs in, if it enlists its own connections. The role must exist. Run
--             the script once for each such role, each time with the same agent and recovery.
--
-- Afterwards give each role of the agent a password (\password txagent), or another authentication in pg_hba.conf.
\set ON_ERROR_STOP on
\if :{?agent}
\else
    \set agent txagent
\endif
\if :{?recovery}
\else
    \set recovery :agent '_recovery'
\endif
\if :{?account}
    \set agent :account

    -- A recovery role that a run for one key has created would not be the one that the agent uses.
    SELECT NOT EXISTS (SELECT FROM pg_roles WHERE rolname = :'recovery') AS has_no_recovery \gset
    \if :has_no_recovery
        DO $$ BEGIN
            RAISE 'the recovery role does not exist: with account, set agent and recovery as in the first run of roles.sql';
        END $$;
    \endif
\endif

BEGIN;
SET LOCAL client_min_messages = warning;

-- Roles ---------------------------------------------------------------------------------------------------------------

SELECT format('CREATE ROLE %I', name) FROM unnest(ARRAY[:'agent', :'recovery']) AS name
 WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = name) \gexec
ALTER ROLE :"agent" LOGIN;
ALTER ROLE :"recovery" LOGIN INHERIT;
GRANT CONNECT ON DATABASE :"DBNAME" TO :"agent", :"recovery";

-- The agent needs these settings, whatever the defaults of the server are. A committed branch must be on disk, and an
-- open branch may wait for its next statement.
SELECT format('ALTER ROLE %I SET %s', name, setting)
  FROM unnest(ARRAY[:'agent', :'recovery']) AS name,
       unnest(ARRAY['synchronous_commit = on', 'default_transaction_read_only = off',
                    'idle_in_transaction_session_timeout = 0']) AS setting \gexec

-- Only the role that has prepared a branch can finish it. So the recovery role is a member of every role that prepares,
-- and uses SET ROLE. The membership also lets it end the sessions of these roles.
GRANT :"agent" TO :"recovery";

-- txctl waits shows operators which sessions have the locks that others wait for, and what these sessions run.
GRANT pg_read_all_stats TO :"recovery";

-- Tables --------------------------------------------------------------------------------------------------------------

CREATE SCHEMA IF NOT EXISTS txcoord;
GRANT USAGE ON SCHEMA txcoord TO PUBLIC;

-- A random number identifies the database. Its replicas and backups have the same number.
CREATE TABLE IF NOT EXISTS txcoord.identity (
    only_row bool PRIMARY KEY DEFAULT true CHECK (only_row),
    database int8 NOT NULL CHECK (database <> 0)
);
INSERT INTO txcoord.identity (database)
VALUES (('x' || left(md5(gen_random_uuid()::text), 16))::bit(64)::int8 | 1)
    ON CONFLICT DO NOTHING;

-- A branch that writes also inserts a row here: its marker. So a copy of the database has the marker exactly if it has
-- the branch's work. The agent deletes the marker soon after the whole transaction has ended. Never change this table
-- by hand, and always back it up and restore it together with the data.
CREATE TABLE IF NOT EXISTS txcoord.branch (
    rm      int8,                -- stands for the cluster and the name of the resource manager
    session int8,                -- session, n and mode are the parts of the gtrid
    n       int8,
    token   int8,                -- the end of the bqual
    mode    varchar(1) NOT NULL, -- any caller of mark chooses it, and the agent reads all rows at once
    state   text NOT NULL,       -- committed, one-phase, refused (can never commit), lost, unsure (perhaps lost)
    CONSTRAINT txcoord_marker PRIMARY KEY (rm, session, n, token)
);

-- The position in the coordinator's log up to which the agent has deleted the markers.
CREATE TABLE IF NOT EXISTS txcoord.swept (
    rm      int8 PRIMARY KEY,
    round   int8 NOT NULL DEFAULT 0,
    replica int8 NOT NULL DEFAULT 0,
    slot    int8 NOT NULL DEFAULT 0,
    gap     bool NOT NULL DEFAULT false -- the log had forgotten commits that were never checked here
);

-- Rows live for about a second. So autovacuum must come at every opportunity, clean the index each time, and not pause.
ALTER TABLE txcoord.branch SET (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000,
                                autovacuum_vacuum_cost_delay = 0, vacuum_index_cleanup = on);
ALTER TABLE txcoord.swept SET (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000);

REVOKE ALL ON txcoord.identity, txcoord.branch, txcoord.swept FROM PUBLIC, :"agent";
GRANT SELECT ON txcoord.identity TO PUBLIC;
GRANT SELECT, INSERT, UPDATE, DELETE ON txcoord.branch, txcoord.swept TO :"recovery";

-- The marker of a branch ----------------------------------------------------------------------------------------------

-- A branch calls this function just before PREPARE TRANSACTION or COMMIT. It returns true if the branch has written.
-- A branch that has not written gets a marker only with `always`, which means that it will be prepared in any case.
--
-- The agent holds the advisory lock `agent_lock` on the server that it serves. The test of this lock keeps a branch
-- from committing in a clone or in a former primary, where the agent would never look for it.
CREATE OR REPLACE FUNCTION txcoord.mark(agent_lock int8, rm int8, session int8, n int8, token int8, mode text,
                                        one_phase bool, always bool) RETURNS bool
    LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS $$
DECLARE
    wrote bool := pg_current_xact_id_if_assigned() IS NOT NULL;
BEGIN
    IF NOT wrote AND NOT always THEN
        RETURN false;
    END IF;
    IF NOT wrote AND current_setting('transaction_read_only')::bool THEN
        RAISE 'txcoord: a READ ONLY transaction cannot be prepared as a branch' USING ERRCODE = 'TXC02';
    END IF;
    IF pg_try_advisory_xact_lock_shared(agent_lock) THEN
        RAISE 'txcoord: the agent does not serve this database now: run the transaction again' USING ERRCODE = 'TXC01';
    END IF;
    INSERT INTO txcoord.branch
    VALUES (rm, session, n, token, mode, CASE WHEN one_phase THEN 'one-phase' ELSE 'committed' END);
    RETURN wrote;
END
$$;
REVOKE ALL ON FUNCTION txcoord.mark FROM PUBLIC;
GRANT EXECUTE ON FUNCTION txcoord.mark TO :"agent";

\if :{?app}
    GRANT :"app" TO :"recovery";
    GRANT EXECUTE ON FUNCTION txcoord.mark TO :"app";
    REVOKE ALL ON txcoord.branch, txcoord.swept FROM :"app";
\endif

COMMIT;
