-- saga.sql - the table of the Python package's sagas (doc/guide/sagas-and-messages.md).
--
--     psql -v agent=txagent -d bank -f saga.sql
--
-- Times are milliseconds since 1970, by the clock of this database.
CREATE TABLE IF NOT EXISTS txcoord_saga (
    name     text NOT NULL,
    id       text NOT NULL,
    state    text NOT NULL CHECK (state IN ('running', 'done', 'undoing', 'undone', 'stuck')),
    was      text NOT NULL, -- the state before the saga was stuck
    step     text NOT NULL, -- the step that runs next, or is undone next; empty at the end
    input    text NOT NULL, -- JSON: what the saga was started with
    steps    text NOT NULL, -- JSON: the saga's steps in their order, each with its name, state and result
    reason   text NOT NULL, -- why the saga is undone, or will be
    error    text NOT NULL, -- why the saga is stuck, or why the last try of its step has failed
    failures int NOT NULL,  -- of this step, in a row; a try counts from its start
    claim    text NOT NULL, -- a random text, while a worker has the saga
    gtrid    text NOT NULL, -- of this step, from its commit until it is known to have ended everywhere
    due      bigint,        -- when a worker takes the saga; NULL: never
    deadline bigint,        -- from then on no step begins; NULL: there is none
    ended    bigint,        -- since when the saga is done or undone
    PRIMARY KEY (name, id)
);
CREATE INDEX IF NOT EXISTS txcoord_saga_due ON txcoord_saga (name, due);
CREATE INDEX IF NOT EXISTS txcoord_saga_ended ON txcoord_saga (name, ended) WHERE ended IS NOT NULL;
\if :{?agent}
    GRANT SELECT, INSERT, UPDATE, DELETE ON txcoord_saga TO :"agent";
\endif
