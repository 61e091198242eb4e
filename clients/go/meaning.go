// SPDX-License-Identifier: Apache-2.0

package txcoord

// This file finds out what a text of SQL does to its transaction and its session.

import (
	"database/sql"
	"slices"
	"strconv"
	"strings"
)

// An effect says what a text may do to the data. A text has the strongest effect of its statements.
type effect uint8

const (
	reads  effect = iota
	calls         // It reads, but names a function that may write.
	acts          // It may write, as CALL does, or it leaves something else that a rollback would undo.
	writes        // A read-only transaction refuses it.
)

type verb uint8

const (
	verbBegin verb = iota
	verbCommit
	verbRollback
	verbOtherEnd // No savepoint can imitate it.
	verbSavepoint
	verbRelease
	verbRollbackTo
	verbModes        // SET TRANSACTION
	verbSessionModes // SET SESSION TRANSACTION, or SET SESSION CHARACTERISTICS
	verbModeVariable // sets a mode as a variable
)

// A command is a statement that begins, shapes or ends a transaction.
type command struct {
	verb     verb
	name     string // of an end, a savepoint or a variable; "" for a savepoint whose name cannot be read
	from, to int    // the place of a savepoint's name in the text
	level    sql.IsolationLevel
	access   string // "ONLY", "WRITE" or ""
	text     int    // the position of its text in a batch
}

func (c command) isAboutSavepoint() bool { return c.verb >= verbSavepoint && c.verb <= verbRollbackTo }

func (c command) allowsWrites() bool {
	return c.access == "WRITE" && c.verb != verbSessionModes ||
		c.verb == verbModeVariable && c.name == "transaction_read_only"
}

// A change is a setting that a text changes.
type change struct {
	name    string // "" if the text does not tell
	isLocal bool
}

// currentDatabase stands for what MariaDB's USE changes.
const currentDatabase = "the database"

// A meaning describes one text, or all texts of a batch.
type meaning struct {
	statements int
	effect     effect
	commands   []command
	changes    []change

	locksRows, changesRows bool // by SELECT, and by UPDATE or DELETE
	replacesRows           bool // as an upsert does
	hidesSavepoints        bool // in a compound statement of MariaDB
	mayWrite               bool // It has an effect besides its locks.

	locksName   bool // It takes an advisory lock of PostgreSQL.
	unlocksName bool // It releases a lock of the session.
	leavesState bool // in the session, such as a lock or a temporary table

	// The session remembers the results of earlier statements.
	setsID, readsID, readsStatus  bool
	setsVariables, readsVariables []string
}

func (m *meaning) has(verbs ...verb) bool {
	return slices.ContainsFunc(m.commands, func(c command) bool { return slices.Contains(verbs, c.verb) })
}

// end returns the name of the first statement that ends the transaction, or "".
//
// A driver's status shows such an end only afterwards, when the rest of the text may have committed. It does not show
// ROLLBACK AND CHAIN at all. Inside a transaction, no function or procedure can end it, so the text tells all.
func (m *meaning) end() string {
	for _, c := range m.commands {
		if c.verb == verbCommit || c.verb == verbRollback || c.verb == verbOtherEnd {
			return c.name
		}
	}
	return ""
}

// mayHaveCommand saves the work for most texts. They have one statement, whose first letters settle the question.
func mayHaveCommand(text string) bool {
	first := token{text: text[:min(len(text), len("SELECT"))]}
	return !first.is("SELECT", "INSERT", "UPDATE", "DELETE") || strings.Contains(text, ";")
}

// A scanner adds one text to a meaning.
type scanner struct {
	lexer
	meaning
	position int // of the text in its batch
	args     []any
	ofLocks  effect // is kept apart until the end
}

// meaningOf reads the statements of a batch, or a single one.
func meaningOf(syntax syntax, batch ...Statement) meaning {
	var s scanner
	for i, statement := range batch {
		s.lexer, s.position, s.args = lexer{statement.Text, 0, syntax}, i, statement.Args
		for ; s.nextStatement(); s.skipStatement() {
			s.statements++
			s.readStatement()
		}
	}
	s.mayWrite = s.effect > reads
	s.raise(s.ofLocks)
	s.leavesState = s.leavesState || len(s.setsVariables) > 0
	return s.meaning
}

func (s *scanner) raise(e effect) { s.effect = max(s.effect, e) }

func (s *scanner) add(c command) {
	c.text = s.position
	s.commands = append(s.commands, c)
}

// capitals puts a word into the buffer. The result is empty for another token, and for a word that is no key word.
func capitals(t token, buffer *[32]byte) []byte {
	if t.kind != tokenWord || len(t.text) > len(buffer) {
		return nil
	}
	for i := range len(t.text) {
		if buffer[i] = t.text[i]; buffer[i] >= 'a' && buffer[i] <= 'z' {
			buffer[i] -= 'a' - 'A'
		}
	}
	return buffer[:len(t.text)]
}

func (s *scanner) readStatement() {
	isMariaDB, first := s.syntax == mariaDB, s.next()
	switch string(capitals(first, new([32]byte))) {
	case "SELECT", "WITH", "VALUES", "TABLE", "":
	case "UPDATE", "DELETE", "MERGE":
		s.effect, s.changesRows = writes, true
	case "REPLACE", "TRUNCATE", "LOAD":
		s.effect, s.replacesRows = writes, true
	case "INSERT", "ALTER", "DROP", "GRANT", "REVOKE":
		s.effect = writes
	case "DO":
		if !isMariaDB { // There it has only expressions.
			s.raise(acts)
		}
	case "SHOW", "DESCRIBE", "DESC":
		s.readsStatus = s.readsStatus || isMariaDB && s.peek().is("WARNINGS", "ERRORS", "COUNT")
		return
	case "GET":
		s.readsStatus = true
	case "CREATE":
		s.readCreate()
		return
	case "COPY":
		s.readCopy()
		return
	case "SET":
		s.readSet()
		return
	case "RESET", "DISCARD", "USE":
		s.readReset(first)
		return
	case "IF", "CASE", "LOOP", "WHILE", "REPEAT", "FOR":
		s.readCompound()
		return
	default:
		if s.readCommand(first) {
			return
		}
		s.raise(acts)
		s.leavesState = s.leavesState || first.is("PREPARE", "LISTEN", "HANDLER")
	}
	s.readExpressions(first, false)
}

// readCommand returns false if the statement is not about a transaction.
func (s *scanner) readCommand(first token) bool {
	isMariaDB := s.syntax == mariaDB
	switch {
	case first.is("BEGIN") && isMariaDB && s.peek().is("NOT"), isMariaDB && s.peek().is(":"):
		s.readCompound()
	case first.is("BEGIN"), first.is("START") && s.take("TRANSACTION"):
		s.take("WORK", "TRANSACTION")
		s.readModes(verbBegin)
	case first.is("SAVEPOINT"):
		s.readSavepoint(verbSavepoint)
	case first.is("RELEASE"):
		s.readSavepoint(verbRelease)
	case first.is("COMMIT", "ROLLBACK") && !s.peek().is("PREPARED"), first.is("END", "ABORT") && !isMariaDB:
		s.readEnd(first)
	case first.is("XA") && !s.peek().is("RECOVER"):
		s.add(command{verb: verbOtherEnd, name: "XA"})
	case first.is("PREPARE") && s.take("TRANSACTION") && !s.peek().is("AS", "(", "FROM"):
		s.add(command{verb: verbOtherEnd, name: "PREPARE TRANSACTION"})
	default:
		return false
	}
	return true
}

func (s *scanner) readEnd(first token) {
	s.take("WORK", "TRANSACTION")
	if first.is("ROLLBACK") && s.take("TO") {
		s.readSavepoint(verbRollbackTo)
		return
	}

	c := command{verb: verbRollback, name: strings.ToUpper(first.text)}
	if first.is("COMMIT", "END") {
		c.verb = verbCommit
	}
	for s.take("AND"); s.take("NO"); {
		s.take("CHAIN", "RELEASE")
	}
	if s.peek().kind != tokenEnd {
		c.verb = verbOtherEnd
	}
	s.add(c)
}

func (s *scanner) readSavepoint(verb verb) {
	const longestInPostgreSQL = 63
	name := s.next()
	if verb != verbSavepoint && name.is("SAVEPOINT") && s.peek().kind != tokenEnd {
		name = s.next()
	}

	c := command{verb: verb, from: s.at - len(name.text), to: s.at, name: name.value()}
	switch {
	case !name.isName() && name.text[:min(1, len(name.text))] != `"`, s.peek().kind != tokenEnd:
		c.name = ""
	case s.syntax != mariaDB:
		c.name = c.name[:min(len(c.name), longestInPostgreSQL)]
	case strings.ContainsFunc(c.name, func(r rune) bool { return r > 127 }): // MariaDB ignores accents.
		c.name = ""
	default:
		c.name = strings.ToLower(c.name)
	}
	s.add(c)
}

func (s *scanner) readModes(verb verb) {
	c := command{verb: verb}
	for t := s.next(); t.kind != tokenEnd; t = s.next() {
		switch {
		case t.is("UNCOMMITTED"):
			c.level = sql.LevelReadUncommitted
		case t.is("COMMITTED"):
			c.level = sql.LevelReadCommitted
		case t.is("REPEATABLE"):
			c.level = sql.LevelRepeatableRead
		case t.is("SERIALIZABLE"):
			c.level = sql.LevelSerializable
		case t.is("ONLY", "WRITE"):
			c.access = strings.ToUpper(t.text)
		case t.is("SNAPSHOT") && verb == verbModes:
			c = command{verb: verbModeVariable, name: "TRANSACTION SNAPSHOT"}
		}
	}
	s.add(c)
}

// readCompound reads the rest of the text, because the semicolons of a compound statement end no statement.
func (s *scanner) readCompound() {
	s.raise(acts)
	s.leavesState = true
	for s.syntax == mariaDB && s.nextStatement() {
		s.hidesSavepoints = s.next().is("SAVEPOINT", "RELEASE", "ROLLBACK") || s.hidesSavepoints
	}
}

// readCreate also passes the body of a routine, whose END ends no transaction.
func (s *scanner) readCreate() {
	s.effect = writes
	if s.take("OR") {
		s.take("REPLACE")
	}
	s.take("GLOBAL", "LOCAL")
	s.leavesState = s.leavesState || s.take("TEMPORARY", "TEMP")

	if s.syntax == mariaDB {
		for t := s.next(); t.kind != tokenEnd; t = s.next() {
			if t.is("BEGIN") {
				s.at = len(s.text)
			}
		}
		return
	}

	if !s.take("FUNCTION", "PROCEDURE") {
		return
	}
	for t, depth := s.next(), 0; t.kind != tokenEnd; t = s.next() {
		if depth += depthOf(t); depth == 0 && t.is("BEGIN") && s.take("ATOMIC") {
			for s.nextStatement() && !s.take("END") {
				s.skipStatement()
			}
			return
		}
	}
}

func depthOf(t token) int {
	switch t.text {
	case "(", "[":
		return 1
	case ")", "]":
		return -1
	}
	return 0
}

func (s *scanner) readCopy() {
	s.raise(acts)
	for t, depth := s.next(), 0; t.kind != tokenEnd; t = s.next() {
		if depth += depthOf(t); depth == 0 && t.is("FROM") {
			s.effect = writes
		}
	}
}

// readExpressions reads to the end of the statement, or to the next comma of a list.
func (s *scanner) readExpressions(first token, stopsAtComma bool) {
	var buffer [32]byte
	isInto := first.is("CALL", "GET", "LOAD") // The variables from here on may get values.
	previous, depth := first, 0
	for t := s.next(); t.kind != tokenEnd; previous, t = t, s.next() {
		if depth += depthOf(t); stopsAtComma && depth == 0 && t.text == "," {
			return
		}
		if t.text == "(" && previous.isName() {
			s.readCall(previous)
		} else if t.kind == tokenVariable {
			s.readVariable(t, isInto)
		}

		switch string(capitals(t, &buffer)) {
		case "INSERT", "UPDATE", "DELETE", "MERGE":
			if previous.is("FOR", "KEY") && !first.is("INSERT") {
				s.ofLocks, s.locksRows = writes, true
			} else if previous.is("FOR", "KEY", "DO") {
				s.effect, s.replacesRows = writes, true
			} else if first.is("WITH") && depthOf(previous) != 0 && !s.peek().is("(") {
				s.effect, s.changesRows = writes, s.changesRows || !t.is("INSERT")
			}
		case "SHARE":
			if previous.is("FOR", "KEY", "IN") {
				s.ofLocks, s.locksRows = writes, true
			}
		case "INTO":
			if isInto = s.peek().kind == tokenVariable; !isInto {
				s.effect = writes
			}
		}
	}
}

// readCall follows the parenthesis after a name.
func (s *scanner) readCall(name token) {
	switch string(capitals(name, new([32]byte))) {
	case "ALL", "AND", "ANY", "ARRAY", "AS", "BETWEEN", "BY", "CASE", "DISTINCT", "ELSE", "EXCEPT", "EXISTS", "FILTER",
		"FROM", "GROUP", "HAVING", "IN", "INTERSECT", "JOIN", "LATERAL", "LIKE", "LIMIT", "NOT", "OFFSET", "ON", "OR",
		"OVER", "ROW", "SELECT", "SOME", "THEN", "UNION", "USING", "VALUES", "WHEN", "WHERE":
	case "ABS", "ARRAY_AGG", "AVG", "CAST", "CHAR", "COALESCE", "CONCAT", "CONCAT_WS", "COUNT", "CURRENT_SETTING",
		"DATABASE", "DECIMAL", "EXTRACT", "GENERATE_SERIES", "GREATEST", "GROUP_CONCAT", "IF", "IFNULL", "JSON_AGG",
		"JSONB_AGG", "LEAST", "LENGTH", "LOWER", "MAX", "MIN", "NOW", "NULLIF", "NUMERIC", "ROUND", "ROW_NUMBER",
		"STRING_AGG", "SUBSTRING", "SUM", "TRIM", "UNNEST", "UPPER", "VARCHAR", "VERSION":
	case "CRC32", "HASHTEXT", "HASHTEXTEXTENDED", "MD5", "SHA1": // They often make the name of a lock.
	case "LAST_INSERT_ID":
		isRead := s.peek().is(")")
		s.readsID, s.setsID = s.readsID || isRead, s.setsID || !isRead
	case "LASTVAL", "CURRVAL":
		s.readsID = true
	case "NEXTVAL", "SETVAL":
		s.setsID = true
		s.raise(calls)
	case "ROW_COUNT", "FOUND_ROWS":
		s.readsStatus = true
	case "PG_NOTIFY":
		s.raise(acts)
	case "PG_ADVISORY_XACT_LOCK", "PG_ADVISORY_XACT_LOCK_SHARED", "PG_TRY_ADVISORY_XACT_LOCK",
		"PG_TRY_ADVISORY_XACT_LOCK_SHARED":
		s.ofLocks, s.locksName = max(s.ofLocks, acts), true
	case "PG_ADVISORY_LOCK", "PG_ADVISORY_LOCK_SHARED", "PG_TRY_ADVISORY_LOCK", "PG_TRY_ADVISORY_LOCK_SHARED":
		s.locksName = true
		fallthrough
	case "GET_LOCK":
		s.ofLocks, s.leavesState = max(s.ofLocks, calls), true
	case "PG_ADVISORY_UNLOCK", "PG_ADVISORY_UNLOCK_SHARED", "PG_ADVISORY_UNLOCK_ALL", "RELEASE_LOCK",
		"RELEASE_ALL_LOCKS":
		s.ofLocks, s.leavesState, s.unlocksName = max(s.ofLocks, calls), true, true
	case "SET_CONFIG":
		s.readSetConfig()
	default:
		s.raise(calls)
	}
}

func (s *scanner) readVariable(t token, isInto bool) {
	switch {
	case t.is("@@WARNING_COUNT", "@@ERROR_COUNT"):
		s.readsStatus = true
	case t.is("@@IDENTITY", "@@LAST_INSERT_ID"):
		s.readsID = true
	case strings.HasPrefix(t.text, "@@"):
	case isInto || s.peek().is(":"):
		s.setsVariables = append(s.setsVariables, t.value())
	default:
		s.readsVariables = append(s.readsVariables, t.value())
	}
}

// namesIn returns all names in a text, and among them those of the tables that it reads.
func namesIn(text string, syntax syntax) (all, tables []string) {
	isInFrom, isTable := false, false
	for l := (lexer{text, 0, syntax}); l.nextStatement(); {
		t := l.next()
		if t.isName() {
			all = append(all, strings.ToLower(t.value()))
		}
		switch {
		case t.is("FROM", "JOIN"):
			isInFrom, isTable = true, true
		case t.is("WHERE", "SELECT", "GROUP", "ORDER", "LIMIT", "FOR"):
			isInFrom, isTable = false, false
		case t.is(","):
			isTable = isInFrom
		case isTable && t.isName() && !t.is("ONLY") && !l.peek().is("."):
			tables, isTable = append(tables, all[len(all)-1]), false
		}
	}
	return all, tables
}

// --- settings

func (s *scanner) change(name string, isLocal bool) {
	switch name = strings.ToLower(name); strings.TrimPrefix(name, "default_") {
	case "transaction_isolation", "tx_isolation", "transaction_read_only", "tx_read_only":
		s.add(command{verb: verbModeVariable, name: name})
	case "timestamp", "insert_id", "last_insert_id", "identity", "rand_seed1", "rand_seed2", "seed":
		s.changes = append(s.changes, change{}) // To read such a setting and to set it again would change it.
	case "session_authorization":
		s.changes = append(s.changes, change{name, isLocal}, change{"role", isLocal})
	case "character_set_connection":
		s.changes = append(s.changes, change{"collation_connection", false})
	default:
		s.changes = append(s.changes, change{name, isLocal})
	}
}

// readSettingName reads the name of a setting of PostgreSQL.
func (s *scanner) readSettingName() string {
	name := s.next().value()
	switch {
	case name == "time" && s.take("ZONE"):
		return "timezone"
	case name == "session" && s.take("AUTHORIZATION"), name == "authorization":
		return "session_authorization"
	case name == "xml" && s.take("OPTION"):
		return "xmloption"
	case name == "transaction" && s.take("ISOLATION"):
		return "transaction_isolation"
	case s.peek().is("."):
	case name == "schema":
		return "search_path"
	case name == "names":
		return "client_encoding"
	case name == "all":
		return ""
	}
	for s.take(".") {
		name += "." + s.next().value()
	}
	return name
}

func (s *scanner) readReset(first token) {
	switch {
	case first.is("USE"):
		s.change(currentDatabase, false)
	case first.is("RESET") && s.syntax != mariaDB:
		s.change(s.readSettingName(), false)
	default:
		s.raise(acts)
	}
}

func (s *scanner) readSet() {
	start := s.lexer
	isLocal := s.take("LOCAL")
	isForSession := s.take("SESSION") || isLocal
	switch {
	case s.take("CHARACTERISTICS"), s.syntax == mariaDB && isForSession && s.take("TRANSACTION"):
		s.readModes(verbSessionModes)
	case s.take("TRANSACTION"):
		s.readModes(verbModes)
	case s.take("CONSTRAINTS", "PASSWORD", "DEFAULT"):
		s.raise(acts)
	case s.syntax != mariaDB:
		s.change(s.readSettingName(), isLocal)
	case s.take("STATEMENT"):
		for t, depth := s.next(), 0; t.kind != tokenEnd && (depth > 0 || !t.is("FOR")); t = s.next() {
			depth += depthOf(t)
		}
		s.readStatement()
	default:
		for s.lexer = start; s.peek().kind != tokenEnd; s.readExpressions(token{}, true) {
			s.readAssignment()
		}
	}
}

// readAssignment reads the left side of an element in MariaDB's SET.
func (s *scanner) readAssignment() {
	name := s.next()
	isGlobal := name.is("GLOBAL", "@@GLOBAL", "PERSIST", "@@PERSIST")
	if isGlobal || name.is("SESSION", "LOCAL", "@@SESSION", "@@LOCAL") {
		s.take(".")
		name = s.next()
	}

	switch setting := strings.ToLower(strings.TrimPrefix(name.value(), "@@")); {
	case isGlobal:
	case strings.HasPrefix(setting, "@"):
		s.setsVariables = append(s.setsVariables, setting)
	case name.is("NAMES", "CHARACTER", "CHARSET"):
		for _, part := range []string{"character_set_client", "character_set_results", "collation_connection"} {
			s.change(part, false)
		}
	case name.is("ROLE"):
		s.change("", false)
	case setting == "autocommit":
		if s.take(":"); !s.take("=") || !s.take("1", "ON", "TRUE", "'ON'") {
			s.add(command{verb: verbModeVariable, name: setting})
		}
	default:
		s.change(setting, false)
	}
}

// readSetConfig looks ahead at the arguments of PostgreSQL's set_config.
func (s *scanner) readSetConfig() {
	ahead := s.lexer
	name, isNamed := s.readArgument(&ahead).(string)
	s.readArgument(&ahead)
	switch isLocal := s.readArgument(&ahead); {
	case isNamed && slices.Contains([]any{true, "true", "t", "on"}, isLocal):
		s.change(name, true)
	case isNamed && slices.Contains([]any{false, "false", "f", "off"}, isLocal):
		s.change(name, false)
	default:
		s.changes = append(s.changes, change{isLocal: true})
	}
}

// readArgument returns a string or a bool for a constant or a parameter, and nil for any other expression.
func (s *scanner) readArgument(l *lexer) (value any) {
	t := l.next()
	if t.kind == tokenString && t.text[0] == '\'' {
		value = t.value()
	} else if t.is("TRUE", "FALSE") {
		value = t.is("TRUE")
	} else if t.kind == tokenParameter {
		if n, _ := strconv.Atoi(t.text[1:]); n >= 1 && n <= len(s.args) {
			value = plainValue(s.args[n-1])
		}
	}

	depth := depthOf(t)
	if l.take(":") && l.take(":") {
		l.next()
	}
	for t = l.next(); t.kind != tokenEnd && (depth > 0 || !t.is(",", ")")); t = l.next() {
		value, depth = nil, depth+depthOf(t)
	}
	return value
}

func plainValue(arg any) any {
	switch arg := arg.(type) {
	case sql.NamedArg:
		return plainValue(arg.Value)
	case string, bool:
		return arg
	}
	return nil
}
