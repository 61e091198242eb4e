-- The table of the example shops in PostgreSQL.
CREATE TABLE orders (id bigint PRIMARY KEY, customer integer NOT NULL, item text NOT NULL, price integer NOT NULL);
