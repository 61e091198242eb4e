-- roles.sql - the agent's account in MariaDB, with as few privileges as possible. For MySQL see ../mysql/roles.sql.
--
-- Adapt the account, the database (bank) and the authentication, then run it as an administrator: mariadb < roles.sql
--
-- Only one agent may use this account. When an agent starts, it ends all sessions of its account, so that no session of
-- an earlier run still works on a branch. An agent can use it for several databases of this server.
--
-- Two-phase commit itself needs no privilege. In MariaDB, every account can list, commit and roll back all prepared
-- branches. So give accounts on this server only to people whom you trust.

CREATE ROLE IF NOT EXISTS txcoord_agent;

-- What applications can do in branches. Remove what yours do not need.
GRANT SELECT, INSERT, UPDATE, DELETE, EXECUTE, CREATE TEMPORARY TABLES ON bank.* TO txcoord_agent;

-- With this privilege the agent sees who waits for whose locks: txctl waits shows it to operators, and txcoord finds
-- deadlocks between transactions that wait for each other in two databases. Without it, they last until their time-out.
-- With PROCESS the agent also spares the idle sessions of an application whose lease has ended.
GRANT PROCESS ON *.* TO txcoord_agent;

-- Necessary only if applications enlist their own connections. If such an application stops, the agent must be able to
-- end its session before it finishes the branch.
-- GRANT CONNECTION ADMIN ON *.* TO txcoord_agent;

-- The account logs in through the server's socket, as the system user with the same name. To use a password, write
-- IDENTIFIED BY '...' here, and set password_file in txagent.cfg.
CREATE USER IF NOT EXISTS 'txagent'@'localhost' IDENTIFIED VIA unix_socket;
GRANT txcoord_agent TO 'txagent'@'localhost';
SET DEFAULT ROLE txcoord_agent FOR 'txagent'@'localhost';
