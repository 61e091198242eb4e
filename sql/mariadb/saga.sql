-- saga.sql - the table of the Python package's sagas (doc/sagas.md). For MariaDB 10.6 or later, and MySQL.
--
--     mariadb bank < saga.sql
--
-- The agent's account needs SELECT, INSERT and UPDATE on it.
CREATE TABLE IF NOT EXISTS txcoord_saga (
    name     VARCHAR(128) COLLATE utf8mb4_bin NOT NULL,
    id       VARCHAR(128) COLLATE utf8mb4_bin NOT NULL,
    state    ENUM ('running', 'done', 'undoing', 'undone', 'stuck') NOT NULL,
    was      VARCHAR(16) NOT NULL,  -- the state before it was stuck
    step     VARCHAR(128) NOT NULL, -- that which runs next, or is undone next; empty at the end
    data     LONGTEXT NOT NULL,     -- JSON: what it was started with, and what its steps have returned
    gtrid    VARCHAR(64) NOT NULL,  -- of this step, from its commit until it is known to have ended everywhere
    failures INT NOT NULL,          -- of this step; a try counts from its start
    error    TEXT NOT NULL,         -- why it is undone or stuck, or why the step has failed
    due      BIGINT,                -- when a worker takes it, in milliseconds since 1970; NULL: never
    version  BIGINT NOT NULL,
    PRIMARY KEY (name, id),
    KEY (name, due)
) ENGINE = InnoDB CHARACTER SET utf8mb4;
