// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"encoding/json"
	"fmt"
	"os"
	"testing"
)

// TXC_ENDS names a file with the table that all scanners of txcoord must pass.
func TestTheEndsOfTransactions(t *testing.T) {
	text, err := os.ReadFile(os.Getenv("TXC_ENDS"))
	if err != nil {
		t.Skip("tests/system/clients/pools/test_pools_go.py has the table")
	}
	var table [][2]string
	if err = json.Unmarshal(text, &table); err != nil {
		t.Fatal(err)
	}
	for _, row := range table {
		m := meaningOf(postgreSQL, Statement{Text: row[0]})
		if m.end() != row[1] || row[1] != "" && !mayHaveCommand(row[0]) {
			t.Errorf("%q: %q in place of %q", row[0], m.end(), row[1])
		}
		for size := range row[0] { // No unfinished text may hang the scanner, or make it panic.
			for syntax := range mariaDB + 1 {
				meaningOf(syntax, Statement{Text: row[0][:size]})
			}
		}
	}
}

func TestTheMeaningOfTexts(t *testing.T) {
	for _, row := range []struct {
		syntax     syntax
		text, want string
	}{
		{postgreSQL, "SELECT count(*) FROM t WHERE a IN (1) AND b = 'f(1)'", "0 []"},
		{postgreSQL, `SELECT "f"(1)`, "1 []"},
		{postgreSQL, "SELECT pg_notify('a', 'b')", "2 []"},
		{postgreSQL, "SELECT * FROM t FOR NO KEY UPDATE", "3 []"},
		{postgreSQL, "WITH w AS (DELETE FROM t RETURNING a) SELECT a FROM w", "3 []"},
		{postgreSQL, "WITH w AS (SELECT 1) INSERT INTO t TABLE w", "3 []"},
		{postgreSQL, "SET LOCAL app.\"User\" = 'a'; SET TIME ZONE 1", "0 [{app.user true} {timezone false}]"},
		{postgreSQL, "SELECT set_config($1, f(1, 2), true), set_config('b'::text, '', false)",
			"1 [{a true} {b false}]"},
		{postgreSQL, "SELECT set_config('a' || 'b', '', true)", "0 [{ true}]"},
		{postgreSQL, "RESET ALL", "0 [{ false}]"},
		{postgreSQLWithEscapes, `SELECT '\'; DELETE FROM t; --'`, "0 []"},
		{mariaDB, `SELECT '\'; DELETE FROM t; --', "\"" # ; DELETE`, "0 []"},
		{mariaDB, "SELECT 1--1; /*!50000 DELETE FROM t */", "3 []"},
		{mariaDB, "SELECT 1 INTO @a", "0 []"},
		{mariaDB, "SET @a = (1, 2), @@session.`sql_mode` = '', GLOBAL b = 1, c := 2", "0 [{sql_mode false} {c false}]"},
		{mariaDB, "SET STATEMENT a = 1 FOR UPDATE t SET b = 1", "3 []"},
		{mariaDB, "BEGIN NOT ATOMIC SET a = 1; END", "2 []"},
	} {
		m := meaningOf(row.syntax, Statement{row.text, []any{"a"}})
		if got := fmt.Sprint(m.effect, m.changes); got != row.want || len(m.commands) > 0 {
			t.Errorf("%q: %s in place of %s, and the commands %v", row.text, got, row.want, m.commands)
		}
	}
}
