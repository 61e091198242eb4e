-- service.sql - the table in which a service keeps its branches (doc/guide/services.md).
--
--     psql -d payments -f service.sql
--
-- It must be in the database in which the service does its work.
CREATE TABLE IF NOT EXISTS txcoord_service (
    branch  text PRIMARY KEY,
    state   text NOT NULL CHECK (state IN ('new', 'tried', 'confirmed', 'cancelled')), -- 'new' is never committed
    request text, -- the try: confirm and cancel come without it
    answer  text, -- what a repeated try gets
    changed timestamptz NOT NULL DEFAULT now()
);
CREATE INDEX IF NOT EXISTS txcoord_service_state ON txcoord_service (state, changed);
