package txcoord

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// Conn takes a connection from db, and makes it the transaction's branch in the resource manager rm. A second call
// with the same rm must have the same db, and returns the same Conn.
func (tx *Tx) Conn(ctx context.Context, rm string, db *sql.DB) (c *Conn, err error) {
	err = tx.use(func() error {
		if c = tx.conns[rm]; c != nil {
			if c.db != db {
				return fmt.Errorf("%w: the transaction already uses %s through another pool", ErrRefused, rm)
			}
			return nil
		}
		ctx, cancel := context.WithDeadline(ctx, tx.deadline)
		defer cancel()
		conn, dialect, err := connect(ctx, db)
		if err != nil {
			return fmt.Errorf("%s: %w", rm, err)
		}
		c = &Conn{tx: tx, rm: rm, dialect: dialect, db: db, conn: conn}
		tx.conns[rm] = c
		address := tx.url + "/connections/" + url.PathEscape(rm)
		c.script, err = tx.client.request(ctx, http.MethodPut, address, map[string]any{"dialect": dialect})
		if err != nil {
			return err
		}
		if err = c.run(ctx, c.script.Begin); err != nil && lacksGrant.MatchString(err.Error()) {
			return fmt.Errorf("%w: run txctl setup with --app and this account", err)
		}
		if err != nil && isInTransaction.MatchString(err.Error()) {
			return fmt.Errorf("%w: other code has returned the connection to its pool with an open transaction", err)
		}
		return err
	})
	return c, err
}

// connect takes a live connection from db. After a restart of the server, all idle connections of a pool are dead, so
// connect tries each of them, and then a new one.
func connect(ctx context.Context, db *sql.DB) (conn *sql.Conn, dialect string, err error) {
	for idle := db.Stats().Idle; idle >= 0; idle-- {
		if conn, err = db.Conn(ctx); err != nil {
			break
		}
		if dialect, err = findDialect(ctx, conn); err == nil {
			return conn, dialect, nil
		}
		discard(conn)
	}
	return nil, "", err
}

// findDialect asks the server for its kind. MySQL counts as "mariadb" if xa_detach_on_prepare is off, because a
// prepared branch then stays bound to its session.
func findDialect(ctx context.Context, conn *sql.Conn) (dialect string, err error) {
	var version string
	err = conn.QueryRowContext(ctx, "SELECT version()").Scan(&version)
	switch {
	case err != nil:
		return "", err
	case strings.HasPrefix(version, "PostgreSQL"):
		return "postgresql", nil
	case strings.Contains(version, "MariaDB"):
		return "mariadb", nil
	}
	err = conn.QueryRowContext(ctx, "SELECT IF(@@xa_detach_on_prepare, 'mysql', 'mariadb')").Scan(&dialect)
	return dialect, err
}

func (c *Conn) run(ctx context.Context, statements []string) error {
	for _, statement := range statements {
		if _, err := c.conn.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("%s: %w", c.rm, err)
		}
	}
	return nil
}

// finish releases the connection after the commit. In MariaDB it first commits the branch, which is bound to this
// session. The result is true if other sessions certainly see the change.
func (c *Conn) finish(ctx context.Context, committed answer) (visible bool) {
	defer c.conn.Close()
	if c.dialect != "mariadb" {
		return !committed.repeated // A txgate that has restarted answers without waiting for the databases.
	}
	if rest := committed.Run[c.rm]; len(rest) > 0 && c.run(ctx, rest) == nil {
		return true
	}
	discard(c.conn) // The agent can commit the branch only after its session has ended.
	return false
}

// hasEnded returns true if the database no longer has the prepared branch.
func (c *Conn) hasEnded(ctx context.Context) bool {
	if c.dialect == "postgresql" {
		const query = "SELECT 1 FROM pg_catalog.pg_prepared_xacts WHERE starts_with(gid, $1)"
		return c.db.QueryRowContext(ctx, query, c.tx.id+":").Scan(new(int)) == sql.ErrNoRows
	}
	// XA RECOVER needs a privilege in MySQL. XA START needs none, and fails while a branch has the same name.
	conn, err := c.db.Conn(ctx)
	if err != nil {
		return false
	}
	defer discard(conn)
	for _, statement := range c.script.Begin {
		if strings.HasPrefix(statement, "XA START") {
			_, err = conn.ExecContext(ctx, statement)
			return err == nil
		}
	}
	return false
}

// discard ends the session. Close would return it to the pool inside its branch, where the next user's work vanishes.
func discard(conn *sql.Conn) {
	conn.Raw(func(any) error { return driver.ErrBadConn })
}
