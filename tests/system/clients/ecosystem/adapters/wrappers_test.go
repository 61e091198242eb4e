// SPDX-License-Identifier: Apache-2.0

package adapters

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/XSAM/otelsql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/jmoiron/sqlx"
	"github.com/uptrace/bun/driver/pgdriver"
	"go.opentelemetry.io/otel"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"txcoord"
	_ "txcoord/txotel"
)

var spans = tracetest.NewInMemoryExporter()

func init() {
	otel.SetTracerProvider(sdk.NewTracerProvider(sdk.WithSyncer(spans), sdk.WithSampler(sdk.AlwaysSample())))
}

// open wraps the driver in otelsql if the environment asks for that.
func open(name, variable string) *sqlx.DB {
	if os.Getenv("OTELSQL") == "" {
		return sqlx.MustOpen(name, os.Getenv(variable))
	}
	return sqlx.NewDb(must(otelsql.Open(name, os.Getenv(variable))), name)
}

func TestEachAttemptHasItsSpansAndNoneHasASecret(t *testing.T) {
	spans.Reset()
	named, attempts := client, 0
	named.Name = "checkout"
	err := named.Run(ctx, func(tx *txcoord.Tx) error {
		if attempts++; attempts == 1 {
			conn := must(tx.Conn(ctx, "shop", pools["shop"].DB))
			_, err := conn.Exec("DO $$BEGIN RAISE '%hush', 'hush' USING ERRCODE = '40001'; END$$")
			return err
		}
		for rm, pool := range pools {
			must(must(tx.Conn(ctx, rm, pool.DB)).ExecContext(tx.Context(ctx), "INSERT INTO items VALUES ('a')"))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	var own []string
	for _, span := range spans.GetSpans() {
		text := span.Name
		for _, attribute := range span.Attributes {
			text += fmt.Sprintf(" %s=%s", attribute.Key, attribute.Value.Emit())
		}
		if strings.Contains(text, "txcoord_mark") || strings.Contains(text, "txcoord.mark") {
			t.Errorf("a span has the proof: %s", text)
		}
		if span.InstrumentationScope.Name == "txcoord" {
			own = append(own, text+span.Status.Description)
		}
	}
	all := strings.Join(own, "\n")
	for _, want := range []string{"transaction checkout txcoord.attempt=1", "outcome=rolled_back", "status_code=40001",
		"ROLLBACK", "txcoord.attempt=2", "outcome=committed", "enlist billing", "COMMIT"} {
		if !strings.Contains(all, want) || strings.Contains(all, "hushhush") {
			t.Errorf("the spans lack %q, or have the error's text:\n%s", want, all)
		}
	}
	expect(t, "a")
}

// A muteConn hides the types of its driver's errors. It keeps the whole text of bun's, and only the message of pgx's.
type muteConn struct{ driver.Conn }

func (c muteConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	result, err := c.Conn.(driver.ExecerContext).ExecContext(ctx, query, args)
	return result, mute(err)
}

func (c muteConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	rows, err := c.Conn.(driver.QueryerContext).QueryContext(ctx, query, args)
	return rows, mute(err)
}

func mute(err error) error {
	if errors.As(err, new(pgdriver.Error)) {
		return errors.New(err.Error())
	}
	if server := new(pgconn.PgError); errors.As(err, &server) {
		return errors.New(server.Message)
	}
	return err
}

type muteConnector struct{ driver.Connector }

func (c muteConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	return muteConn{conn}, err
}

func attemptsOf(t *testing.T, connector driver.Connector, sqlstate string) (attempts int) {
	pool := sql.OpenDB(connector)
	defer pool.Close()
	err := client.Run(ctx, func(tx *txcoord.Tx) error {
		attempts++
		conn := must(tx.Conn(ctx, "shop", pool))
		_, err := conn.Exec("DO $$BEGIN RAISE 'the reason' USING ERRCODE = '" + sqlstate + "'; END$$")
		return err
	})
	if err == nil || !strings.Contains(err.Error(), "the reason") {
		t.Errorf("the program does not get its error, but %v", err)
	}
	return attempts
}

func TestOnlyAKnownTemporaryErrorIsRetried(t *testing.T) {
	bun := pgdriver.NewConnector(pgdriver.WithDSN(os.Getenv("SHOP_URL") + "?sslmode=disable"))
	for _, connector := range []driver.Connector{bun, muteConnector{bun}} {
		got := fmt.Sprint(attemptsOf(t, connector, "23505"), attemptsOf(t, connector, "40001"))
		if got != "1 10" {
			t.Errorf("with a %T, a duplicate key and a conflict were tried %s times", connector, got)
		}
	}

	withoutCodes := muteConnector{stdlib.GetConnector(*must(pgx.ParseConfig(os.Getenv("SHOP_URL"))))}
	if got := attemptsOf(t, withoutCodes, "23505"); got != 1 {
		t.Errorf("an unreadable error was tried %d times", got)
	}
}

func TestAConnectionThatIsCutBeforeTheCommitIsRetried(t *testing.T) {
	var latest *net.TCPConn
	config := must(pgx.ParseConfig(os.Getenv("SHOP_URL")))
	config.DialFunc = func(_ context.Context, network, address string) (net.Conn, error) {
		latest = must(net.Dial(network, address)).(*net.TCPConn)
		return latest, nil
	}
	pool := stdlib.OpenDB(*config)
	defer pool.Close()

	attempts := 0
	err := client.Run(ctx, func(tx *txcoord.Tx) error {
		_, err := must(tx.Conn(ctx, "shop", pool)).Exec("SELECT 1")
		if attempts++; attempts == 1 {
			latest.CloseRead()
		}
		return err
	})
	if err != nil || attempts != 2 {
		t.Errorf("after %d attempts: %v", attempts, err)
	}
}
