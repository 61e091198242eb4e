-- service.sql - the table in which a service keeps its branches (doc/guide/services.md). For MariaDB and MySQL.
--
--     mariadb payments < service.sql
--
-- It must be in the database in which the service does its work.
CREATE TABLE IF NOT EXISTS txcoord_service (
    branch  VARCHAR(129) CHARACTER SET ascii COLLATE ascii_bin PRIMARY KEY,
    state   ENUM ('new', 'tried', 'confirmed', 'cancelled') NOT NULL, -- 'new' is never committed
    request LONGTEXT, -- the try: confirm and cancel come without it
    answer  LONGTEXT, -- what a repeated try gets
    changed TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP,
    KEY (state, changed)
) ENGINE = InnoDB;
