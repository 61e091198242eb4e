-- saga.sql - the table of the Python package's sagas (doc/sagas.md).
--
--     psql -v agent=txagent -d bank -f saga.sql
CREATE TABLE IF NOT EXISTS txcoord_saga (
    name     text NOT NULL,
    id       text NOT NULL,
    state    text NOT NULL CHECK (state IN ('running', 'done', 'undoing', 'undone', 'stuck')),
    was      text NOT NULL,   -- the state before it was stuck
    step     text NOT NULL,   -- that which runs next, or is undone next; empty at the end
    data     text NOT NULL,   -- JSON: what it was started with, and what its steps have returned
    gtrid    text NOT NULL,   -- of this step, from its commit until it is known to have ended everywhere
    failures int NOT NULL,    -- of this step; a try counts from its start
    error    text NOT NULL,   -- why it is undone or stuck, or why the step has failed
    due      bigint,          -- when a worker takes it, in milliseconds since 1970; NULL: never
    version  bigint NOT NULL,
    PRIMARY KEY (name, id)
);
CREATE INDEX IF NOT EXISTS txcoord_saga_due ON txcoord_saga (name, due);
\if :{?agent}
    GRANT SELECT, INSERT, UPDATE ON txcoord_saga TO :"agent";
\endif
