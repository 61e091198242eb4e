-- The table of the stock service, in PostgreSQL.
CREATE TABLE reservations (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, order_id bigint, item text);
