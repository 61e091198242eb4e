-- saga.sql - the table of the Python package's sagas (doc/guide/sagas-and-messages.md).
-- For MariaDB 10.6 or later, and MySQL.
--
--     mariadb bank < saga.sql
--
-- The agent's account needs SELECT, INSERT, UPDATE and DELETE on it.
-- Times are milliseconds since 1970, by the clock of this database.
CREATE TABLE IF NOT EXISTS txcoord_saga (
    name     VARCHAR(128) NOT NULL,
    id       VARCHAR(128) NOT NULL,
    state    ENUM ('running', 'done', 'undoing', 'undone', 'stuck') NOT NULL,
    was      VARCHAR(16) NOT NULL,  -- the state before the saga was stuck
    step     VARCHAR(128) NOT NULL, -- the step that runs next, or is undone next; empty at the end
    input    LONGTEXT NOT NULL,     -- JSON: what the saga was started with
    steps    LONGTEXT NOT NULL,     -- JSON: the saga's steps in their order, each with its name, state and result
    reason   TEXT NOT NULL,         -- why the saga is undone, or will be
    error    TEXT NOT NULL,         -- why the saga is stuck, or why the last try of its step has failed
    failures INT NOT NULL,          -- of this step, in a row; a try counts from its start
    claim    VARCHAR(32) NOT NULL,  -- a random text, while a worker has the saga
    gtrid    VARCHAR(64) NOT NULL,  -- of this step, from its commit until it is known to have ended everywhere
    due      BIGINT,                -- when a worker takes the saga; NULL: never
    deadline BIGINT,                -- from then on no step begins; NULL: there is none
    ended    BIGINT,                -- since when the saga is done or undone
    PRIMARY KEY (name, id),
    KEY (name, due),
    KEY (ended)
) ENGINE = InnoDB CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
