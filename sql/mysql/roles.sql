-- roles.sql - the agent's account in MySQL 8.0.30 and later, with as few privileges as possible.
--
-- Adapt the account, the database (bank) and the authentication, then run it as an administrator: mysql < roles.sql
--
-- Only one agent may use this account. When an agent starts, it ends all sessions of its account, so that no session of
-- an earlier run still works on a branch. An agent can use it for several databases of this server.
--
-- In MySQL, every account that knows the name of a prepared branch can commit it or roll it back. So give accounts on
-- this server only to people whom you trust.

CREATE ROLE IF NOT EXISTS txcoord_agent;

-- What applications can do in branches. Remove what yours do not need.
GRANT SELECT, INSERT, UPDATE, DELETE, EXECUTE, CREATE TEMPORARY TABLES ON bank.* TO txcoord_agent;

-- Necessary: with this privilege the agent finds the prepared branches after a crash.
GRANT XA_RECOVER_ADMIN ON *.* TO txcoord_agent;

-- With these privileges the agent sees who waits for whose locks, and whether the server is a replica. Without them,
-- deadlocks between transactions that wait for each other in two databases last until their time-out.
-- With PROCESS the agent also spares the idle sessions of an application whose lease has ended.
GRANT PROCESS ON *.* TO txcoord_agent;
GRANT SELECT ON performance_schema.* TO txcoord_agent;

-- Necessary only if applications enlist their own connections. If such an application stops, the agent must be able to
-- end its session before it finishes the branch.
-- GRANT CONNECTION_ADMIN ON *.* TO txcoord_agent;

-- The server prints the password. Write it into a file that only the agent's user can read, and set password_file in
-- txagent.cfg.
CREATE USER IF NOT EXISTS 'txagent'@'localhost' IDENTIFIED BY RANDOM PASSWORD;
GRANT txcoord_agent TO 'txagent'@'localhost';
SET DEFAULT ROLE txcoord_agent TO 'txagent'@'localhost';
