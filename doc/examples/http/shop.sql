-- The tables of the examples. The same text works in PostgreSQL, MariaDB and MySQL.
-- The examples use orders and shipment in PostgreSQL, stock in MariaDB, and card in the payment service's database.
CREATE TABLE orders (
    number varchar(64) PRIMARY KEY, -- so that no order is booked twice
    item   int NOT NULL,
    amount decimal(12, 2) NOT NULL
);
CREATE TABLE shipment (
    receipt varchar(129) PRIMARY KEY,
    address varchar(200) NOT NULL CHECK (address <> '')
);
CREATE TABLE stock (
    item int PRIMARY KEY,
    n    int NOT NULL CHECK (n >= 0)
);
CREATE TABLE card (
    id        int PRIMARY KEY,
    available decimal(12, 2) NOT NULL,
    held      decimal(12, 2) NOT NULL
);
INSERT INTO stock VALUES (1, 100), (2, 0);
INSERT INTO card VALUES (1, 1000, 0), (2, 0, 0);
