-- The table of the example shops in MariaDB or MySQL, with 100 customers.
CREATE TABLE wallets (id integer PRIMARY KEY, balance integer NOT NULL);
INSERT INTO wallets WITH RECURSIVE n (id) AS (SELECT 1 UNION SELECT id + 1 FROM n WHERE id < 100) SELECT id, 1000000 FROM n;
